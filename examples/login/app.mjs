// Limits failed password attempts. See docs/guides/protect-a-login.md.

import { rateLimit, Weir } from "@weirhq/client";
import express from "express";

const weir = new Weir("localhost:8081", { failClosed: true });
const app = express();

/** @param {express.Request} request */
const username = (request) => String(request.body?.username ?? "").trim().toLowerCase();

const limit = rateLimit(weir, {
  attributes: (/** @type {express.Request} */ request) => ({ action: "login", username: username(request) }),
  refund: (request, status) => (status === 200 ? "all" : undefined),
  render: (request, problem) => ({ body: problem.detail }),
});

app.post("/login", express.urlencoded(), limit, (request, response) => {
  if (request.body?.password === "demo") response.send("welcome"); // verify the password here
  else response.status(401).send("wrong username or password");
});

app.listen(8000, "127.0.0.1");
