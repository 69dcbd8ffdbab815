// Checks every request to a Next.js app.

import { Weir, withRateLimit } from "@weirhq/client";
import { NextResponse } from "next/server";

const weir = new Weir("localhost:8081");
const peer = (request) => request.headers.get("X-Forwarded-For")?.split(",").at(-1).trim();
export default withRateLimit(weir, () => NextResponse.next(), { peer });
