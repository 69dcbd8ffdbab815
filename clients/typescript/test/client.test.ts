import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { DeniedError, InvalidRequestError, Weir, type Result } from "@weirhq/client";
import { FakeNodes, listen, PATIENT_MS, real, times, until } from "./support.js";

const DOWN = { status: 503, body: { code: "unavailable", message: "no policies yet" } };
const SLOT = { allowed: true, holder: "h", leaseMs: "30" };

test("a refund of quotas leaves rate limits charged", async () => {
  const chat = { api: "chat", user: crypto.randomUUID() };
  const corrections = await real.refund(await real.check(chat, { costs: { tokens: 900 } }), { quotasOnly: true });
  assert.deepEqual(corrections.map(({ policy, refunded }) => [policy, refunded]), [["tokens", 900]]);
  assert.equal((await real.check(chat)).remaining, 0);

  const nodes = new FakeNodes();
  const weir = nodes.connect();
  await weir.refund(await weir.check(chat), { quotasOnly: true });
  assert.deepEqual(nodes.methods, ["Check"], "a check without a receipt has charged no quota");
});

test("check, settle and refund", async () => {
  const chat = { api: "chat", user: crypto.randomUUID(), plan: undefined };
  let first = await real.check(chat, { costs: { tokens: 900 } });
  assert.deepEqual([first.allowed, first.reason, first.remaining], [true, "allowed", 1]);
  assert.deepEqual(first.decisions.flatMap((d) => [d.policy, d.limit, d.remaining]), ["requests", 2, 1, "tokens", 1000, 100]);

  const denied = await real.check(chat, { costs: { tokens: 500 } });
  assert.deepEqual([denied.allowed, denied.reason, denied.retryAfterMs], [false, "quota_exceeded", undefined]);
  await assert.rejects(real.refund(denied), /denied/);

  first = JSON.parse(JSON.stringify(first)) as Result; // as a job queue would
  const corrections = await real.settle(first, { costs: { tokens: 300 } });
  assert.deepEqual(corrections, [{ policy: "tokens", unit: "tokens", refunded: 600, charged: 0, repeated: false }]);
  await assert.rejects(real.refund(first), /already/);

  const second = await real.check(chat, { costs: { tokens: 500 }, requestId: "second" });
  assert.ok((await real.check(chat, { costs: { tokens: 500 }, requestId: "second" })).allowed);
  const { reason, retryAfterMs = 0 } = await real.check(chat, { cost: 0, requireRemaining: true });
  assert.deepEqual([reason, Math.round(retryAfterMs / 3_600_000)], ["rate_limited", 12]);
  assert.deepEqual((await real.refund(second)).map((c) => c.refunded), [1, 500]);
});

test("an invalid check never fails open", async () => {
  for (const user of ["x".repeat(5000), "x".repeat(5_000_000), "\ud800", Promise.resolve("not awaited") as never]) {
    await assert.rejects(real.check({ user }), InvalidRequestError);
  }
  for (const cost of [-1, 1.5, NaN, Infinity]) await assert.rejects(real.check({}, { cost }), InvalidRequestError);
  await assert.rejects(real.check("anna" as never), InvalidRequestError);
});

test("hold excludes others and releases after an error", async () => {
  const job = { api: "export", user: crypto.randomUUID() };
  await assert.rejects(real.hold(job, () => real.hold(job, () => "twice")), /DeniedError.*policy exports/);
  assert.equal(await real.hold(job, () => "done"), "done");
});

test("hold renews and reports a lost slot", async () => {
  const fake = new FakeNodes({ Check: { body: SLOT } });
  await fake.connect().hold({}, async ({ signal }) => {
    await until(() => fake.calls.length >= 3);
    assert.ok(!signal.aborted);
    fake.replies.Renew = { body: { held: false } };
    await until(() => signal.aborted);
  });
  assert.equal(fake.methods.at(-1), "Release");
  assert.equal(new Set(fake.calls.map((call) => call.message.holder)).size, 1);
});

test("corrections carry the receipt", async () => {
  const fake = new FakeNodes({ Check: { body: { allowed: true, receipt: "opaque", checkedAtMs: "17" } } });
  const weir = fake.connect();
  await weir.settle(await weir.check({}), { cost: 3 });
  await weir.refund(await weir.check({}));
  assert.deepEqual(fake.methods, ["Check", "Settle", "Check", "Refund"]);
  for (const { message } of fake.calls.filter((call) => call.method !== "Check")) {
    assert.deepEqual([message.receipt, message.checkedAtMs], ["opaque", "17"]);
  }
});

test("an unanswered check gets nothing back", async () => {
  const fake = new FakeNodes({ Check: DOWN });
  const weir = fake.connect();
  assert.deepEqual(await weir.refund(await weir.check({})), []);
  await weir.settle(await weir.check({}, { costs: { in: 9, out: 9 } }), { costs: { in: 2, out: 20 } });
  assert.deepEqual(fake.calls[2]?.message.estimates, { in: 2, out: 9 });
});

test("failover repeats the id and returns to the node", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const fake = new FakeNodes({ "a.invalid": DOWN });
  const weir = fake.connect({}, "a.invalid,b.invalid");
  for (let i = 0; i < 3; i++) assert.equal((await weir.check({})).reason, "allowed");
  assert.ok(fake.calls[0]?.message.requestId);
  assert.deepEqual(fake.calls[0].message, fake.calls[1]?.message);
  fake.replies = {};
  now += 5000;
  for (let i = 0; i < 3; i++) await weir.check({});
  assert.equal(fake.calls.map((call) => call.host[0]).join(""), "abbbaab");
});

test("without ids, only a check that was not charged fails over", async (t) => {
  const calls: string[] = [];
  const url = await listen(
    t,
    createServer((request, response) => {
      void text(request).then((body) => {
        const node = request.url?.split("/")[1] ?? "";
        calls.push(body.includes("requestId") ? `${node} with id` : node);
        if (node === "drops") request.socket.destroy();
        else if (node === "unready") response.writeHead(DOWN.status).end(JSON.stringify(DOWN.body));
        else if (node === "proxy") response.writeHead(503).end('{"message":"upstream reset"}');
        else response.end('{"allowed":true}');
      });
    }),
  );
  const stopped = createServer();
  const stoppedUrl = await listen(t, stopped);
  await once(stopped.close(), "close");

  for (const [first, reason, reached] of [
    [stoppedUrl, "allowed", ["healthy"]],
    [`${url}/unready`, "allowed", ["unready", "healthy"]],
    [`${url}/drops`, "unavailable", ["drops"]],
    [`${url}/proxy`, "unavailable", ["proxy"]],
  ] as const) {
    const weir = new Weir([first, `${url}/healthy`], { autoRequestIds: false, timeoutMs: PATIENT_MS, onError: () => undefined });
    assert.deepEqual([(await weir.check({})).reason, calls.splice(0)], [reason, reached]);
  }
  assert.throws(() => new Weir(url, { autoRequestIds: "false" as never }), /autoRequestIds is "false"; use true or false/);
});

test("without ids, a trial, a look and the caller's own id still fail over", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const fake = new FakeNodes({ "a.invalid": { status: 500, body: { code: "internal" } } });
  const connect = () => fake.connect({ autoRequestIds: false }, "a.invalid,b.invalid");
  const weir = connect();
  assert.equal((await weir.check({})).reason, "unavailable");
  assert.deepEqual(fake.timeoutsMs, [PATIENT_MS]);

  now += 5000;
  assert.equal((await weir.check({})).reason, "allowed");
  assert.ok(fake.calls[1]?.message.requestId);
  assert.deepEqual(fake.calls[1].message, fake.calls[2]?.message);

  assert.equal((await connect().look({})).reason, "allowed");
  assert.equal((await connect().check({}, { requestId: "own" })).reason, "allowed");
});

test("nodes that stall in the body share one timeout, despite garbage collection", { timeout: 60_000 }, async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  let calls = 0;
  const server = createServer((_, response) => response.write(`{"call":${++calls}`)).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  setFlagsFromString("--expose-gc");
  const collector = setInterval(runInNewContext("gc") as () => void, 50);
  t.after(() => {
    clearInterval(collector);
  });
  const urls = Array<string>(5).fill(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  const result = await new Weir(urls, { timeoutMs: 400 }).check({});
  assert.deepEqual([result.allowed, result.reason], [true, "unavailable"]);
  assert.ok(calls <= 2);
  assert.match(String(warn.mock.calls[0]?.arguments), /failing open: Check failed: .*no answer in/);
});

test("the circuit breaker opens and closes", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  for (const Check of [DOWN, { body: {} }, { body: "a login page" }]) {
    const fake = new FakeNodes({ Check });
    const weir = fake.connect({ failClosed: (attributes) => "login" in attributes });
    for (let i = 0; i < 20; i++) assert.equal((await weir.check(i % 2 ? { login: "anna" } : {})).allowed, i % 2 === 0);
    assert.deepEqual([fake.errors.length, fake.calls.length], [20, 5]);
    fake.replies = {};
    now += 1000;
    assert.equal((await weir.check({})).reason, "allowed");
  }
});

test("steady traffic gets one trial call a second, but no burst passes beside one after an idle period", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const fake = new FakeNodes({ Check: DOWN });
  const weir = fake.connect();
  for (; now <= 3000; now += 100) await times(5, () => weir.checkInTurn({}));
  assert.equal(fake.calls.length, 5 + 3);

  fake.replies = { Check: { body: { allowed: false } } };
  now += 10_000;
  for (const { reason } of await times(300, () => weir.checkInTurn({}))) assert.equal(reason, "rate_limited");
});

test("acquire retries a denial and sleeps until its turn", async () => {
  const fake = new FakeNodes({ Check: { body: { allowed: false, retryAfterMs: "20" } } });
  const weir = fake.connect();
  await assert.rejects(weir.acquire({}, { maxWaitMs: 10 }), DeniedError);
  const waiting = weir.acquire({});
  await until(() => fake.calls.length >= 3);
  const began = performance.now();
  fake.replies.Check = { body: { allowed: true, waitMs: "150" } };
  assert.equal((await waiting).waitMs, 150);
  assert.ok(performance.now() - began >= 148); // timers count whole milliseconds
  assert.ok(Number(fake.calls[1]?.message.maxWaitMs) > Number(fake.calls[2]?.message.maxWaitMs));
});

test("acquire does not wait for the end of a block", async () => {
  const fake = new FakeNodes({ Check: { body: { allowed: false, blocked: { attribute: "ip" }, retryAfterMs: "20" } } });
  await assert.rejects(fake.connect().acquire({}), { message: "blocked (attribute ip); retry in 20 ms" });
  assert.equal(fake.calls.length, 1);
});

test("an aborted wait is refunded", async () => {
  const fake = new FakeNodes({ Check: { body: { ...SLOT, waitMs: "60000" } } });
  const abort = new AbortController();
  const waiting = fake.connect().acquire({}, { signal: abort.signal });
  await until(() => fake.methods.includes("Renew"));
  abort.abort();
  await assert.rejects(waiting, { name: "AbortError" });
  assert.deepEqual(fake.methods.slice(-2), ["Release", "Refund"]);
});

test("a hold that is aborted during its check frees the slot", async () => {
  const fake = new FakeNodes({ Check: { body: { ...SLOT, leaseMs: "600000" } } });
  const abort = new AbortController();
  const holding = fake.connect().hold({}, () => assert.fail("the work ran"), { signal: abort.signal });
  abort.abort();
  await assert.rejects(holding, { name: "AbortError" });
  assert.deepEqual(fake.methods, ["Check", "Release", "Refund"]);
});

test("bad settings are refused", () => {
  assert.throws(() => new Weir([]), /urls is empty/);
  assert.throws(() => new Weir("localhost:1,ftp://localhost"), /node URL 2 must be/);
  assert.throws(() => new Weir("http://anna:secret@localhost"), /pass a token/);
  assert.throws(() => new Weir("localhost", { timeoutMs: 0.4 }), /timeoutMs is 0.4/);
  assert.throws(() => new Weir("localhost", { token: "a\nb" }), /token must be/);
  assert.throws(() => new Weir("localhost", { failclosed: true } as never), /unknown option failclosed/);
});
