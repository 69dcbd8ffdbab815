// A route of a Next.js app, such as app/reports/route.js. The limits by address are in proxy.js.

import { Weir, withRateLimit } from "@weirhq/client";

const weir = new Weir("localhost:8081");
const peer = (request) => request.headers.get("X-Forwarded-For")?.split(",").at(-1).trim();

export const GET = withRateLimit(weir, () => Response.json([]), { peer, stage: "plan" });
