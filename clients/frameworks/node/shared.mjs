// What the apps have in common. ../README.md says what they do.

import { rateLimit, resultOf, Weir, withRateLimit } from "@weirhq/client";

const { WEIR, WORK, PORT, NO_REFUND } = process.env;
const weir = WEIR && new Weir(WEIR, { timeoutMs: 30_000 });
const trustedProxies = ["127.0.0.1"];

export const port = Number(PORT);
export const cookies = ["a=1", "b=2"];
export const replay = { "Idempotent-Replayed": "true" };

const header = ({ headers }, name) => (headers.get ? headers.get(name) : headers[name]);
export const userOf = (request) => header(request, "x-user");

function refund(request, status) {
  if (header(request, "x-login")) return status < 400 ? "all" : undefined;
  if (status >= 500) return status === 503 ? "quotas" : "units";
  return undefined;
}

export const address = { trustedProxies, stage: "address" };
export const plan = {
  trustedProxies,
  attributes: (request) => ({ user: userOf(request) }),
  costs: () => ({ calls: 1 }),
  refund: NO_REFUND ? undefined : refund,
};

export const limit = (options) => (weir ? rateLimit(weir, options) : (request, response, next) => next());
export const withLimit = (handler, options) => (weir ? withRateLimit(weir, handler, options) : handler);

export const authenticate = (request, response, next) => (userOf(request) ? next() : response.sendStatus(401));

export function withAuthentication(handler) {
  return (request, ...rest) => (userOf(request) ? handler(request, ...rest) : new Response(null, { status: 401 }));
}

export function withStages(handler, peer) {
  return withLimit(withAuthentication(withLimit(handler, { ...plan, peer })), { ...address, peer });
}

export async function work(request) {
  const calls = Number(header(request, "x-calls"));
  if (calls) await weir.settle(resultOf(request), { costs: { calls } });

  const response = await fetch(`${WORK}/${userOf(request)}`);
  if (!response.ok) throw new Error("the work failed");
  return new Uint8Array(await response.arrayBuffer());
}

export function stream(request) {
  async function pull(controller) {
    const chunk = await work(request);
    if (chunk.length > 0) controller.enqueue(chunk);
    else controller.close();
  }

  return new ReadableStream({ pull }, { highWaterMark: 0 });
}

/** The handlers of runtimes that have only the Fetch API. */
export const fetchRoutes = {
  plain: () => new Response("done", { headers: cookies.map((cookie) => ["Set-Cookie", cookie]) }),
  replayed: () => new Response("done", { headers: replay }),
  empty: () => new Response(null, { status: 204 }),
  moved: () => new Response(null, { status: 307, headers: { Location: "/plain" } }),
  missing: () => new Response("missing", { status: 404 }),
  unavailable: () => new Response("unavailable", { status: 503 }),
  stream: (request) => new Response(stream(request)),
  sized: (request) => new Response(stream(request), { headers: { "Content-Length": "4" } }),
};
