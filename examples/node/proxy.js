// Limits each address in a Next.js app. The routes apply all other policies, as in route.js.

import { Weir, withRateLimit } from "@weirhq/client";
import { NextResponse } from "next/server";

const weir = new Weir("localhost:8081");
const peer = (request) => request.headers.get("X-Forwarded-For")?.split(",").at(-1).trim();
const byAddress = withRateLimit(weir, () => new Response(), { peer, stage: "address" });

export default async function proxy(request) {
  const checked = await byAddress(request);
  if (!checked.ok) return checked;

  // On the response, these RateLimit headers would hide the route's own. On the request, they let
  // a route warn if it charges the same policy again.
  return NextResponse.next({ request: { headers: new Headers([...request.headers, ...checked.headers]) } });
}

export const config = { matcher: "/((?!_next/static/|favicon\\.ico$).*)" };
