// The app of ../../finish_test.go. Requests wait for /open, and /waiting/N succeeds once N do.

import { rateLimit, resultOf } from "@weirhq/client";
import express from "express";
import { weir } from "./shared.mjs";

const waiting = [];
const app = express();
app.get("/waiting/:count", ({ params }, response) => response.sendStatus(waiting.length === Number(params.count) ? 200 : 404));
app.get("/open", (_, response) => {
  for (const next of waiting.splice(0)) next();
  response.end();
});

app.use(rateLimit(weir, { costs: () => ({ tokens: 10 }), refund: (_, status) => (status >= 500 ? "quotas" : undefined) }));
app.use((_request, _response, next) => waiting.push(next));
app.get("/cost", async (request, response) => {
  try {
    await weir.settle(resultOf(request), { costs: { tokens: 3 } });
    response.send("done");
  } catch {
    response.sendStatus(500);
  }
});
app.get("/fail", (_, response) => response.sendStatus(500));
app.listen(process.env.PORT, "127.0.0.1", 4096).keepAliveTimeout = 600_000;
