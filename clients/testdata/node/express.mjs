import { rateLimit } from "@weirhq/client";
import express from "express";
import { fillPool, weir } from "./shared.mjs";

const app = express();
app.use(rateLimit(weir));
app.get("/fill-pool", (_, response) => response.send(fillPool()));
app.use((_, response) => response.send("ab"));
app.listen(process.env.PORT, "127.0.0.1").keepAliveTimeout = 600_000;
