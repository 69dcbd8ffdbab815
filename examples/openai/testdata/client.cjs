// @ts-check
// Calls the proxy at the URL in the first argument with the official client and its default retries, and prints what it sees.

const { OpenAI } = require("openai");

/** @param {string} url */
async function main(url) {
  const { completions } = new OpenAI({ baseURL: `${url}/v1`, apiKey: "customer" }).chat;
  const request = { model: "m", messages: [{ role: /** @type {const} */ ("user"), content: "Hi" }] };

  let text = "";
  for await (const chunk of await completions.create({ ...request, stream: true })) text += chunk.choices[0].delta.content ?? "";
  console.log("stream:", text);

  let tokens = 0;
  for await (const chunk of await completions.create({ ...request, stream: true, max_tokens: 4096 })) {
    if (chunk.choices[0].delta.content && ++tokens === 39) break;
  }
  for (const tooMuch of [{ max_tokens: 99_990 }, { model: "large" }]) {
    await completions.create({ ...request, ...tooMuch }).catch((error) => console.log(`${error.type}:`, error.message.replace(/in \d+ \w+/, "later")));
  }
}

void main(process.argv[2]);
