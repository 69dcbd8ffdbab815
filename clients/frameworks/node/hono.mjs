import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { HTTPException } from "hono/http-exception";
import { cookies, port, replay, stream, withStages, work } from "./shared.mjs";

const app = new Hono();
app.use((c, next) => work(c.req.raw).then(next));

app.get("/plain", (c) => c.text("done", 200, { "Set-Cookie": cookies }));
app.get("/replayed", (c) => c.text("done", 200, replay));
app.get("/empty", (c) => c.body(null, 204));
app.get("/moved", (c) => c.redirect("/plain", 307));
app.get("/missing", () => Promise.reject(new HTTPException(404, { message: "missing" })));
app.get("/unavailable", (c) => c.text("unavailable", 503));
app.get("/stream", (c) => c.body(stream(c.req.raw)));
app.get("/sized", (c) => c.body(stream(c.req.raw), 200, { "Content-Length": "4" }));

serve({ fetch: withStages(app.fetch, (_, env) => env.incoming.socket.remoteAddress), hostname: "127.0.0.1", port });
