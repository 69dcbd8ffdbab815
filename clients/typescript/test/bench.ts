// Prints a table row that compares a check with a bare fetch. The two alternate, so that noise affects both.

import assert from "node:assert/strict";
import { Weir } from "@weirhq/client";
import { nodeUrl } from "./support.js";

const ROUNDS = 100;
const CALLS = 100;
const attributes = { api: "bench", user: "anna" };
const weir = new Weir(nodeUrl, { failClosed: true });

async function post(): Promise<{ allowed: boolean }> {
  const init = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ attributes }) };
  const response = await fetch(`${nodeUrl}/weir.v1.LimiterService/Check`, init);
  return (await response.json()) as { allowed: boolean };
}

async function microseconds(check: typeof post): Promise<number> {
  const began = performance.now();
  for (let i = 0; i < CALLS; i++) assert.ok((await check()).allowed);
  return ((performance.now() - began) / CALLS) * 1000;
}

const median = (times: number[]) => times.toSorted((a, b) => a - b)[times.length >> 1] ?? NaN;
const posts: number[] = [];
const checks: number[] = [];
for (let round = 0; round < ROUNDS; round++) {
  posts.push(await microseconds(post));
  checks.push(await microseconds(() => weir.check(attributes)));
}
const [bare, client] = [median(posts), median(checks)];
console.log(`| TypeScript | ${bare.toFixed(0)} | ${client.toFixed(0)} | ${(client / bare).toFixed(2)} |`);
