import { pipeline } from "node:stream";
import express from "express";
import { address, authenticate, cookies, limit, plan, port, replay, stream, work } from "./shared.mjs";

const app = express();
app.use(limit(address), authenticate, limit(plan));
app.use((request, response, next) => work(request).then(() => next()));

app.get("/plain", (_, response) => response.set("Set-Cookie", cookies).send("done"));
app.get("/replayed", (_, response) => response.writeHead(200, replay).end("done"));
app.get("/empty", (_, response) => response.sendStatus(204));
app.get("/moved", (_, response) => response.redirect(307, "/plain"));
app.get("/missing", (request, response, next) => next(Object.assign(new Error("missing"), { status: 404 })));
app.get("/unavailable", (_, response) => response.sendStatus(503));
app.get("/stream", (request, response) => pipeline(stream(request), response, () => {}));
app.get("/sized", (request, response) => pipeline(stream(request), response.set("Content-Length", "4"), () => {}));

app.listen(port, "127.0.0.1");
