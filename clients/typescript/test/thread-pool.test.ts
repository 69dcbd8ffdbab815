// Checks reach a node by its name while handlers occupy the pool in which Node.js resolves names.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { lookup } from "node:dns/promises";
import { closeSync, mkdtempSync, openSync, rmSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { Weir } from "@weirhq/client";
import { nodeUrl, times } from "./support.js";

const LIMIT = 30;

/** Occupies the pool without CPU: opening a pipe blocks until it has a writer. */
function fillPool(t: TestContext): void {
  const folder = mkdtempSync(join(tmpdir(), "weir-"));
  const pipe = join(folder, "pipe");
  execFileSync("mkfifo", [pipe]);
  const readers = times(8, async () => (await open(pipe)).close());

  t.after(async () => {
    const writer = openSync(pipe, "w");
    await readers;
    closeSync(writer);
    rmSync(folder, { recursive: true });
  });
}

/** Returns a new client's check for a new user. */
async function startUp(): Promise<() => Promise<boolean>> {
  const weir = new Weir(nodeUrl.replace("127.0.0.1", "localhost"), { timeoutMs: 8000, onError: (error) => assert.fail(error) });
  await lookup("localhost"); // queues behind the client's own lookup

  const user = crypto.randomUUID();
  return async () => (await weir.checkInTurn({ api: "search", user })).allowed;
}

test("a burst meets a full pool", async (t) => {
  const check = await startUp();
  fillPool(t);
  assert.equal((await times(100, check)).filter(Boolean).length, LIMIT);
});

test("a lone check meets a full pool", async (t) => {
  const check = await startUp();
  fillPool(t);
  assert.ok(await check());
});

test("the first handler of a burst fills the pool", async (t) => {
  const check = await startUp();
  let served = 0;
  await times(100, async () => {
    if ((await check()) && ++served === 1) fillPool(t);
  });
  assert.equal(served, LIMIT);
});

test("a burst meets a full pool behind a tracer's fetch", async (t) => {
  t.mock.method(globalThis, "fetch");
  const check = await startUp();
  assert.ok(await check());

  fillPool(t);
  assert.equal((await times(100, check)).filter(Boolean).length, LIMIT - 1);
});
