import { admitter, type MiddlewareOptions } from "./admission.js";
import type { Weir } from "./client.js";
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
    try {
      const response = await handler(request, ...rest);
      if (refund && response.status >= 200) await refund(response.status);
      if (!release || request.method === "HEAD" || !response.body) {
        await release?.();
        return withHeaders(response, headers);
      }
      // The slots are held until the body has been read or the client has gone.
      const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
      request.signal.addEventListener("abort", () => void release());
      if (request.signal.aborted) await release();
      const released = response.body.pipeTo(writable).then(release, release);
      rest.find(isWorkerContext)?.waitUntil(released);
      return withHeaders(new Response(readable, response), headers);
    } catch (error) {
      await release?.();
      await refund?.(500);
      throw error;
    }
  };
}

/** Cloudflare Workers drop the work that outlasts a response, unless their context is told of it. */
function isWorkerContext(argument: unknown): argument is { waitUntil(work: Promise<void>): void } {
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
