import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Socket, type AddressInfo } from "node:net";
import { PassThrough, pipeline } from "node:stream";
import { test } from "node:test";
import type { HttpBindings } from "@hono/node-server";
import { hashApiKey, rateLimit, rateLimitUpgrade, resultOf, withRateLimit, type NodeResponse, type Problem } from "@weirhq/client";
import express from "express";
import { Hono } from "hono";
import { cors } from "hono/cors";
import { WebSocket, WebSocketServer } from "ws";
import { FakeNodes, listen, until, type Reply } from "./support.js";

interface RequestVector {
  method: string;
  uri: string;
  peer: string;
  headers: Record<string, string[]>;
  trustedProxies: string[];
  allowedOrigins: string[];
  keyHeader?: string;
  known: Record<string, string>;
  failClosed: boolean;
}

const vectors = JSON.parse(readFileSync(new URL("../../testdata/vectors.json", import.meta.url), "utf8")) as {
  defaultRequest: RequestVector;
  defaultAttributes: Record<string, string>;
  attributes: (Partial<RequestVector> & { want: Record<string, string> })[];
  invalidOrigins: string[];
  routes: { uri: string; want: string[] }[];
  responses: (Partial<RequestVector> & { name: string; node: Reply; want: object })[];
};
const SLOT = { Check: { body: { allowed: true, holder: "h", leaseMs: "600000" } } };

function setUp(fake: FakeNodes, { failClosed, trustedProxies, allowedOrigins, keyHeader, known, headers }: RequestVector) {
  const asReceived = (line: string) => Buffer.from(line).toString("latin1");
  return {
    weir: fake.connect({ failClosed }),
    options: { trustedProxies, allowedOrigins, keyHeader, attributes: () => known },
    headers: Object.fromEntries(Object.entries(headers).map(([name, lines]) => [name, lines.map(asReceived)])),
  };
}

function viaExpress(fake: FakeNodes, v: RequestVector): Promise<Response> {
  const { weir, options, headers } = setUp(fake, v);
  const socket = Object.defineProperty(new Socket(), "remoteAddress", { value: v.peer });
  return new Promise((resolve) => {
    const sent = new Headers();
    const end = (body: unknown) => resolve(new Response((body as string) || null, { status: response.statusCode, headers: sent }));
    const response: NodeResponse = { statusCode: 200, headersSent: false, setHeader: sent.set.bind(sent), end, once: () => 0 };
    rateLimit(weir, options)({ method: v.method, url: v.uri, headers, socket }, response, end);
  });
}

function viaFetch(fake: FakeNodes, v: RequestVector): Promise<Response> {
  const { weir, options, headers } = setUp(fake, v);
  const request = new Request(v.uri.replace(/^\//, "http://app.invalid/"), { method: v.method, headers });
  return withRateLimit(weir, () => new Response(), { ...options, peer: () => v.peer })(request);
}

function attributesOf(fake: FakeNodes): [string, string][] {
  return Object.entries(fake.calls.at(-1)?.message.attributes as Record<string, string>);
}

function routesOf(fake: FakeNodes): string[] {
  return attributesOf(fake).flatMap(([name, value]) => (name.includes("route") ? [value] : []));
}

test("a long wait is a date", async (t) => {
  t.mock.method(Date, "now", () => 2000);
  for (const [answer, want] of [
    [{ decisions: [{ policy: "api", allowed: false, period: "month:1970-01" }] }, "It resets on"],
    [{ blocked: { attribute: "customer" } }, "This client is blocked until"],
  ] as const) {
    const fake = new FakeNodes({ Check: { body: { allowed: false, retryAfterMs: String(31 * 86_400_000), ...answer } } });
    const { detail } = (await (await viaFetch(fake, vectors.defaultRequest)).json()) as { detail: string };
    assert.ok(detail.endsWith(`${want} 1970-02-01 at 00:00 UTC.`), detail);
  }
});

test("route vectors", async () => {
  for (const { uri, want } of vectors.routes) {
    const fake = new FakeNodes();
    await viaExpress(fake, { ...vectors.defaultRequest, uri });
    assert.deepEqual(routesOf(fake), want, uri);
  }
});

test("the routes include the path that Express or a URL reads", async () => {
  const parts = ["/", "\\", "a", "..", "%2e", "%2F", ";", "u@h", "#", "?"];
  const spell = (path: string) => {
    const segments = path.split("/").filter(Boolean);
    return `GET /${segments.map((segment) => decodeURIComponent(segment).replace(/[#/]/g, encodeURIComponent)).join("/")}`;
  };
  let seed = 1;
  const part = () => {
    seed = (seed * 48271) % 0x7fffffff;
    return parts[seed % parts.length];
  };
  for (let i = 0; i < 2000; i++) {
    const uri = `/${Array.from({ length: 2 + (i % 7) }, part).join("")}`;
    if (/^.[/\\]+[^/\\]*@/.test(uri) && !/^.[/\\]u@h[/\\?#]/.test(uri)) continue; // url.parse throws for a malformed host
    const fake = new FakeNodes();
    await viaExpress(fake, { ...vectors.defaultRequest, uri });
    const { path } = Object.assign(Object.create(express.request) as express.Request, { url: uri });
    const routable = [path, new URL(`http://app.invalid${uri}`).pathname].filter((read) => /^\//.test(read));
    for (const read of routable) assert.ok(routesOf(fake).includes(spell(read)), `${uri} is ${read}`);
  }
});

test("attribute vectors", async () => {
  assert.equal(await hashApiKey("abc"), "ba7816bf8f01cfea");
  for (const vector of vectors.attributes) {
    const request = { ...vectors.defaultRequest, ...vector };
    // A Request needs a URL. It joins repeated headers, which makes one more key.
    const fitsFetch = request.uri !== "*" && (request.headers["x-api-key"] ?? []).length <= 1;
    for (const serve of fitsFetch ? [viaExpress, viaFetch] : [viaExpress]) {
      const fake = new FakeNodes();
      await serve(fake, request);
      const sent = attributesOf(fake).filter(([name]) => !name.startsWith("weir.route"));
      assert.deepEqual(Object.fromEntries(sent), { ...vectors.defaultAttributes, ...vector.want }, JSON.stringify(vector));
    }
  }
});

test("a client cannot shorten the deadline", async () => {
  const headers = { "connect-timeout-ms": ["1"], "grpc-timeout": ["1m"], "x-envoy-expected-rq-timeout-ms": ["1"] };
  for (const serve of [viaExpress, viaFetch]) {
    const fake = new FakeNodes();
    await serve(fake, { ...vectors.defaultRequest, headers });
    assert.ok(fake.timeoutsMs.some((ms) => ms > 1));
  }
});

for (const vector of vectors.responses) {
  test(`response vector: ${vector.name}`, async () => {
    for (const serve of [viaExpress, viaFetch]) {
      const response = await serve(new FakeNodes({ Check: vector.node }), { ...vectors.defaultRequest, ...vector });
      const body = response.body && { problem: await response.json() };
      assert.deepEqual({ status: response.status, headers: Object.fromEntries(response.headers), ...body }, vector.want);
    }
  });
}

test("Express holds a slot until the response ends or the client hangs up", async (t) => {
  const fake = new FakeNodes(SLOT);
  const app = express();
  app.use("/v1", rateLimit(fake.connect(), { cost: (request: express.Request) => Number(request.query.cost) }));
  app.get("/v1/stream", (_, response) => response.write("never ends"));
  app.get("/v1/reason", (request, response) => response.send(resultOf(request).reason));
  const server = app.listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const get = (path: string) => fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/${path}`);

  assert.equal((await get("stream?cost=many")).status, 400);
  const stream = await get("stream?cost=3");
  const { attributes, cost } = fake.calls[0]?.message ?? {};
  assert.deepEqual([fake.methods, attributes, cost], [["Check"], { route: "GET /v1/stream", ip: "127.0.0.1" }, 3]);
  await stream.body?.cancel();
  await until(() => fake.calls.length === 2);
  assert.equal(await (await get("reason?cost=1")).text(), "allowed");
  await until(() => fake.methods.join() === "Check,Release,Check,Release");
});

test("after a hang-up, Express holds a slot until the handler responds, or for one lease", async (t) => {
  for (const ending of ["json", "write", "never"] as const) {
    const fake = new FakeNodes({ Check: { body: { ...SLOT.Check.body, leaseMs: ending === "never" ? "60" : "600000" } } });
    const hangUp = new AbortController();
    let abandoned: express.Response | undefined;
    const app = express().use(rateLimit(fake.connect()));
    app.get("/", (_, response) => {
      response.on("close", () => (abandoned = response));
      hangUp.abort();
    });
    await assert.rejects(fetch(await listen(t, createServer(app)), { signal: hangUp.signal }));
    await until(() => abandoned !== undefined);
    if (ending !== "never") {
      assert.deepEqual(fake.methods, ["Check"]);
      abandoned?.[ending]("late");
    }
    await until(() => fake.methods.includes("Release"));
  }
});

for (const when of ["before", "after"]) {
  test(`Express frees the slot of a silent stream that is piped ${when} a hang-up, and refunds nothing`, async (t) => {
    const fake = new FakeNodes(SLOT);
    const hangUp = new AbortController();
    const app = express().use(rateLimit(fake.connect(), { refund: () => "all" }), async (_, response) => {
      hangUp.abort();
      if (when === "after") await once(response, "close");
      pipeline(new PassThrough(), response, () => undefined);
    });

    await assert.rejects(fetch(await listen(t, createServer(app)), { signal: hangUp.signal }));
    await until(() => fake.methods.includes("Release"));
    assert.deepEqual(fake.methods, ["Check", "Release"]);
  });
}

test("a Fetch handler holds a slot until its body is read or cancelled, or it throws", async () => {
  const app = new Hono().get("/", (c) => c.text(resultOf(c.req.raw).reason));
  for (const finish of [(r: Response) => r.text(), (r: Response) => r.body?.cancel()]) {
    const fake = new FakeNodes(SLOT);
    const handler = withRateLimit(fake.connect(), app.fetch, { peer: (_, env) => (env as HttpBindings).incoming.socket.remoteAddress });
    const response = await handler(new Request("http://app.invalid"), { incoming: { socket: {} } });
    assert.deepEqual([response.status, fake.methods], [200, ["Check"]]);
    await finish(response);
    await until(() => fake.methods.join() === "Check,Release");
  }
  const fake = new FakeNodes(SLOT);
  const failing = withRateLimit(fake.connect(), () => Promise.reject(new RangeError()), { peer: () => undefined });
  await assert.rejects(failing(new Request("http://app.invalid")), RangeError);
  assert.deepEqual(fake.methods, ["Check", "Release"]);
});

test("invalid origins are refused", () => {
  for (const origin of vectors.invalidOrigins) {
    assert.throws(() => rateLimit(new FakeNodes().connect(), { allowedOrigins: [origin] }), /allowedOrigins/, origin);
  }
});

test("the application's own CORS headers are kept", async (t) => {
  const options = { allowedOrigins: ["https://app.example"] };
  const headers = { origin: "https://app.example" };
  const hono = new Hono().use(cors({ exposeHeaders: ["Own"] })).get("/", (c) => c.text(""));
  const handler = withRateLimit(new FakeNodes().connect(), hono.fetch, { ...options, peer: () => "" });
  const fromHono = await handler(new Request("http://app.invalid", { headers }));
  assert.equal(fromHono.headers.get("Access-Control-Allow-Origin"), "*");

  const app = express().use((_, response, next) => next(void response.set("Access-Control-Expose-Headers", "Own")));
  const server = app.use(rateLimit(new FakeNodes().connect(), options)).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const fromExpress = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { headers });
  for (const response of [fromHono, fromExpress]) assert.match(response.headers.get("Access-Control-Expose-Headers") ?? "", /^Own, Retry-After/);
});

test("a WebSocket holds a slot until it closes", async (t) => {
  const fake = new FakeNodes(SLOT);
  const admit = rateLimitUpgrade(fake.connect());
  const sockets = new WebSocketServer({ noServer: true });
  const server = createServer().listen(0, "127.0.0.1");
  server.on("upgrade", (request, socket, head) => {
    void admit(request, socket).then((passed) => passed && sockets.handleUpgrade(request, socket, head, (ws) => ws.send("hello")));
  });
  t.after(() => server.close());
  await once(server, "listening");
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await once(client, "message");
  assert.deepEqual(fake.methods, ["Check"]);
  client.terminate();
  await until(() => fake.methods.join() === "Check,Release");
});

test("a socket that fails during the check of its upgrade frees the slot", async () => {
  const fake = new FakeNodes(SLOT);
  const socket = new Socket();
  const passed = rateLimitUpgrade(fake.connect())({ headers: {}, socket }, socket);
  socket.destroy(new Error("reset"));
  assert.deepEqual([await passed, fake.methods], [false, ["Check", "Release"]]);
});

test("a Fetch stream counts as 500 only if it fails by itself before its first byte", async () => {
  for (const [text, hangsUp, want] of [["", false, 500], ["a", false, 200], ["", true, 200]] as const) {
    const statuses: number[] = [];
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const options = { peer: () => "", refund: (_: Request, status: number) => void statuses.push(status) };
    const request = new Request("http://app.invalid", { signal: hangsUp ? AbortSignal.abort() : null });
    const response = await withRateLimit(new FakeNodes().connect(), () => new Response(readable), options)(request);

    const writer = writable.getWriter();
    await writer.write(Buffer.from(text));
    await writer.abort(new RangeError());
    await assert.rejects(response.text(), RangeError);
    assert.deepEqual(statuses, [want]);
  }
});

test("render keeps the status and headers", async (t) => {
  const decisions = [{ policy: "api", allowed: false, message: "Pay 5 €.", status: 402 }];
  const weir = new FakeNodes({ Check: { body: { allowed: false, retryAfterMs: "5000", decisions } } }).connect();
  const render = (_: unknown, problem: Problem) => ({ headers: { "content-type": "text/html" }, body: problem.detail });
  for (const response of [
    await fetch(await listen(t, createServer(express().use(rateLimit(weir, { render }))))),
    await withRateLimit(weir, () => new Response(), { render, peer: () => "" })(new Request("http://app.invalid")),
  ]) {
    const { status, headers } = response;
    assert.deepEqual([status, headers.get("retry-after"), headers.get("content-type"), await response.text()], [402, "5", "text/html", "Pay 5 €."]);
  }
});
