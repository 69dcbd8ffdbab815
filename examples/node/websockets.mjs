// Checks WebSocket upgrades, which Express middleware does not see.

import { rateLimit, rateLimitUpgrade, Weir } from "@weirhq/client";
import express from "express";
import { WebSocketServer } from "ws";

const weir = new Weir("localhost:8081");
const app = express();
app.use(rateLimit(weir));

app.get("/reports", (request, response) => response.json([]));

const admit = rateLimitUpgrade(weir);
const sockets = new WebSocketServer({ noServer: true });
app.listen(8000, "127.0.0.1").on("upgrade", async (request, socket, head) => {
  if (await admit(request, socket)) sockets.handleUpgrade(request, socket, head, (ws) => ws.send("hello"));
});
