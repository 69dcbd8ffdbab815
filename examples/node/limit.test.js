// Tests a limited handler with Jest, without a server.

const { FakeWeir, withRateLimit } = require("@weirhq/client");

test("reports are limited", async () => {
  const weir = new FakeWeir();
  const app = withRateLimit(weir, () => Response.json([]), { peer: () => "192.0.2.1" });
  const get = () => app(new Request("http://app.example/reports"));

  expect((await get()).status).toBe(200);
  expect(weir.checks[0].attributes).toEqual({ route: "GET /reports", ip: "192.0.2.1" });

  weir.deny({ route: "GET /reports" });
  expect((await get()).status).toBe(429);
});
