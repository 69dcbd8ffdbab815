"""Calls the proxy at the URL in the first argument with the official client, and prints what it sees."""

import sys

import openai
from openai.types.chat import ChatCompletionMessageParam


def main(url: str) -> None:
    client = openai.OpenAI(base_url=url + "/v1", api_key="customer", organization="theirs")
    messages: list[ChatCompletionMessageParam] = [{"role": "user", "content": "Hi"}]

    raw = client.chat.completions.with_raw_response.create(model="m", messages=messages)
    print("chat:", raw.parse().choices[0].message.content)
    print("headers:", *sorted(raw.headers))

    chunks = client.chat.completions.create(model="m", messages=messages, stream=True)
    print("stream:", "".join(chunk.choices[0].delta.content or "" for chunk in chunks))
    *_, last = client.chat.completions.create(model="m", messages=messages, stream=True, stream_options={"include_usage": True})
    print("usage:", last.usage and last.usage.total_tokens)
    print("completion:", *(chunk.choices[0].finish_reason for chunk in client.completions.create(model="m", prompt="Hi", stream=True)))

    image = "data:image/png;base64," + "A" * 2_000_000
    events = client.responses.create(
        model="m",
        input=[{"type": "computer_call_output", "call_id": "c", "output": {"type": "computer_screenshot", "image_url": image}}],
        stream=True,
    )
    print("screenshot:", *(event.type for event in events))
    print("embedding:", client.embeddings.create(model="m", input="Hi").data[0].embedding)
    print("models:", *(model.id for model in client.models.list()))

    try:
        client.chat.completions.create(model="m", messages=messages, max_tokens=99_999_999)
    except openai.BadRequestError as error:
        print("invalid:", error.code)
    try:
        client.chat.completions.create(model="m", messages=messages, max_tokens=99_990)
    except openai.RateLimitError as error:
        print("over budget:", error.code, "retry-after" in error.response.headers)
    try:
        client.chat.completions.create(model="large", messages=messages)
    except openai.APIStatusError as error:
        print(error)


if __name__ == "__main__":
    main(sys.argv[1])
