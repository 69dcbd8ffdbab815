// Signs up customers, limits their API calls, and shows their usage.
// See docs/guides/manage-customers.md.

import assert from "node:assert";
import { createHash } from "node:crypto";
import process from "node:process";
import { AlreadyExistsError, InvalidRequestError, Manager, rateLimit, Weir } from "@weirhq/client";
import express from "express";

/** @import { Balance, Customer } from "@weirhq/client" */
/** @typedef {express.Response<unknown, { account: Balance }>} AccountResponse */

const manager = new Manager("localhost:8080", { token: process.env.WEIR_TOKEN }); // the coordinator
const weir = new Weir("localhost:8081", { token: process.env.WEIR_TOKEN }); // a node

/**
 * Customer ids by the fingerprint of their API key. This stands in for your database.
 * @type {Map<string, string>}
 */
const owners = new Map();

/** @param {string} key */
function fingerprint(key) {
  return createHash("sha256").update(key).digest("hex");
}

/**
 * Remembers the generated API key of a new customer, and returns it.
 * @param {Customer} customer
 */
function storeKey({ id, apiKey }) {
  assert.ok(apiKey);
  owners.set(fingerprint(apiKey), id);
  return apiKey;
}

/**
 * @param {express.Request} request
 * @param {express.Response} response
 * @param {express.NextFunction} next
 */
function authenticate(request, response, next) {
  response.locals.customer = owners.get(fingerprint(request.get("X-Api-Key") ?? ""));
  if (response.locals.customer) next();
  else response.sendStatus(401);
}

/** @param {Balance} account */
function quotaOf(account) {
  const quota = account.limits.find((limit) => limit.meter); // only quotas have one
  assert.ok(quota);
  return quota;
}

const app = express(); // Express 5
app.use("/usage", express.static(`${import.meta.dirname}/static`));

app.post("/signup/:customer", async ({ params, query }, response) => {
  const name = query.name?.toString();
  try {
    response.json(storeKey(await manager.createCustomer(params.customer, { name, plan: "starter", generateKey: true })));
  } catch (error) {
    if (error instanceof AlreadyExistsError) response.sendStatus(409);
    else if (error instanceof InvalidRequestError) response.sendStatus(400);
    else throw error;
  }
});

app.use("/api", authenticate, rateLimit(weir, { keyHeader: "X-Api-Key" }));
app.get("/api/reports", (request, response) => response.json([]));

app.use("/account", authenticate, async (request, response, next) => {
  response.locals.account = await manager.balance(response.locals.customer);
  next();
});

app.get("/account", (request, /** @type {AccountResponse} */ response) => {
  const { account } = response.locals;
  const { used, remaining, renews } = quotaOf(account);
  response.json({ plan: account.plan, used, remaining, renews });
});

app.get("/account/usage", async (request, /** @type {AccountResponse} */ response) => {
  const { account } = response.locals;
  const { meter, period, used, remaining } = quotaOf(account);
  assert.ok(meter);
  const usage = await manager.usage(account.id, { meter, period, daily: true, breakdown: true });
  const { name = account.id } = await manager.getCustomer(account.id);

  const { days = [], breakdown = [] } = usage.periods[0] ?? {};
  response.json({ name, plan: account.plan, used, remaining, days, breakdown });
});

app.post("/account/upgrade", async (request, response) => { // take the payment first
  const billingDay = response.locals.account.plan === "trial" ? new Date().getUTCDate() : undefined; // the first paid month starts today
  await manager.updateCustomer(response.locals.customer, { plan: "business", billingDay });
  response.sendStatus(204);
});

app.post("/account/key", async (request, response) => {
  const { apiKey } = await manager.addKey(response.locals.customer);
  assert.ok(apiKey);
  owners.set(fingerprint(apiKey), response.locals.customer);
  response.json(apiKey);
});

app.delete("/account/key", async (request, response) => {
  const key = request.get("X-Api-Key") ?? "";
  owners.delete(fingerprint(key));
  await manager.revokeKey(response.locals.customer, key);
  response.sendStatus(204);
});

app.post("/trial/:customer", async (request, response) => {
  const end = new Date(new Date().setUTCHours(14 * 24, 0, 0, 0));
  const terms = { plan: "trial", schedule: { plan: "starter", at: end }, billingDay: end.getUTCDate() };
  response.json(storeKey(await manager.createCustomer(request.params.customer, { ...terms, generateKey: true })));
});

app.post("/account/downgrade", async ({ query }, response) => {
  const plan = query.leave === "true" ? "closed" : "starter";
  await manager.updateCustomer(response.locals.customer, { schedule: { plan, at: "period-end" } });
  response.sendStatus(204);
});

app.put("/account/cap", async ({ query }, response) => {
  await manager.updateCustomer(response.locals.customer, { caps: { calls: query.calls ? Number(query.calls) : null } });
  response.sendStatus(204);
});

app.get("/account/next", (request, response) => response.json(response.locals.account.nextPlan ?? null));

app.listen(8000, "127.0.0.1");
