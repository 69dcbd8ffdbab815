import { serve } from "@hono/node-server";
import { withRateLimit } from "@weirhq/client";
import { Hono } from "hono";
import { billing, brokenStream, fillPool, stream, weir } from "./shared.mjs";

const app = new Hono();
app.get("/slot/stream", (c) => c.body(stream()));
app.get("/slot/sized", (c) => c.body(stream(), 200, { "Content-Length": "2" }));
app.get("/bill/broken", (c) => c.body(brokenStream()));
app.get("/fill-pool", (c) => c.text(fillPool()));
app.get("*", (c) => c.text("ab"));

const fetch = withRateLimit(weir, app.fetch, { ...billing, peer: (_, env) => env.incoming.socket.remoteAddress });
serve({ fetch, hostname: "127.0.0.1", port: process.env.PORT }).keepAliveTimeout = 600_000;
