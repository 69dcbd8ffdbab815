// Slots and refunds change nothing in a response, and are finished however the request ends.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import * as https from "node:https";
import { createRequire } from "node:module";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { connect } from "node:tls";
import { getRequestListener } from "@hono/node-server";
import { rateLimit, Weir, withRateLimit } from "@weirhq/client";
import express from "express";
import { Hono } from "hono";
import { FakeNodes, finishedCalls, listen, PATIENT_MS, until } from "./support.js";

const ALLOWED = { allowed: true };
const SLOT = { allowed: true, holder: "h" };

/** Returns a client whose calls take several turns of the event loop, and the finished ones. */
function slowClient() {
  const answered: string[] = [];
  const fetch = async (url: string, init: RequestInit) => {
    for (let turn = 0; turn < 10; turn++) await setImmediate();
    const finished = finishedCalls(url, init).map(({ method }) => method);
    answered.push(...(finished.length > 0 ? finished : [url.slice(url.lastIndexOf("/") + 1)]));
    return Response.json({ ...SLOT, results: finished.map(() => ({})) });
  };
  return { weir: new Weir("a.invalid", { fetch, timeoutMs: PATIENT_MS }), answered };
}

for (const [when, schedule] of Object.entries<(drop: () => void) => void>({
  "at once": (drop) => drop(),
  "in a microtask": queueMicrotask,
  "during the release": globalThis.setImmediate,
})) {
  test(`a response arrives whole if its request is destroyed ${when}`, async (t) => {
    const { weir, answered } = slowClient();
    const app = express().use(rateLimit(weir), (request, response) => {
      response.status(413).end("too large");
      schedule(() => request.socket.destroy());
    });

    const response = await fetch(await listen(t, createServer(app)));
    assert.deepEqual([response.status, await response.text()], [413, "too large"]);

    // A shared key spares the test a certificate.
    const psk = Buffer.alloc(32, 1);
    const tls = { ciphers: "PSK-AES128-GCM-SHA256", maxVersion: "TLSv1.2" } as const;
    const { hostname, port } = new URL(await listen(t, https.createServer({ ...tls, pskCallback: () => psk }, app)));
    const client = connect(Number(port), hostname, { ...tls, pskCallback: () => ({ psk, identity: "test" }), checkServerIdentity: () => undefined });
    client.write("GET / HTTP/1.1\r\nHost: app\r\n\r\n");
    assert.match(await text(client), /^HTTP\/1.1 413 .*too large$/s);

    await until(() => answered.filter((method) => method === "Release").length === 2);
  });
}

test("a response arrives whole if the process exits", { timeout: PATIENT_MS }, async (t) => {
  const program = `
    import { createServer } from "node:http";
    import { rateLimit, Weir } from "@weirhq/client";
    const limit = rateLimit(new Weir("a.invalid", { fetch: async () => Response.json(${JSON.stringify(SLOT)}) }));
    const server = createServer((request, response) => limit(request, response, () => {
      response.end("bye");
      process.exit();
    }));
    server.listen(0, "127.0.0.1", () => console.log(String(server.address().port)));`;
  const app = spawn(process.execPath, ["--input-type=module", "-e", program]);
  t.after(() => app.kill());

  const port = Number(String(await once(app.stdout, "data")));
  assert.equal(await (await fetch(`http://127.0.0.1:${port}`)).text(), "bye");
});

test("serverless-express returns a response only after its release and refund", async () => {
  type Adapter = (options: object) => (event: object, context: object) => Promise<{ statusCode: number; body: string }>;
  const serverless = createRequire(import.meta.url)("@codegenie/serverless-express") as Adapter;
  const { weir, answered } = slowClient();
  const app = express().use(rateLimit(weir, { refund: () => "all" }), (_, response) => response.send("abc"));

  const event = { version: "2.0", rawPath: "/", headers: {}, requestContext: { http: { method: "GET", sourceIp: "192.0.2.1" } } };
  const { statusCode, body } = await serverless({ app })(event, {});
  assert.deepEqual([statusCode, body, answered.sort()], [200, "abc", ["Check", "Refund", "Release"]]);
});

test("a request that Express drops during its check is refunded", async (t) => {
  const fake = new FakeNodes({ Check: { body: SLOT } });
  const costs = (request: express.Request) => {
    request.socket.destroy();
    return { tokens: 2000 };
  };

  await assert.rejects(fetch(await listen(t, createServer(express().use(rateLimit(fake.connect(), { costs }))))));
  await until(() => fake.methods.sort().join() === "Check,Refund,Release");
});

test("a Worker that is cancelled during its check lives until the release and the refund", async () => {
  const { weir, answered } = slowClient();
  const work: Promise<unknown>[] = [];
  const handler = withRateLimit<[object]>(weir, () => new Response("abc"), { peer: () => "", refund: () => "all" });
  void handler(new Request("http://app.invalid", { signal: AbortSignal.abort() }), { waitUntil: work.push.bind(work) });

  for (const promise of work) await promise;
  assert.deepEqual(answered.sort(), ["Check", "Refund", "Release"]);
});

for (const [name, answer, refund, calls] of [
  ["a rate limit", ALLOWED, undefined, "Check"],
  ["a slot", SLOT, undefined, "Check,Release"],
  ["a refund", ALLOWED, () => "all" as const, "Check,Refund"],
] as const) {
  test(`Hono sends the same response with ${name}`, async (t) => {
    const app = new Hono()
      .get("/json", (c) => c.json({ a: "é" }, 201, { "Set-Cookie": ["a=1", "b=2"] }))
      .get("/text", (c) => c.text("x".repeat(2 ** 20)))
      .get("/empty", (c) => c.html(""))
      .get("/moved", (c) => c.redirect("/json"));
    const fake = new FakeNodes({ Check: { body: answer } });
    const serve = (handler: Parameters<typeof getRequestListener>[0]) => {
      const listener = getRequestListener(handler);
      return listen(t, createServer((request, response) => void listener(request, response)));
    };
    const bare = await serve(app.fetch);
    const limited = await serve(withRateLimit(fake.connect(), app.fetch, { peer: () => "", refund }));

    const get = async (url: string) => {
      const response = await fetch(url, { redirect: "manual" });
      return [response.status, [...response.headers].filter(([header]) => header !== "date"), (await response.text()).length];
    };
    for (const { path } of app.routes) {
      assert.deepEqual(await get(limited + path), await get(bare + path));
      await until(() => fake.methods.join() === calls);
      fake.calls.length = 0;
    }
  });
}
