import fastify from "fastify";
import { address, cookies, limit, plan, port, replay, stream, userOf, work } from "./shared.mjs";

const asHook = (middleware) => (request, reply, done) => middleware(request, reply.raw, done);

const app = fastify();
app.addHook("onRequest", asHook(limit(address)));
app.addHook("onRequest", (request, reply, done) => void (userOf(request) ? done() : reply.code(401).send()));
app.addHook("onRequest", asHook(limit(plan)));

const routes = {
  plain: (_, reply) => reply.header("Set-Cookie", cookies).send("done"),
  replayed: (_, reply) => reply.headers(replay).send("done"),
  empty: (_, reply) => reply.code(204).send(),
  moved: (_, reply) => reply.redirect("/plain", 307),
  missing: () => Promise.reject(Object.assign(new Error("missing"), { statusCode: 404 })),
  unavailable: (_, reply) => reply.code(503).send("unavailable"),
  stream,
  sized: (request, reply) => reply.header("Content-Length", 4).send(stream(request)),
};

app.get("/:kind", async (request, reply) => {
  await work(request);
  return routes[request.params.kind](request, reply);
});

await app.listen({ host: "127.0.0.1", port });
