import { pipeline } from "node:stream";
import { rateLimit } from "@weirhq/client";
import express from "express";
import { billing, brokenStream, fillPool, stream, weir } from "./shared.mjs";

const app = express();
app.use(rateLimit(weir, billing));
app.get("/slot/stream", (_, response) => void pipeline(stream(), response, () => {}));
app.get("/slot/sized", (_, response) => void pipeline(stream(), response.set("Content-Length", "2"), () => {}));
app.get("/bill/broken", (_, response) => void pipeline(brokenStream(), response, () => {}));
app.get("/fill-pool", (_, response) => response.send(fillPool()));
app.use((_, response) => response.send("ab"));
app.listen(process.env.PORT, "127.0.0.1").keepAliveTimeout = 600_000;
