import type { ServerResponse } from "node:http";
import { admitter, forgedAddresses, RELEASE_WAIT_MS, type MiddlewareOptions } from "./admission.js";
import type { Weir } from "./client.js";
import { atMost } from "./clock.js";
import { followBody } from "./fetch-body.js";
import { Mount, resultOf } from "./mounts.js";
import { isNextRequest, passesToRoute, thrownStatus } from "./next.js";
import { PERMISSIONS } from "./origins.js";
import { combineHeaders, LEGACY_HEADERS } from "./stages.js";

export interface FetchOptions<Rest extends unknown[]> extends MiddlewareOptions<Request> {
  /** Returns the address of the connection's other end, which a Request lacks. It receives the handler's arguments. */
  peer: (request: Request, ...rest: Rest) => string | null | undefined;
}

const PROXY_PROBLEM = "proxy.js ends before the route runs, so it holds no concurrency slot and refunds nothing";
const PROXY_REMEDY = 'give it stage "address", and wrap the route handler in withRateLimit with stage "plan"';

/** Wraps a Fetch handler, such as Hono's `app.fetch`, and checks each request by `route`, `ip` and `apiKey`. */
export function withRateLimit<Rest extends unknown[]>(
  weir: Weir,
  handler: (request: Request, ...rest: Rest) => Response | Promise<Response>,
  options: FetchOptions<Rest>,
): (request: Request, ...rest: Rest) => Promise<Response> {
  const { peer, ...common } = { ...options };
  if (typeof peer !== "function") throw new TypeError("peer must be a function that returns the caller's address");
  const mount = new Mount();
  const admit = admitter(weir, common, mount);

  function addHeaders(request: Request, response: Response, headers: Record<string, string>): Response {
    if (response.status < 200) return response; // an upgrade cannot be copied
    if (common.stage !== "address") return withHeaders(response, headers, []);

    // Only the status tells of a later mount that denied a copy of the request.
    const denied = !resultOf(request).allowed || (response.status === 429 && response.headers.has("RateLimit"));
    const combined = combineHeaders((name) => response.headers.get(name), headers, denied);
    const others = Object.entries(headers).filter(([name]) => !LEGACY_HEADERS.includes(name));
    return withHeaders(response, { ...Object.fromEntries(others), ...combined }, [...Object.keys(combined), ...LEGACY_HEADERS]);
  }

  async function serve(request: Request, rest: Rest, context: WorkerContext | undefined): Promise<Response> {
    const outcome = await admit(request, {
      method: request.method,
      uri: request.url,
      peer: peer(request, ...rest) ?? "",
      header: (name) => [request.headers.get(name) ?? ""],
      names: () => [...request.headers.keys()],
    });
    if (isNextRequest(request)) mount.compare(request, request.headers);
    if ("status" in outcome) return new Response(outcome.body || null, outcome);

    const { headers, release, refund, report } = outcome;
    const bill = async (status: number, response?: Response) => {
      const unheard = status >= 300 && request.signal.aborted;
      await refund?.(status);
      const reported = report?.({ status, headers: response?.headers ?? [], unheard });
      if (reported) await waitBriefly(reported, context);
    };

    try {
      const response = await handler(request, ...rest);
      // Hono's server forgets its default Content-Type unless the headers are read before the body.
      response.headers.has("Content-Type");
      mount.compare(request, response.headers);

      if (response.body && request.method !== "HEAD" && (release ?? refund)) {
        const { body, finished } = await followBody(request, response, response.body, { release, refund, bill }, rest.find(isNodeBindings)?.outgoing);
        context?.waitUntil(finished);
        return addHeaders(request, new Response(body, response), headers);
      }

      const released = release && waitBriefly(release(), context);
      if ((release ?? refund) && passesToRoute(response)) mount.warn(PROXY_PROBLEM, PROXY_REMEDY);
      else if ((refund ?? report) && response.status >= 200) await bill(response.status, response);

      await released;
      return addHeaders(request, response, headers);
    } catch (error) {
      if (release) await waitBriefly(release(), context);
      await bill(thrownStatus(error) ?? 500);
      throw error;
    }
  }

  return (request, ...rest) => {
    const context = rest.find(isWorkerContext);
    const forged = forgedAddresses({ names: () => [...request.headers.keys()] }, common);
    const response = serve(withoutHeaders(request, forged), rest, context);
    // A Worker whose caller hangs up would otherwise end before its corrections and its release.
    context?.waitUntil(Promise.allSettled([response]));
    return response;
  };
}

/** Keeps the request's object if it can, since that may be of a framework's own class. Workers and Deno allow no change. */
function withoutHeaders(request: Request, names: string[]): Request {
  try {
    for (const name of names) request.headers.delete(name);
    return request;
  } catch {
    return new Request(request, { headers: [...request.headers].filter(([name]) => !names.includes(name)) });
  }
}

/** Recognises the argument that Hono's server for Node.js passes to a handler. */
function isNodeBindings(argument: unknown): argument is { outgoing: ServerResponse } {
  return typeof argument === "object" && argument !== null && "outgoing" in argument && Boolean(argument.outgoing);
}

/** Cloudflare Workers drop the work that outlasts a response, unless their context is told of it. */
interface WorkerContext {
  waitUntil(work: Promise<unknown>): void;
}

function waitBriefly(sent: Promise<void>, context: WorkerContext | undefined): Promise<void> {
  context?.waitUntil(sent);
  return atMost(RELEASE_WAIT_MS, sent);
}

function isWorkerContext(argument: unknown): argument is WorkerContext {
  return typeof argument === "object" && argument !== null && "waitUntil" in argument && typeof argument.waitUntil === "function";
}

function withHeaders(response: Response, headers: Record<string, string>, replaced: string[]): Response {
  const copy = new Response(response.body, response); // the headers of a redirect or a fetched response are immutable
  for (const name of replaced) copy.headers.delete(name);

  // An application that allows the origin has also decided on its cookies.
  const own = PERMISSIONS.filter((name) => copy.headers.has(name) || copy.headers.has("Access-Control-Allow-Origin"));
  for (const [name, value] of Object.entries(headers)) {
    if (!own.includes(name)) copy.headers.append(name, value);
  }
  return copy;
}
