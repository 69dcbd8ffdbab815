import { admitter, type MiddlewareOptions } from "./admission.js";
import type { Weir } from "./client.js";

/** The parts of an Express or node:http request that the middleware uses. */
export interface NodeRequest {
  method?: string | undefined;
  url?: string | undefined;
  originalUrl?: string;
  headers: Record<string, string | string[] | undefined>;
  socket: {
    remoteAddress?: string | undefined;
    destroyed: boolean;
    once(event: "close", listener: () => void): unknown;
    off(event: "close", listener: () => void): unknown;
  };
}

/** The parts of an Express or node:http response that the middleware uses. */
export interface NodeResponse {
  statusCode: number;
  headersSent: boolean;
  setHeader(name: string, value: string): unknown;
  end(body: string): unknown;
  once(event: "close", listener: () => void): unknown;
}

/** Returns Express middleware that checks each request by `route`, `ip` and `apiKey`. */
export function rateLimit<R extends NodeRequest = NodeRequest>(weir: Weir, options: MiddlewareOptions<R> = {}) {
  const admit = admitter(weir, options);

  async function passes(request: R, response: NodeResponse): Promise<boolean> {
    const { socket } = request;
    const outcome = await admit(request, {
      method: request.method ?? "GET",
      uri: request.originalUrl ?? request.url ?? "/",
      peer: socket.remoteAddress ?? "",
      header: (name) => [request.headers[name] ?? []].flat(),
    });
    if ("release" in outcome && outcome.release) {
      const end = () => {
        socket.off("close", end);
        void outcome.release?.();
      };
      if (socket.destroyed || response.headersSent) {
        end(); // the request ended during the check, and must not run without a slot
        return false;
      }
      response.once("close", end);
      socket.once("close", end); // a pipelined response that has not started gets no event of its own
    }
    for (const [name, value] of Object.entries(outcome.headers)) response.setHeader(name, value);
    if ("release" in outcome) return true;
    response.statusCode = outcome.status;
    response.end(outcome.body);
    return false;
  }

  return (request: R, response: NodeResponse, next: (error?: unknown) => void): void => {
    passes(request, response).then((passed) => {
      if (passed) next();
    }, next);
  };
}
