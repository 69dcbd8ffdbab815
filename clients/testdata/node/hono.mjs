import { serve } from "@hono/node-server";
import { withRateLimit } from "@weirhq/client";
import { Hono } from "hono";
import { fillPool, weir } from "./shared.mjs";

const app = new Hono();
app.get("/fill-pool", (c) => c.text(fillPool()));
app.get("*", (c) => c.text("ab"));

const fetch = withRateLimit(weir, app.fetch, { peer: (_, env) => env.incoming.socket.remoteAddress });
serve({ fetch, hostname: "127.0.0.1", port: process.env.PORT }).keepAliveTimeout = 600_000;
