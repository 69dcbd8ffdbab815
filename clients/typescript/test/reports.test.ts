// What the middleware tells a node of a response. clients/behaviours_status_test.go has the bills that follow.

import assert from "node:assert/strict";
import http from "node:http";
import { test } from "node:test";
import { rateLimit, resultOf, withRateLimit, type Result, type Weir } from "@weirhq/client";
import { FakeNodes, listen, until } from "./support.js";

const QUOTA = { body: { allowed: true, receipt: "opaque", checkedAtMs: "17" } };

function finished(fake: FakeNodes, ...fields: string[]): unknown[][] {
  return fake.calls.filter(({ method }) => method === "Settle").map(({ message }) => fields.map((field) => message[field]));
}

function serve(weir: Weir, handler: (request: Request) => Response | Promise<Response>): Promise<Response> {
  return withRateLimit(weir, handler, { peer: () => "", costs: () => ({ tokens: 10, images: 2 }) })(new Request("http://app.invalid"));
}

for (const [status, name, value, reports] of [
  [200, "Idempotent-Replayed", "false", []],
  [200, "Idempotent-Replayed-By", "true", []],
  [200, "Idempotent-Replayed", "true", [[undefined, true]]],
  [201, "x-idempotency-replay", "True", [[undefined, true]]],
  [404, "Idempotency-Replayed", "TRUE", [[404, true]]],
  [304, "ETag", "true", [[304, false]]],
] as const) {
  test(`${status} with ${name}: ${value} is ${reports.length > 0 ? "reported if it charged a quota" : "not reported"}`, async () => {
    const fake = new FakeNodes({ Check: QUOTA });
    const weir = fake.connect();
    const handler = () => new Response(null, { status, headers: { [name]: value } });
    await serve(weir, handler);
    delete fake.replies.Check;
    await serve(weir, handler);

    await weir.close();
    assert.deepEqual(finished(fake, "status", "replayed"), reports);
  });
}

test("a replay is seen in the headers of writeHead, also if Weir sets none", async (t) => {
  const fake = new FakeNodes({ Check: QUOTA });
  const limit = rateLimit(fake.connect());
  const server = http.createServer((request, response) => limit(request, response, () => response.writeHead(200, { "Idempotent-Replayed": "true" }).end()));

  const { headers } = await fetch(await listen(t, server));
  await until(() => fake.calls.length > 1);
  assert.deepEqual([finished(fake, "replayed"), headers.has("Weir-Probe")], [[[true]], false]);
});

test("a node without Finish gets no report", async () => {
  const fake = new FakeNodes({ Check: QUOTA, Finish: { status: 404, body: {} } });
  const weir = fake.connect();
  for (let i = 0; i < 2; i++) {
    await serve(weir, () => new Response(null, { status: 500 }));
    await weir.close();
  }
  assert.deepEqual([fake.methods, fake.errors], [["Check", "Finish", "Check"], []]);
});

test("a report waits for a settlement that is retried", async () => {
  const fake = new FakeNodes({ Check: QUOTA, Finish: { status: 503, body: { code: "unavailable" } } });
  const weir = fake.connect();
  const failing = serve(weir, async (request) => Response.json(await weir.settle(resultOf(request), { costs: { tokens: 1200 } })));
  await assert.rejects(failing, { name: "UnavailableError" });
  assert.doesNotMatch(JSON.stringify(fake.calls), /status/);

  delete fake.replies.Finish;
  await until(() => finished(fake).length === 2);
  const [settlement, report] = finished(fake, "requestId", "status", "estimate", "cost", "estimates", "costs");
  assert.deepEqual(report, [`${String(settlement?.[0])}.status`, 500, 1, undefined, { tokens: 1200, images: 2 }, { tokens: 1200 }]);
});

test("a job can settle after its response", async () => {
  const fake = new FakeNodes({ Check: QUOTA });
  const weir = fake.connect();
  let result: Result | undefined;
  await serve(weir, (request) => {
    result = resultOf(request);
    return new Response(null, { status: 303 });
  });

  await weir.settle(result ?? assert.fail(), { cost: 3 });
  const holder = fake.calls[0]?.message.holder;
  assert.deepEqual(finished(fake, "requestId", "status", "cost"), [[holder, 303, undefined], [holder, undefined, 3]]);
});
