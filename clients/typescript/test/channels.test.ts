// The channels that replace fetch on Node.js.

import assert from "node:assert/strict";
import * as http from "node:http";
import * as http2 from "node:http2";
import { createServer } from "node:net";
import { buffer } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { InvalidRequestError, Weir } from "@weirhq/client";
import { Agent, getGlobalDispatcher, MockAgent, Pool, setGlobalDispatcher } from "undici";
import { listen, nodeUrl, PATIENT_MS, times, until } from "./support.js";

/** Returns a client that has stopped using the global fetch. */
async function warmedUp(t: TestContext, url: string, fetch = globalThis.fetch): Promise<Weir> {
  const { mock } = t.mock.method(globalThis, "fetch", fetch);
  const weir = new Weir(url, { timeoutMs: PATIENT_MS, token: "secret", onError: () => undefined });
  await until(async () => {
    mock.resetCalls();
    await weir.check({});
    return mock.callCount() === 0;
  });
  return weir;
}

function frame(message: object, flags = 0): Buffer {
  const bytes = Buffer.from(`.....${JSON.stringify(message)}`);
  bytes.writeUInt8(flags);
  bytes.writeUInt32BE(bytes.length - 5, 1);
  return bytes;
}

const STREAM_HEAD = { "content-type": "application/connect+json" };

/** Returns a client whose node leaves batches for the test to answer. */
async function withFakeNode(t: TestContext) {
  const batches: { stream: http2.ServerHttp2Stream; headers: http2.IncomingHttpHeaders }[] = [];
  const server = http2.createServer().on("stream", (stream, headers) => {
    stream.on("error", () => undefined);
    void buffer(stream.iterator({ destroyOnReturn: false })).then((body) => {
      const isUnary = headers[":path"]?.endsWith("/Check");
      if (isUnary || !body.includes("attributes")) {
        stream.respond(isUnary ? {} : STREAM_HEAD);
        stream.end(isUnary ? '{"allowed":true}' : frame({}, 2));
      } else {
        batches.push({ stream, headers });
      }
    });
  });
  const weir = await warmedUp(t, `${await listen(t, server)}/prefix`, () => Promise.resolve(Response.json({ allowed: true })));
  const nextBatch = async () => {
    await until(() => batches.length > 0);
    return batches.shift() ?? assert.fail();
  };
  return { weir, nextBatch };
}

function http1Proxy(): http.Server {
  return http.createServer({ keepAliveTimeout: PATIENT_MS }, (request, response) => {
    const options = { method: "POST", headers: request.headers };
    request.pipe(http.request(`${nodeUrl}${request.url ?? ""}`, options, (answer) => answer.pipe(response.writeHead(answer.statusCode ?? 502))));
  });
}

for (const route of ["directly", "through an HTTP/1 proxy"]) {
  test(`concurrent checks get their own results and errors, ${route}`, async (t) => {
    const weir = await warmedUp(t, route === "directly" ? nodeUrl : await listen(t, http1Proxy()));
    // The node refuses the first by itself, and cannot decode a message with the second.
    for (const invalid of ["x".repeat(5000), "\ud800"]) {
      const check = (tokens: number) => weir.check({ api: "chat", user: crypto.randomUUID(), a: "é".repeat(2000), b: "\n".repeat(4000) }, { costs: { tokens } });
      const [results] = await Promise.all([times(60, check), assert.rejects(weir.check({ user: invalid }), InvalidRequestError)]);
      for (const [tokens, { decisions }] of results.entries()) assert.equal(decisions.find((d) => d.unit)?.remaining, 1000 - tokens);
    }
    const job = { api: "export", user: crypto.randomUUID() };
    for (let i = 0; i < 2; i++) assert.equal(await weir.hold(job, ({ result }) => result.reason), "allowed");
  });
}

test("the application's own dispatcher carries the first calls to a host name", async (t) => {
  const original = getGlobalDispatcher();
  t.after(() => setGlobalDispatcher(original));
  const weir = new Weir(nodeUrl.replace("127.0.0.1", "localhost"), { timeoutMs: PATIENT_MS, onError: () => undefined });
  const mocks = new MockAgent();
  mocks.disableNetConnect();
  for (const refusing of [mocks, new Agent({ connect: (_, done) => done(new Error("refused"), null) })]) {
    setGlobalDispatcher(original);
    assert.equal((await weir.check({})).reason, "allowed");
    setGlobalDispatcher(refusing);
    assert.equal((await weir.check({})).reason, "unavailable");
  }
});

test("checks that only fetch can deliver keep their timeout while the probe hangs", async (t) => {
  const timeoutsMs: number[] = [];
  const proxy = http.createServer((request, response) => {
    timeoutsMs.push(Number(request.headers["connect-timeout-ms"]));
    response.end('{"allowed":false}');
  });
  const original = getGlobalDispatcher();
  t.after(() => setGlobalDispatcher(original));
  setGlobalDispatcher(new Pool(await listen(t, proxy)));

  const silent = await listen(t, createServer());
  const weir = new Weir(silent.replace("127.0.0.1", "localhost"), { timeoutMs: 800 });

  for (const { reason } of await times(5, () => weir.checkInTurn({}))) assert.equal(reason, "rate_limited");
  assert.ok(Math.min(...timeoutsMs) > 400);
});

test("a slow check does not hold up those sent with it", async (t) => {
  const { weir, nextBatch } = await withFakeNode(t);
  const [slow, fast, overloaded] = [weir.check({}), weir.check({}), weir.check({})];
  const { stream, headers } = await nextBatch();
  assert.deepEqual([headers[":path"], headers.authorization], ["/prefix/weir.v1.LimiterService/CheckStream", "Bearer secret"]);
  assert.ok(Number(headers["connect-timeout-ms"]) > PATIENT_MS / 2);
  stream.respond(STREAM_HEAD);
  const early = frame({ results: [{ check: "2", code: 8, error: "busy" }, { check: "1", response: { allowed: true } }] });
  const late = frame({ results: [{ response: { allowed: false } }] });
  stream.write(Buffer.concat([early, late.subarray(0, 9)]));
  assert.equal((await fast).reason, "allowed");
  assert.match(String((await overloaded).error), /^UnavailableError.*HTTP 429 resource_exhausted: busy/);
  stream.end(Buffer.concat([late.subarray(9), frame({}, 2)]));
  assert.equal((await slow).reason, "rate_limited");
});

test("only checks that the node has not read are sent again, and one lost batch opens no circuit breaker", async (t) => {
  const faults: [(stream: http2.ServerHttp2Stream) => void, string][] = [
    [(stream) => stream.close(http2.constants.NGHTTP2_REFUSED_STREAM), "allowed"],
    [(stream) => stream.session?.destroy(), "unavailable"],
    [(stream) => stream.respond({ ":status": 502 }), "unavailable"],
  ];
  for (const [fault, reason] of faults) {
    const { weir, nextBatch } = await withFakeNode(t);
    const results = times(10, () => weir.check({}));
    fault((await nextBatch()).stream);
    for (const result of await results) assert.equal(result.reason, reason);
    assert.equal((await weir.check({})).reason, "allowed");
    t.mock.reset();
  }
});

test("a batch that hangs times out, and is cancelled", async (t) => {
  const { weir, nextBatch } = await withFakeNode(t);
  const { mock } = t.mock.method(globalThis, "setTimeout");
  const results = times(2, () => weir.check({}));
  const timeouts = mock.calls.map((call) => call.arguments[0]);
  const { stream } = await nextBatch();
  for (const expire of timeouts) expire();
  for (const { error } of await results) assert.match(String(error), /no answer in/);
  await until(() => stream.closed);
});
