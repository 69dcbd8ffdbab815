// An application that passes requests on, to PHP or Hypercorn, must get only what was counted.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, get, type IncomingMessage } from "node:http";
import { test, type TestContext } from "node:test";
import { FakeWeir, hashApiKey, rateLimit, rateLimitUpgrade, resultOf, withRateLimit } from "@weirhq/client";
import { listen } from "./support.js";

interface Options {
  keyHeader?: string;
  trustedProxies?: string[];
}

/** Sends a request through a middleware, and returns the names of the headers that the handler gets. */
type Pass = (t: TestContext, weir: FakeWeir, headers: Record<string, string>, options: Options) => Promise<string[]>;

async function throughNode(...[t, weir, headers, options]: Parameters<Pass>): Promise<string[]> {
  const limit = rateLimit(weir, options);
  const server = createServer((request, response) => {
    limit(request, response, () => response.end(JSON.stringify(Object.keys(request.headers))));
  });
  return (await fetch(await listen(t, server), { headers })).json() as Promise<string[]>;
}

function throughFetch(immutable: boolean): Pass {
  return async (_, weir, headers, options) => {
    const handler = (request: Request) => Response.json(resultOf(request).allowed && [...request.headers.keys()]);
    const request = new Request("http://app.invalid/", { headers });
    if (immutable) Object.assign(request.headers, { delete: () => assert.fail("Cloudflare Workers and Deno refuse this") });
    return (await withRateLimit(weir, handler, { ...options, peer: () => "127.0.0.1" })(request)).json() as Promise<string[]>;
  };
}

for (const [name, pass] of Object.entries({ rateLimit: throughNode, withRateLimit: throughFetch(false), "a Worker": throughFetch(true) })) {
  test(`${name} counts a key in every spelling`, async (t) => {
    const [anna, decoy] = await Promise.all(["anna", "decoy"].map(hashApiKey));
    const cases: [Options, Record<string, string>, (string | undefined)[]][] = [
      [{}, { X_Api_Key: "anna" }, [anna, undefined]],
      [{}, { "x.api.key": "anna" }, [anna, undefined]],
      [{}, { X_Api_Key: "anna", "X-Api-Key": "decoy" }, [decoy, anna]],
      [{ keyHeader: "Tenant_Key" }, { "Tenant-Key": "anna" }, [anna, undefined]],
      [{}, { X_Api_Keys: "anna", "XxApi-Key": "anna" }, [undefined, undefined]],
      [{ keyHeader: "Tenant-Key" }, { X_Api_Key: "anna" }, [undefined, undefined]],
    ];

    for (const [options, headers, counted] of cases) {
      const weir = new FakeWeir();
      await pass(t, weir, headers, options);
      assert.deepEqual(weir.checks.flatMap(({ attributes }) => [attributes.apiKey, attributes["weir.otherApiKeys"]]), counted);
    }
  });

  test(`${name} passes on only the address that was counted`, async (t) => {
    const weir = new FakeWeir();
    const headers = { "X-Forwarded-For": "198.51.100.7", X_Forwarded_For: "203.0.113.1", "X.Forwarded.For": "203.0.113.2", X_Other: "1", Weir_Ip: "::1" };
    const seen = await pass(t, weir, headers, { trustedProxies: ["127.0.0.1"] });

    assert.deepEqual(seen.filter((header) => header.startsWith("x")).sort(), ["x-forwarded-for", "x_other"]);
    assert.deepEqual(weir.checks[0]?.attributes, { ip: "198.51.100.7", route: "GET /" });
  });
}

test("rateLimitUpgrade opens no tunnel for h2c", async (t) => {
  const limit = rateLimitUpgrade(new FakeWeir({ onError: () => undefined }));
  const server = createServer().on("upgrade", (request, socket) => {
    void limit(request, socket).then((passed) => passed && socket.end("HTTP/1.1 204 Tunnel\r\n\r\n"));
  });
  const url = await listen(t, server);

  for (const [protocol, status] of Object.entries({ h2c: 400, "other, H2C": 400, websocket: 204, "SPDY/3.1": 204 })) {
    const [response] = (await once(get(url, { agent: false, headers: { Connection: "Upgrade", Upgrade: protocol } }), "response")) as [IncomingMessage];
    assert.equal(response.resume().statusCode, status, protocol);
  }
});
