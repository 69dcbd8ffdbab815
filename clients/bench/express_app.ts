// The Express app of the benchmark; see ../bench_test.go.

import { rateLimit, Weir } from "@weirhq/client";
import express, { type RequestHandler } from "express";
import { Redis } from "ioredis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";

function library(address: string): RequestHandler {
  const storeClient = new Redis(`redis://${address}`);
  const limiters: Record<string, RateLimiterRedis> = {
    "/wide": new RateLimiterRedis({ storeClient, points: 1_000_000, duration: 60 }),
    "/narrow": new RateLimiterRedis({ storeClient, points: 30, duration: 86_400 }),
    "/login": new RateLimiterRedis({ storeClient, points: 5, duration: 86_400 }),
  };
  return async (request, response, next) => {
    try {
      await limiters[request.path]?.consume(request.get("X-Api-Key") ?? "");
      next();
    } catch (error) {
      if (!(error instanceof RateLimiterRes)) throw error;
      response.status(429).end();
    }
  };
}

const { BENCH_NODES, BENCH_REDIS, PORT } = process.env;
const app = express();
if (BENCH_NODES) app.use(rateLimit(new Weir(BENCH_NODES)));
if (BENCH_REDIS) app.use(library(BENCH_REDIS));
app.get("/:name", (_, response) => response.json([]));
app.listen(Number(PORT), "127.0.0.1").keepAliveTimeout = 600_000;
