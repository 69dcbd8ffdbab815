// The log names a set-up that charges a request twice, or that cannot see its response.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { Socket } from "node:net";
import { test, type TestContext } from "node:test";
import { rateLimit, rateLimitUpgrade, Weir, withRateLimit, type MiddlewareOptions } from "@weirhq/client";
import express from "express";
import { FakeNodes, listen, nodeUrl, PATIENT_MS, real } from "./support.js";

type Options = MiddlewareOptions<unknown>;

const peer = () => "";
const newRequest = () => new Request("http://app.invalid");
const otherClient = new Weir(nodeUrl, { timeoutMs: PATIENT_MS });

function viaFetch(first: Options, second: Options, pass: (request: Request) => Request): Promise<Response> {
  const inner = withRateLimit(otherClient, () => new Response(), { ...second, peer });
  return withRateLimit(real, (request) => inner(pass(request)), { ...first, peer })(newRequest());
}

/** Each sends one request through two mounts. */
const setUps: Record<string, (first: Options, second: Options, t: TestContext) => Promise<unknown>> = {
  Express: async (first, second, t) => fetch(await listen(t, createServer(express().use(rateLimit(real, first), rateLimit(otherClient, second))))),
  Fetch: (first, second) => viaFetch(first, second, (request) => request),
  "Fetch with a copied request": (first, second) => viaFetch(first, second, (request) => new Request(request)),
  async upgrades(first, second) {
    const request = { headers: {}, socket: new Socket() };
    await rateLimitUpgrade(real, first)(request, request.socket);
    await rateLimitUpgrade(otherClient, second)(request, request.socket);
  },
};

for (const [setUp, serve] of Object.entries(setUps)) {
  for (const [name, api, costs, want] of [
    ["share a policy", "chat", {}, /^weir: .*mounted twice.* match "requests"$/],
    ["match different policies", "search", {}, /^$/],
    ["charge different units", "chat", { cost: () => 0, costs: () => ({ tokens: 5 }) }, /^$/],
  ] as const) {
    test(`${setUp}: two mounts that ${name}`, async (t) => {
      const warn = t.mock.method(console, "warn", () => undefined);
      const user = crypto.randomUUID();

      await serve({ ...costs, attributes: () => ({ api: "chat", user }) }, { attributes: () => ({ api, user, more: 1 }) }, t);
      assert.match(warn.mock.calls.map((call) => String(call.arguments)).join("\n"), want);
    });
  }
}

test("an equal mount is warned of once, even before a policy matches", async (t) => {
  const warn = t.mock.method(console, "warn", () => undefined);
  const weir = new FakeNodes().connect();
  const limit = rateLimit(weir);

  for (const second of [limit, rateLimit(weir)]) {
    warn.mock.resetCalls();
    const url = await listen(t, createServer(express().use(limit, second)));
    for (let i = 0; i < 2; i++) await (await fetch(url)).text();
    assert.equal(warn.mock.callCount(), 1);
  }
});

for (const [name, header, holder, refund, calls] of [
  ["refund", "x-middleware-next", undefined, () => "all" as const, ["Check"]],
  ["a slot", "x-middleware-rewrite", "h", undefined, ["Check", "Release"]],
] as const) {
  test(`proxy.js with ${name} warns, and gives nothing back`, async (t) => {
    const warn = t.mock.method(console, "warn", () => undefined);
    const fake = new FakeNodes({ Check: { body: { allowed: true, holder } } });

    await withRateLimit(fake.connect(), () => new Response(null, { headers: { [header]: "1" } }), { peer, refund })(newRequest());
    assert.deepEqual(fake.methods, calls);
    assert.match(String(warn.mock.calls[0]?.arguments), /proxy\.js ends before the route/);
  });
}
