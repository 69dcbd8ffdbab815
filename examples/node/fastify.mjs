// Checks every request to a Fastify app.

import { rateLimit, Weir } from "@weirhq/client";
import fastify from "fastify";

const weir = new Weir("localhost:8081");
const app = fastify();
const limit = rateLimit(weir);
app.addHook("onRequest", (request, reply, done) => limit(request, reply.raw, done));

app.get("/reports", async () => []);
await app.listen({ host: "127.0.0.1", port: 8000 });
