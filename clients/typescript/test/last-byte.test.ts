// The end of a response waits for the release of its slots.

import assert from "node:assert/strict";
import { createServer, type ServerResponse } from "node:http";
import { connect } from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { rateLimit, Weir, withRateLimit } from "@weirhq/client";
import express from "express";
import { listen, PATIENT_MS } from "./support.js";

const LARGE = "é".repeat(2 ** 22);

const inExpress = (respond: (response: express.Response) => unknown) => (weir: Weir) =>
  express().use(rateLimit(weir), (_, response) => void respond(response));

const inFetch = (headers: Record<string, string>) => (weir: Weir) => async (_: unknown, response: ServerResponse) => {
  const { body } = await withRateLimit(weir, () => new Response("abc", { headers }), { peer: () => "" })(new Request("http://app.invalid"));
  pipeline(body ?? [], response.writeHead(200, headers), () => undefined);
};

const twice = (weir: Weir) => express().use(rateLimit(weir, { attributes: () => ({ user: "anna" }) }), inExpress((r) => r.send("abc"))(weir));

for (const [name, app, start, end] of [
  ["send", inExpress((r) => assert.ok(r.send("abc").writableEnded)), "\r\nab", "c"],
  ["a large body", inExpress((r) => r.write(LARGE, () => r.end("abc"))), "abc\r\n0\r\n\r", "\n"],
  ["a declared length", inExpress((r) => r.set("Content-Length", "4").write("ébc", () => r.end())), "b", "c"],
  ["no content", inExpress((r) => r.sendStatus(204)), "\r\n\r", "\n"],
  ["two mounts", twice, "\r\nab", "c"],
  ["a Fetch stream", inFetch({}), "abc\r\n", "0\r\n\r\n"],
  ["a Fetch body with a length", inFetch({ "Content-Length": "3" }), "\r\nab", "c"],
] as const) {
  test(`${name} ends after the release, or after 50 ms`, { timeout: PATIENT_MS }, async (t) => {
    const releases: (() => void)[] = [];
    const fetch = async (url: string) => {
      if (url.endsWith("Finish")) await new Promise<void>((resolve) => releases.push(resolve));
      return Response.json({ allowed: true, holder: "h", results: [{}] });
    };
    const answerReleases = () => releases.splice(0).map((answer) => answer());
    t.after(answerReleases);
    const handle = app(new Weir("a.invalid", { fetch, timeoutMs: PATIENT_MS }));
    const url = await listen(t, createServer((request, response) => void handle(request, response)));

    let tail = "";
    const client = connect(Number(new URL(url).port), "127.0.0.1").on("data", (bytes) => (tail = (tail + String(bytes)).slice(-100)));
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const receive = async (text: string) => {
      while (!tail.endsWith(text)) await setImmediate(undefined, { signal: t.signal });
    };

    for (const finish of [answerReleases, () => t.mock.timers.tick(50)]) {
      client.write("GET / HTTP/1.1\r\nHost: app\r\n\r\n");
      await receive(start);
      for (let turn = 0; turn < 10; turn++) await setImmediate();
      assert.ok(releases.length > 0 && tail.endsWith(start));
      finish();
      await receive(start + end);
    }
  });
}
