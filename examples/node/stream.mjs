// Reserves an estimate for a streamed answer, and charges what was sent.

import { setTimeout } from "node:timers/promises";
import { rateLimit, resultOf, Weir } from "@weirhq/client";
import express from "express";

/** @param {string | null | undefined} authorization */
async function findUser(authorization) {
  return authorization === "Bearer anna" ? { id: 7n, customerId: "acme" } : undefined; // verify the token here
}

async function* generate() {
  for (let chunk = 0; chunk < 50; chunk++) {
    yield* "x".repeat(30);
    await setTimeout(100); // read from the model here
  }
}

const weir = new Weir("localhost:8081");
const app = express();
app.use(rateLimit(weir, { stage: "address" }));
app.use(async (request, response, next) => {
  request.user = await findUser(request.get("Authorization"));
  if (request.user) next();
  else response.sendStatus(401);
});

// This route has its own mount, so it comes before the general one.
const reserve = rateLimit(weir, {
  attributes: ({ user }) => ({ job: "chat", customer: user.customerId, tenant: user.customerId }),
  costs: () => ({ tokens: 2000 }),
});
app.post("/chat", reserve, async (request, response) => {
  let tokens = 0;
  try {
    for await (const token of generate()) {
      if (response.destroyed) break;
      response.write(token);
      tokens++;
    }
  } finally {
    await weir.settle(resultOf(request), { costs: { tokens } }).catch(console.error);
  }
  response.end();
});

app.use(rateLimit(weir, { attributes: ({ user }) => ({ customer: user.customerId, user: user.id }) }));

app.get("/reports", (request, response) => response.json([]));
app.listen(8000, "127.0.0.1");
