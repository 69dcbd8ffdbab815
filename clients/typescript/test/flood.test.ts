// The middleware's backlog, in simulated time.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { rateLimit, resultOf, Weir } from "@weirhq/client";
import { times } from "./support.js";

const IN_FLIGHT = 128;
const WAITING = 5000;
const TIMEOUT_MS = 800;
const TICK_MS = 25;

/** An application whose node answers only when told to. Each route has a limit of 30, but /big has 2,000. */
function simulate(t: TestContext) {
  let now = 0;
  performance.now = () => now; // a mock would record each call
  t.after(() => Reflect.deleteProperty(performance, "now"));
  t.mock.timers.enable({ apis: ["setInterval"] });

  const inFlight: (() => void)[] = [];
  const used: Record<string, number> = {};
  const fetch = async (_: string, init: RequestInit) => {
    await new Promise<void>((resolve) => inFlight.push(resolve));
    const { route } = (JSON.parse(init.body as string) as { attributes: { route: string } }).attributes;
    used[route] = (used[route] ?? 0) + 1;
    const allowed = used[route] <= (route === "GET /big" ? 2000 : 30);
    return { status: 200, text: () => Promise.resolve(JSON.stringify({ allowed })) };
  };
  const weir = new Weir("a.invalid", { fetch, timeoutMs: TIMEOUT_MS, onError: () => undefined });
  const limit = rateLimit(weir, {
    attributes: ({ headers }) => ({ ip: String(headers.ip), apiKey: String(headers.key) }),
  });

  const app = {
    weir,
    inFlight,
    /** Returns running counts, by the status of a refusal or the reason of a request that reached the handler. */
    async send(count: number, url: string, caller: (i: number) => { ip: string; key: string }) {
      const counts: Record<string, number> = {};
      const add = (outcome: string | number) => (counts[outcome] = (counts[outcome] ?? 0) + 1);
      const nothing = () => undefined;
      for (let i = 0; i < count; i++) {
        const request = { url, headers: caller(i), socket: { destroyed: false, once: nothing, off: nothing } };
        const response = { statusCode: 200, headersSent: false, setHeader: nothing, once: nothing, end: (): number => add(response.statusCode) };
        limit(request, response, () => add(resultOf(request).reason));
      }
      await setImmediate();
      return counts;
    },
    /** Lets time pass in one turn of the event loop. */
    async stall(ms: number) {
      now += ms;
      t.mock.timers.tick(TICK_MS);
      await setImmediate();
    },
    async wait(ms: number) {
      for (let left = ms; left > 0; left -= TICK_MS) await app.stall(TICK_MS);
    },
    /** Answers the checks in flight after half the timeout. */
    async round() {
      assert.ok(inFlight.length <= IN_FLIGHT);
      await app.wait(TIMEOUT_MS / 2);
      for (const answer of inFlight.splice(0)) answer();
      await setImmediate();
    },
    async drain() {
      while (inFlight.length > 0) await app.round();
    },
  };
  return app;
}

const oneCaller = () => ({ ip: "a", key: "k" });
const manyCallers = (i: number) => ({ ip: String(i), key: "k" });

for (const [name, flooder, other] of [
  ["one API key", oneCaller, { ip: "a", key: "neighbour" }],
  ["invented API keys", (i: number) => ({ ip: "a", key: String(i) }), { ip: "b", key: "k" }],
] as const) {
  test(`a flood with ${name} never passes unchecked, and others overtake it`, async (t) => {
    const app = simulate(t);
    const first = await app.send(IN_FLIGHT + WAITING, "/", flooder);
    await app.round();
    const second = await app.send(IN_FLIGHT + 100, "/", (i) => flooder(-1 - i));
    const others = await app.send(5, "/other", () => other);
    await app.round();
    await app.round();
    assert.deepEqual(others, { allowed: 5 });
    await app.drain();
    const totals = ["allowed", "unavailable", "503", "429"].map((outcome) => (first[outcome] ?? 0) + (second[outcome] ?? 0));
    assert.deepEqual(totals, [30, 0, 105, 2 * IN_FLIGHT + WAITING - 35]);
  });
}

test("a denied caller is not refused for the longer queue of another address", async (t) => {
  const app = simulate(t);
  const flooder = () => ({ ip: "b", key: crypto.randomUUID() });
  await app.send(1000, "/", flooder);
  const counts = await app.send(200, "/", oneCaller);
  await app.round();
  await app.round();
  await app.send(WAITING, "/", flooder);
  await app.drain();
  assert.deepEqual(counts, { 429: 200 });
});

test("checkInTurn lets users take turns, and denies what a full backlog refuses", async (t) => {
  const app = simulate(t);
  const flood = (count: number) => times(count, () => app.weir.checkInTurn({ user: "anna" }));
  const first = flood(IN_FLIGHT + WAITING);
  await app.round();
  const second = flood(IN_FLIGHT + 9);
  const other = app.weir.checkInTurn({ user: "ben", route: "other" });
  await app.round();
  await app.round();
  assert.equal((await other).reason, "allowed");

  await app.drain();
  const results = [...(await first), ...(await second)];
  assert.equal(results.filter((r) => r.allowed).length, 30);
  assert.equal(results.filter((r) => r.reason === "unavailable" && r.retryAfterMs === 1000).length, 10);
});

test("an honest burst is checked whole", async (t) => {
  const app = simulate(t);
  const counts = await app.send(2000, "/big", oneCaller);
  await app.drain();
  assert.deepEqual(counts, { allowed: 2000 });
});

test("nodes that are too few for many callers fail open, with a bounded backlog", async (t) => {
  const app = simulate(t);
  const counts = await app.send(IN_FLIGHT + WAITING + 7, "/big", manyCallers);
  assert.deepEqual(counts, { unavailable: 7 });
  await app.drain();
  assert.deepEqual(counts, { allowed: 2 * IN_FLIGHT, unavailable: WAITING + 7 - IN_FLIGHT });
});

test("a hung node holds the whole backlog for one timeout, and takes no place for good", async (t) => {
  const app = simulate(t);
  const counts = await app.send(1000, "/", oneCaller);
  await app.wait(TIMEOUT_MS - TICK_MS);
  assert.deepEqual(counts, {});
  await app.wait(TICK_MS);
  for (let turn = 0; turn < 16; turn++) await setImmediate(); // no time passes
  assert.deepEqual(counts, { unavailable: 1000 });

  await app.wait(1000);
  app.inFlight.length = 0;
  await app.send(1, "/", oneCaller);
  await app.drain();
  await app.send(200, "/", oneCaller);
  assert.equal(app.inFlight.length, IN_FLIGHT);
  await app.drain();
});

test("a stalled event loop times no check out", async (t) => {
  const app = simulate(t);
  const counts = await app.send(200, "/", manyCallers);
  for (let turn = 0; turn < 5; turn++) await app.stall(10 * TIMEOUT_MS);
  await app.drain();
  assert.deepEqual(counts, { allowed: 30, 429: 170 });
});
