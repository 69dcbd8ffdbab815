import { admitter, RELEASE_WAIT_MS, type MiddlewareOptions } from "./admission.js";
import type { Weir } from "./client.js";
import { atMost } from "./clock.js";
import { followBody } from "./fetch-body.js";
import { PERMISSIONS } from "./origins.js";

export interface FetchOptions<Rest extends unknown[]> extends MiddlewareOptions<Request> {
  /** Returns the address of the connection's other end, which a Request lacks. It receives the handler's arguments. */
  peer: (request: Request, ...rest: Rest) => string | null | undefined;
}

/** Wraps a Fetch handler, such as Hono's `app.fetch`, and checks each request by `route`, `ip` and `apiKey`. */
export function withRateLimit<Rest extends unknown[]>(
  weir: Weir,
  handler: (request: Request, ...rest: Rest) => Response | Promise<Response>,
  options: FetchOptions<Rest>,
): (request: Request, ...rest: Rest) => Promise<Response> {
  const { peer, ...common } = { ...options };
  if (typeof peer !== "function") throw new TypeError("peer must be a function that returns the caller's address");
  const admit = admitter(weir, common);

  return async (request, ...rest) => {
    const outcome = await admit(request, {
      method: request.method,
      uri: request.url,
      peer: peer(request, ...rest) ?? "",
      header: (name) => [request.headers.get(name) ?? ""],
    });
    if ("status" in outcome) return new Response(outcome.body || null, outcome);
    const { headers, release, refund } = outcome;
    const context = rest.find(isWorkerContext);
    try {
      const response = await handler(request, ...rest);
      if (response.body && request.method !== "HEAD" && (release ?? refund)) {
        const { body, finished } = await followBody(request, response, response.body, outcome);
        context?.waitUntil(finished);
        return withHeaders(new Response(body, response), headers);
      }

      if (refund && response.status >= 200) await refund(response.status);
      if (release) await waitBriefly(release(), context);
      return withHeaders(response, headers);
    } catch (error) {
      if (release) await waitBriefly(release(), context);
      await refund?.(500);
      throw error;
    }
  };
}

/** Cloudflare Workers drop the work that outlasts a response, unless their context is told of it. */
interface WorkerContext {
  waitUntil(work: Promise<unknown>): void;
}

function waitBriefly(released: Promise<void>, context: WorkerContext | undefined): Promise<void> {
  context?.waitUntil(released);
  return atMost(RELEASE_WAIT_MS, released);
}

function isWorkerContext(argument: unknown): argument is WorkerContext {
  return typeof argument === "object" && argument !== null && "waitUntil" in argument && typeof argument.waitUntil === "function";
}

function withHeaders(response: Response, headers: Record<string, string>): Response {
  if (response.status < 200) return response; // an upgrade cannot be copied
  const copy = new Response(response.body, response); // the headers of a redirect or a fetched response are immutable
  // An application that allows the origin has also decided on its cookies.
  const own = PERMISSIONS.filter((name) => copy.headers.has(name) || copy.headers.has("Access-Control-Allow-Origin"));
  for (const [name, value] of Object.entries(headers)) {
    if (!own.includes(name)) copy.headers.append(name, value);
  }
  return copy;
}
