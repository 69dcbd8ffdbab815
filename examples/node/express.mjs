// Checks every request to an Express app.

import { rateLimit, Weir } from "@weirhq/client";
import express from "express";

const weir = new Weir("localhost:8081");
const app = express();
app.use(rateLimit(weir));

app.get("/reports", (request, response) => response.json([]));
app.listen(8000, "127.0.0.1");
