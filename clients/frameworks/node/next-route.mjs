// The test saves this as app/[kind]/route.js. The address stage is the proxy.js of the guide.

import { notFound, redirect } from "next/navigation";
import { fetchRoutes, plan, withAuthentication, withLimit, work } from "./shared.mjs";

const routes = { ...fetchRoutes, moved: () => redirect("/plain"), missing: () => notFound() };

async function answer(request, { params }) {
  await work(request);
  return routes[(await params).kind](request);
}

export const GET = withAuthentication(withLimit(answer, { ...plan, stage: "plan", peer: () => "127.0.0.1" }));
