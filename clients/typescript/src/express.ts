import { admitter, forgedAddresses, RELEASE_WAIT_MS, type Admission, type MiddlewareOptions } from "./admission.js";
import type { HttpRequest } from "./attributes.js";
import { leaseMs } from "./charge.js";
import type { Weir } from "./client.js";
import { atMost } from "./clock.js";
import { beforeLastByte } from "./last-byte.js";
import { addressHeadersOf, resultOf } from "./mounts.js";
import { LISTS } from "./origins.js";
import type { Refusal } from "./refusal.js";
import { beforeFinish, isServerless } from "./serverless.js";
import { combineHeaders, LEGACY_HEADERS } from "./stages.js";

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
  writableEnded?: boolean;
  setHeader(name: string, value: string): unknown;
  appendHeader?(name: string, value: string): unknown;
  removeHeader?(name: string): unknown;
  getHeaders?(): object;
  end(body: string): unknown;
  once(event: "close", listener: () => void): unknown;
}

/** The parts of the socket of an `upgrade` event that the middleware uses. */
export interface NodeSocket {
  destroyed: boolean;
  on(event: "error" | "close", listener: () => void): unknown;
  end(response: string, sent: () => void): unknown;
  destroy(): unknown;
}

/** A longer timer would fire at once. */
const MAX_TIMER_MS = 2 ** 31 - 1;
const REASONS: Record<number, string> = { 400: "Bad Request", 402: "Payment Required", 403: "Forbidden", 429: "Too Many Requests", 503: "Service Unavailable" };
const NO_H2C = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\nThis server does not upgrade to h2c; use HTTP/1.1.\n";

/** Returns what a check needs of a request, from which it removes forged addresses. */
function read(request: NodeRequest, options: MiddlewareOptions<never>): HttpRequest {
  const { headers } = request;
  const names = () => Object.keys(headers);
  for (const name of forgedAddresses({ names }, options)) Reflect.deleteProperty(headers, name);

  return {
    method: request.method ?? "GET",
    uri: request.originalUrl ?? request.url ?? "/",
    peer: request.socket.remoteAddress ?? "",
    names,
    header(name) {
      const lines = headers[name] ?? [];
      return Array.isArray(lines) ? lines : [lines];
    },
  };
}

/** Returns the headers of an outcome, combined with those of an earlier check by address. */
function headersOf(outcome: Admission | Refusal, address: Record<string, string> | undefined): Record<string, string> {
  if (!address) return outcome.headers;

  // A rendered refusal has its names in lower case.
  const own = Object.entries(outcome.headers);
  const sameName = (a: string, b: string) => a.toLowerCase() === b.toLowerCase();
  const combined = combineHeaders((name) => own.find(([other]) => sameName(name, other))?.[1], address, "status" in outcome);

  const replaced = [...Object.keys(combined), ...LEGACY_HEADERS];
  const kept = own.filter(([name]) => !replaced.some((other) => sameName(name, other)));
  return { ...Object.fromEntries(kept), ...combined };
}

/** Makes later handlers add to the CORS lists. CORS middleware and proxies set them, which would hide `RateLimit` from the page. */
function keepLists(response: NodeResponse, headers: Record<string, string>): void {
  const lists = new Map(LISTS.filter((name) => name in headers).map((name) => [name.toLowerCase(), headers[name]]));
  if (lists.size === 0) return;
  const setHeader = response.setHeader.bind(response);
  response.setHeader = (name, value) => {
    const ours = lists.get(name.toLowerCase());
    if (!ours) return setHeader(name, value);
    const items = [value, ours].join().split(",").map((item) => item.trim());
    return setHeader(name, [...new Set(items)].join(", "));
  };
}

/**
 * Calls `done` when the response has ended. A handler runs on if its client hangs up before the response, and Express does
 * not tell when it returns. It then counts as running until it tries to respond, but for `patienceMs` at most.
 */
function whenHandled({ socket }: NodeRequest, response: NodeResponse, patienceMs: number, done: () => void): void {
  let piped = false;
  onPipe(response, () => (piped = true));

  let closed = false;
  const onClose = () => {
    if (closed) return;
    closed = true;
    socket.off("close", onClose);
    if (response.headersSent || response.writableEnded || piped || hasFailed(response)) {
      done();
      return;
    }

    const timer = setTimeout(done, Math.min(patienceMs, MAX_TIMER_MS));
    const onResponse = () => {
      clearTimeout(timer);
      done();
    };
    onFirstWrite(response, onResponse);
    onPipe(response, onResponse);
  };
  response.once("close", onClose);
  socket.once("close", onClose); // a pipelined response that has not started gets no event of its own
}

/** Whether the application has destroyed the response, as when a piped stream fails. */
function hasFailed(response: NodeResponse): boolean {
  return "errored" in response && Boolean(response.errored);
}

/** A stream that is piped to a closed response may never write to it. */
function onPipe(response: { once(event: string, listener: () => void): unknown }, listener: () => void): void {
  response.once("pipe", listener);
}

/** A closed response emits no event when it is written to. */
function onFirstWrite(response: Partial<Record<"write" | "end", (...args: never[]) => unknown>>, listener: () => void): void {
  let written = false;
  for (const name of ["write", "end"] as const) {
    const original = response[name];
    response[name] = (...args) => {
      if (!written) listener();
      written = true;
      return original?.apply(response, args);
    };
  }
}

/**
 * The status is final at the first write. At the close event of a client that hung up, it would still be the default of 200.
 * The report waits for the response's end, by which a handler has usually settled.
 */
function billByStatus(request: NodeRequest, response: NodeResponse, { refund, report }: Admission): void {
  let closed = request.socket.destroyed;
  let unheard = closed;
  let answered: { status: number; refunded: Promise<void> | undefined } | undefined;

  const answer = (status: number) => (answered ??= { status, refunded: refund?.(status) });
  const conclude = async () => {
    if (!answered) return;
    await answered.refunded;
    await report?.({ status: answered.status, headers: Object.entries(response.getHeaders?.() ?? {}), unheard });
  };

  onFirstWrite(response, () => {
    if (answered) return;
    answer(response.statusCode);
    if (closed) void conclude();
  });
  if (isServerless(response)) {
    beforeFinish(response, conclude);
    return;
  }

  response.once("close", () => {
    closed = true;
    if (hasFailed(response)) answer(500);
    else unheard ||= !response.headersSent;
    void conclude();
  });
}

/** Node.js keeps the headers that `writeHead` receives only if the response has had another. */
function keepHeaders(response: NodeResponse): void {
  response.setHeader("Weir-Probe", "");
  response.removeHeader?.("Weir-Probe");
}

function releaseAtEnd(request: NodeRequest, response: NodeResponse, release: () => Promise<void>): void {
  if (isServerless(response)) {
    beforeFinish(response, release);
    return;
  }

  whenHandled(request, response, leaseMs(resultOf(request).charge), () => void release());
  beforeLastByte(response, () => atMost(RELEASE_WAIT_MS, release()));
}

/** Returns Express middleware that checks each request by `route`, `ip` and `apiKey`. */
export function rateLimit<R extends NodeRequest = NodeRequest>(weir: Weir, options: MiddlewareOptions<R> = {}) {
  const admit = admitter(weir, options);

  async function passes(request: R, response: NodeResponse): Promise<boolean> {
    const addressHeaders = addressHeadersOf(request);
    const outcome = await admit(request, read(request, options));
    if ("release" in outcome && outcome.release) {
      if (request.socket.destroyed || response.headersSent) {
        // The request ended during the check. Its handler must not run without a slot, and so
        // cannot settle the estimate.
        await Promise.all([outcome.release(), weir.giveBack(resultOf(request), "all")]);
        return false;
      }
      releaseAtEnd(request, response, outcome.release);
    }

    if (addressHeaders) for (const name of LEGACY_HEADERS) response.removeHeader?.(name);
    for (const [name, value] of Object.entries(headersOf(outcome, addressHeaders))) {
      if (response.appendHeader && LISTS.includes(name)) response.appendHeader(name, value);
      else response.setHeader(name, value);
    }

    if ("release" in outcome) {
      keepLists(response, outcome.headers);
      if (outcome.report && !response.headersSent && Object.keys(outcome.headers).length === 0) keepHeaders(response);
      if (outcome.refund ?? outcome.report) billByStatus(request, response, outcome);
      return true;
    }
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

/**
 * Returns a function that checks the request of a server's `upgrade` event, which Express middleware never sees.
 * If it resolves to false, the request has been answered. Otherwise its slots are held until the socket closes.
 */
export function rateLimitUpgrade<R extends NodeRequest = NodeRequest>(weir: Weir, options: MiddlewareOptions<R> = {}) {
  if (options.refund) throw new TypeError("rateLimitUpgrade sees no response; remove the option refund");
  const admit = admitter(weir, options);

  return async (request: R, socket: NodeSocket): Promise<boolean> => {
    socket.on("error", () => socket.destroy()); // Node.js has removed its own listener, so a reset would end the process
    if (/h2c/i.test(String(request.headers.upgrade))) {
      socket.end(NO_H2C, () => socket.destroy()); // the requests inside such a connection would pass unchecked
      return false;
    }

    const addressHeaders = addressHeadersOf(request);
    const outcome = await admit(request, read(request, options)).catch((error: unknown) => {
      socket.destroy();
      throw error;
    });
    if ("status" in outcome) {
      const head = Object.entries({ ...headersOf(outcome, addressHeaders), Connection: "close" }).map(([name, value]) => `${name}: ${value}\r\n`);
      socket.end(`HTTP/1.1 ${outcome.status} ${REASONS[outcome.status] ?? ""}\r\n${head.join("")}\r\n${outcome.body}`, () => socket.destroy());
      return false;
    }
    if (socket.destroyed) {
      await outcome.release?.();
      return false;
    }
    socket.on("close", () => void outcome.release?.());
    return true;
  };
}
