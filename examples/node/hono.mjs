// Checks every request to a Hono app.

import { serve } from "@hono/node-server";
import { Weir, withRateLimit } from "@weirhq/client";
import { Hono } from "hono";

const app = new Hono().get("/reports", (c) => c.json([]));

const weir = new Weir("localhost:8081");
const limited = withRateLimit(weir, app.fetch, { peer: (request, env) => env.incoming.socket.remoteAddress });
serve({ fetch: limited, hostname: "127.0.0.1", port: 8000 });
