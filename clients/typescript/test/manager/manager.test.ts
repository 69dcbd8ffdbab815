// Runs against the plans of the sign-up guide, with a token of role manager. TestInteropSignUp starts the servers.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { AlreadyExistsError, ConflictError, hashApiKey, Manager, NotFoundError, UnavailableError, Weir } from "@weirhq/client";

const { WEIR_TEST_COORDINATOR: coordinator = "", WEIR_TEST_NODE: node = "", WEIR_TOKEN: token } = process.env;
const patient = { token, timeoutMs: 30_000 };
const manager = new Manager(coordinator, patient);

await test("a customer's life", async () => {
  const id = crypto.randomUUID();
  const { apiKey: first = "" } = await manager.createCustomer(id, { plan: "starter", name: "Ä & Co", billingDay: 15, generateKey: true });
  await assert.rejects(manager.createCustomer(id, { plan: "business" }), AlreadyExistsError);
  await assert.rejects(manager.createCustomer(`${id}-2`, { apiKey: first }), ConflictError);
  await assert.rejects(manager.updateCustomer(`${id}-2`, { plan: "business" }), NotFoundError);

  const updated = await manager.updateCustomer(id, { plan: "business", attributes: { email: "a@example.com" } });
  assert.deepEqual([updated.plan, updated.name, updated.billingDay], ["business", "Ä & Co", 15]);
  assert.equal((await manager.updateCustomer(id, { name: "" })).name, undefined);
  for (const duplicate of [false, true]) assert.equal((await manager.grant(id, 50, { policy: "business", grantId: id })).duplicate, duplicate);

  const { apiKey: second = "", keys } = await manager.rotateKey(id, { oldKey: first, afterMs: 3_600_000 });
  assert.deepEqual(keys.map((key) => key.ends instanceof Date), [true, false]);
  await manager.revokeKey(id, first);
  assert.deepEqual((await manager.getCustomer(id)).keys, keys.slice(1));
  for (const apiKey of [first, keys[1]?.digest ?? "", await hashApiKey(second), ""]) {
    await assert.rejects(manager.balance({ apiKey }), NotFoundError);
  }
  await assert.rejects(manager.rotateKey(id, { oldKey: "" }), /oldKey is empty/);

  await manager.block(id, { durationMs: 7_200_000 });
  await manager.block(id, { durationMs: 3_600_000, shorten: true });
  const balance = await manager.balance({ apiKey: second }, { region: "us" });
  assert.deepEqual([balance.id, balance.plan, balance.blocked], [id, "business", true]);
  assert.ok(Math.abs(Number(balance.blockedUntil) - Date.now() - 3_600_000) < 600_000);
  assert.deepEqual(balance.limits.map((l) => [l.policy, l.limit, l.used, l.granted, l.remaining]), [["business", 1_000_000, 0, 50, 1_000_050]]);
  await manager.unblock(id);
  assert.equal((await manager.balance(id)).blocked, false);

  assert.deepEqual((await manager.balance({ keyHash: keys[1]?.digest ?? "" })).limits.map((l) => l.meter), ["calls"]);
  await assert.rejects(manager.balance({ keyHash: second }), /keyHash/);
  const { periods } = await manager.usage(id, { meter: "calls" });
  assert.deepEqual(periods.map((p) => [p.end, p.used, p.granted, p.final]), [[balance.limits[0]?.renews, 0, 50, false]]);
  assert.deepEqual((await manager.usage(id, { meter: "calls", period: "month:2020-01" })).periods, []);

  await manager.revokeKey(id, second, { afterMs: 3_600_000 });
  const [ending] = (await manager.getCustomer(id)).keys;
  assert.deepEqual((await manager.rotateKey(id, { keepEnd: true })).keys.map((key) => key.ends), [ending?.ends]);
  assert.match((await manager.rotateKey(id)).warnings.join(), /never ends/);
});

await test("pending changes and caps", async () => {
  const [id, at] = [crypto.randomUUID(), new Date("2100-03-04T12:00:00Z")];
  const schedule = { plan: "starter", attributes: { tier: "" }, at };
  const created = await manager.createCustomer(id, { plan: "business", attributes: { tier: "gold" }, schedule, caps: { calls: 0 } });
  assert.deepEqual([created.pending, created.caps], [{ plan: { value: "starter", at }, tier: { value: undefined, at } }, { calls: 0 }]);
  assert.deepEqual((await manager.balance(id)).limits.map((l) => [l.limit, l.cap, l.capped, l.remaining]), [[1_000_000, 0, true, 0]]);
  for (const invalid of [{ at }, { plan: "a" }, { plan: "a", at, afterMs: 1 }, { plan: "a", at: new Date(NaN) }]) {
    await assert.rejects(manager.updateCustomer(id, { schedule: invalid }), /schedule needs|valid Date/);
  }
  await assert.rejects(manager.updateCustomer(id, { caps: { calls: NaN } }), /caps.calls/);
  const cleared = await manager.updateCustomer(id, { cancel: ["plan", "tier"], caps: { calls: null } });
  assert.deepEqual([cleared.plan, cleared.pending, cleared.caps], ["business", undefined, undefined]);
});

await test("a look charges nothing", { timeout: 60_000 }, async () => {
  const customer = { customer: (await manager.createCustomer(crypto.randomUUID(), { plan: "starter" })).id };
  const weir = new Weir(node, patient);
  let look = await weir.look(customer, { cost: 1000 });
  while (look.decisions.length === 0) look = await weir.look(customer, { cost: 1000 });
  await assert.rejects(weir.refund(look), /look/);
  assert.equal((await weir.look(customer, { cost: 1001 })).reason, "quota_exceeded");
  assert.equal((await weir.look(customer)).remaining, 1000);
  await assert.rejects(new Weir(node, { ...patient, token: "wrong" }).look(customer), UnavailableError);
});

await test("only a call that was not sent fails over", async () => {
  const id = crypto.randomUUID();
  const server = createServer((request) => request.socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const urls = [`127.0.0.1:${(server.address() as AddressInfo).port}`, coordinator];
  await assert.rejects(new Manager(urls, patient).createCustomer(id), /may have taken effect/);
  await once(server.close(), "close");
  assert.equal((await new Manager(urls, patient).createCustomer(id)).id, id);
});

await test("a second key, a withdrawal and a deletion", async () => {
  const { id, apiKey: first = "" } = await manager.createCustomer(crypto.randomUUID(), { plan: "starter", generateKey: true });
  const { apiKey: second = "", digest } = await manager.addKey(id);
  assert.equal((await manager.addKey(id, { apiKey: `${id}-own`, keepEnd: true })).apiKey, undefined);
  for (const apiKey of [first, second, `${id}-own`]) assert.equal((await manager.balance({ apiKey })).id, id);
  await assert.rejects(manager.addKey(id, { apiKey: "" }), /apiKey is empty/);
  await manager.revokeKey(id, digest);

  await manager.grant(id, 50, { policy: "starter", grantId: id });
  for (const duplicate of [false, true]) assert.deepEqual(await manager.withdrawGrant(id), { amount: 50, duplicate, pendingRegions: [] });
  assert.equal((await manager.balance(id)).limits[0]?.remaining, 1000);
  await assert.rejects(manager.withdrawGrant(`${id}-unknown`), NotFoundError);

  await assert.rejects(manager.deleteCustomer(id, { purge: true }), /role admin/);
  const { remains, ...removed } = await manager.deleteCustomer(id);
  assert.deepEqual(removed, { keys: 2, overrides: 0, purged: 0 });
  assert.match(remains.join(), /all usage/);
  await assert.rejects(manager.deleteCustomer(id), NotFoundError);
});

await test("a contract's dates", async () => {
  const editor = new Manager(coordinator, { ...patient, token: process.env.WEIR_TEST_EDITOR });
  const { id, billingYearStart } = await editor.createCustomer(crypto.randomUUID(), { plan: "starter", billingDay: 15, billingYearStart: "03-15" });
  assert.equal(billingYearStart, "03-15");
  assert.equal((await editor.updateCustomer(id, { billingYearStart: "" })).billingYearStart, undefined);

  await editor.setOverride(id, { limit: 5000 }, { policy: "starter", expires: "period-end", meter: "calls" });
  assert.deepEqual((await editor.overrides(id))[0]?.expires, (await editor.balance(id)).limits[0]?.renews);
});

await test("overrides", async () => {
  const editor = new Manager(coordinator, { ...patient, token: process.env.WEIR_TEST_EDITOR });
  const policy = "starter";
  const { id } = await manager.createCustomer(crypto.randomUUID(), { plan: "starter" });
  await assert.rejects(manager.setOverride(id, { limit: 5 }, { policy }), /role editor/);

  const expires = new Date("2100-03-04T12:00:00Z");
  await editor.setOverride(id, { limit: 5000 }, { policy, message: "contract" });
  await editor.setOverride(id, { unlimited: true }, { policy, expires });

  await assert.rejects(editor.setOverride(id, undefined as never, { policy }), /numbers has no fields/);
  await assert.rejects(editor.setOverride(id, { limit: NaN }, { policy }), /numbers.limit is NaN/);
  await assert.rejects(editor.setOverride(id, { limit: 5 }, { policy, expires: new Date(NaN) }), /valid Date/);
  await assert.rejects(editor.setOverride(id, { limit: 5 }, { policy, fill: true }), /fill/);
  await assert.rejects(editor.setOverride(id, { limit: 5 }, { policy: "customers-only" }), /counts by \[ip\]/);
  await assert.rejects(editor.removeOverride(id, { policy, attributes: { customer: "other" } }), /differs/);

  const standing = { policy, key: [id], numbers: { limit: 5000 }, expires: undefined, author: "sales", message: "contract" };
  const temporary = { ...standing, numbers: { unlimited: true }, expires, message: undefined };
  assert.deepEqual(await manager.overrides(id), [temporary, standing]);

  await editor.removeOverride(id, { policy, only: "temporary" });
  assert.deepEqual(await manager.overrides(id), [standing]);

  await editor.removeOverride(id, { policy });
  assert.deepEqual(await manager.overrides(id), []);
  await assert.rejects(editor.removeOverride(id, { policy }), NotFoundError);
});
