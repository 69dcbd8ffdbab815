import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "node:test";
import { DeniedError, FakeWeir, InvalidRequestError } from "@weirhq/client";
import { times } from "./support.js";

test("the fake records checks and corrections", async () => {
  const weir = new FakeWeir();
  await weir.settle(await weir.check({ user: 7 }, { costs: { tokens: 9 } }), { costs: { tokens: 4 } });
  await weir.refund(await weir.checkInTurn({}, { cost: 2 }));
  await weir.look({});
  await assert.rejects(weir.check({}, { cost: -1 }), InvalidRequestError);

  const second = { attributes: {}, cost: 2, costs: {} };
  assert.deepEqual(weir.checks, [{ attributes: { user: "7" }, cost: 1, costs: { tokens: 9 } }, second]);
  assert.deepEqual(weir.settlements, [{ attributes: { user: "7" }, cost: 1, costs: { tokens: 4 } }]);
  await weir.refund(await weir.check({}, { cost: 2 }), { quotasOnly: true });
  assert.deepEqual(weir.refunds, [second, { ...second, quotasOnly: true }]);
});

test("the fake denies matching checks for each reason, until it admits again", async () => {
  const weir = new FakeWeir({ onError: () => undefined });
  for (const reason of ["rate_limited", "quota_exceeded", "missing_key", "blocked", "unavailable"] as const) {
    weir.deny({ user: "anna" }, { reason });
    for (const result of await times(10, () => weir.check({ user: "anna", plan: "free" }))) assert.deepEqual([result.allowed, result.reason], [false, reason]);
    await assert.rejects(weir.hold({ user: "anna" }, String), DeniedError);
    assert.equal((await weir.check({ user: "ben" })).reason, "allowed");
    weir.admit();
    assert.equal((await weir.check({ user: "anna" })).reason, "allowed");
  }
  assert.throws(() => weir.deny({}, { reason: "allowed" as never }), /reason is allowed; use one of/);
  assert.throws(() => weir.deny({}, { retryAfterMs: 0.5 }), /retryAfterMs is 0.5/);
});

test("require shares the classes of import wherever Node.js can", () => {
  const required = createRequire(import.meta.url)("@weirhq/client") as { FakeWeir: unknown };
  assert.equal(required.FakeWeir === FakeWeir, "require_module" in process.features && process.features.require_module);
});
