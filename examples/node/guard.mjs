// Checks a request inside its handler, as a guard or resolver would.

import { Weir } from "@weirhq/client";
import express from "express";

const weir = new Weir("localhost:8081");
const app = express();
app.use((request, response, next) => {
  request.user = { id: "anna" }; // authenticate here
  next();
});

app.get("/search", async (request, response) => {
  const result = await weir.checkInTurn({ job: "search", user: request.user.id });
  response.set(result.headers);
  if (result.allowed) response.json([]);
  else response.sendStatus(result.reason === "unavailable" ? 503 : 429);
});
app.listen(8000, "127.0.0.1");
