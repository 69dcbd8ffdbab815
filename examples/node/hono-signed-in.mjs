// Limits each address before authentication, and each customer after it.

import { serve } from "@hono/node-server";
import { Weir, withRateLimit } from "@weirhq/client";
import { Hono } from "hono";

const app = new Hono().get("/reports", (c) => c.json([]));

/** @param {string | null | undefined} authorization */
async function findUser(authorization) {
  return authorization === "Bearer anna" ? { id: 7n, customerId: "acme" } : undefined; // verify the token here
}

const weir = new Weir("localhost:8081");
const peer = (request, env) => env.incoming.socket.remoteAddress;
const byPlan = withRateLimit(weir, app.fetch, { peer, attributes: ({ user }) => ({ customer: user.customerId, user: user.id }) });

async function authenticate(request, env) {
  request.user = await findUser(request.headers.get("Authorization"));
  return request.user ? byPlan(request, env) : new Response(null, { status: 401 });
}

const limited = withRateLimit(weir, authenticate, { peer, stage: "address" });
serve({ fetch: limited, hostname: "127.0.0.1", port: 8000 });
