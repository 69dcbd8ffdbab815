// Limits each address before authentication, and each customer after it.

import { rateLimit, Weir } from "@weirhq/client";
import express from "express";

/** @param {string | null | undefined} authorization */
async function findUser(authorization) {
  return authorization === "Bearer anna" ? { id: 7n, customerId: "acme" } : undefined; // verify the token here
}

const weir = new Weir("localhost:8081");
const app = express();
app.use(rateLimit(weir, { stage: "address" }));
app.use(async (request, response, next) => {
  request.user = await findUser(request.get("Authorization"));
  if (request.user) next();
  else response.sendStatus(401);
});
app.use(rateLimit(weir, { attributes: ({ user }) => ({ customer: user.customerId, user: user.id }) }));

app.get("/reports", (request, response) => response.json([]));
app.listen(8000, "127.0.0.1");
