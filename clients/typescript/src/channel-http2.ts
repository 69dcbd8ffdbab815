import type * as http2 from "node:http2";
import type { LookupFunction } from "node:net";
import { Batch, divide } from "./batch.js";
import { CHECK, ConnectionLostError, deliver, headersOf, IDLE_MS, LIMITER, type Attempt, type Channel, type Headers } from "./channel.js";
import { afterThisTurn } from "./mocks.js";
import type { Builtin } from "./runtime.js";

/** With small batches, the node decides one while the application serves another. */
const MAX_BATCH = 16;
const STREAM_TYPE = "application/connect+json";
/** A stream that ends with one of these has decided none of its checks. */
const UNREAD = ["invalid_argument", "resource_exhausted", "unauthenticated", "permission_denied"];
/** The default of 64 KiB holds the results of about a hundred checks. */
const WINDOW_BYTES = 2 ** 20;

/** Sends all calls on one connection, and the checks of one turn of the event loop in batches. */
export class Http2Channel implements Channel {
  readonly #http2: typeof http2;
  readonly #origin: string;
  readonly #prefix: string;
  readonly #credentials: Headers;
  readonly #lookup: LookupFunction | undefined;
  readonly #fallback: Channel;
  readonly #unsent = new Set<Attempt>();
  #session: http2.ClientHttp2Session | undefined;
  #abortSession: AbortController | undefined;

  /** @param fallback Takes the attempts that a closing connection has refused unread. */
  constructor(builtin: Builtin, url: string, credentials: Headers, lookup: LookupFunction | undefined, fallback: Channel) {
    this.#http2 = builtin("node:http2");
    this.#origin = new URL(url).origin;
    this.#prefix = url.slice(this.#origin.length);
    this.#credentials = credentials;
    this.#lookup = lookup;
    this.#fallback = fallback;
  }

  send(attempt: Attempt): void {
    if (attempt.procedure !== CHECK) {
      this.#sendAlone(attempt);
      return;
    }
    if (this.#unsent.size === 0) afterThisTurn(() => this.#flush());
    this.#unsent.add(attempt);
    attempt.cancel = () => this.#unsent.delete(attempt);
    if (this.#unsent.size === MAX_BATCH) this.#flush();
  }

  close(): void {
    this.#session?.close();
  }

  /** Sends a stream without checks. A proxy may accept HTTP/2, and still use HTTP/1 towards the node. */
  probe(attempt: Attempt): void {
    const batch = new Batch([]);
    const stream = this.#stream(batch, attempt.timeoutMs);
    attempt.cancel = () => this.#cancel(stream);
    stream.on("close", () => (batch.end && !batch.end.error ? attempt.resolve({}) : attempt.reject(failureOf(stream))));
  }

  #flush(): void {
    const groups = divide(this.#unsent);
    this.#unsent.clear();
    for (const checks of groups) {
      if (checks.length > 1) this.#sendTogether(checks);
      else for (const check of checks) this.#sendAlone(check);
    }
  }

  #sendAlone(attempt: Attempt): void {
    const stream = this.#request(attempt.procedure, headersOf(this.#credentials, attempt.timeoutMs), attempt.body);
    attempt.cancel = () => this.#cancel(stream);
    let status: number | undefined;
    let text = "";
    stream.setEncoding("utf8");
    stream.on("response", (headers) => (status = headers[":status"]));
    stream.on("data", (chunk: string) => (text += chunk));
    stream.on("close", () => {
      if (this.#wasRefused(stream)) this.#fallback.send(attempt);
      else if (status && stream.rstCode === this.#http2.constants.NGHTTP2_NO_ERROR) deliver(attempt, status, text);
      else attempt.reject(failureOf(stream));
    });
  }

  #sendTogether(checks: Attempt[]): void {
    const batch = new Batch(checks);
    const stream = this.#stream(batch, Math.min(...checks.map((check) => check.timeoutMs)));
    for (const [position, check] of batch.open) {
      check.cancel = () => {
        batch.open.delete(position);
        if (batch.open.size === 0) this.#cancel(stream);
      };
    }
    stream.on("close", () => {
      const error = batch.end?.error;
      for (const check of batch.open.values()) {
        if (this.#wasRefused(stream)) this.#fallback.send(check);
        else if (!error) check.reject(failureOf(stream));
        else if (UNREAD.includes(error.code)) this.#sendAlone(check); // a malformed check must fail alone
        else check.reject(new Error(`${error.code}: ${error.message ?? "the stream failed"}`));
      }
    });
  }

  #stream(batch: Batch, timeoutMs: number): http2.ClientHttp2Stream {
    const stream = this.#request(`${LIMITER}/CheckStream`, headersOf(this.#credentials, timeoutMs, STREAM_TYPE), batch.message);
    stream.on("response", ({ ":status": status = 0, "content-type": type }) => {
      if (status !== 200 || !type?.startsWith(STREAM_TYPE)) stream.destroy(new Error(`HTTP ${status} is not from Weir's API`));
    });
    return stream.on("data", (chunk: Buffer) => {
      try {
        batch.read(chunk);
      } catch (error) {
        stream.destroy(error as Error);
      }
    });
  }

  #request(procedure: string, headers: Headers, body: string | Buffer): http2.ClientHttp2Stream {
    if (!this.#session || this.#session.closed || this.#session.destroyed) this.#session = this.#connect();
    const head = { ":method": "POST", ":path": `${this.#prefix}/${procedure}`, "content-length": Buffer.byteLength(body), ...headers };
    return this.#session.request(head).on("error", handledOnClose).end(body);
  }

  #connect(): http2.ClientHttp2Session {
    this.#abortSession = new AbortController();
    const options = { signal: this.#abortSession.signal, lookup: this.#lookup, settings: { enablePush: false, initialWindowSize: WINDOW_BYTES } };
    const session = this.#http2.connect(this.#origin, options);
    session.on("error", handledOnClose);
    session.on("connect", () => {
      if (!session.destroyed) session.setLocalWindowSize(WINDOW_BYTES);
    });
    session.setTimeout(IDLE_MS, () => session.close());
    session.unref(); // the timeout of a call keeps the process alive
    return session;
  }

  #cancel(stream: http2.ClientHttp2Stream): void {
    // Nothing else ends a connection attempt, which keeps the process alive.
    if (stream.pending && stream.session === this.#session) this.#abortSession?.abort();
    else stream.close(this.#http2.constants.NGHTTP2_CANCEL);
  }

  #wasRefused(stream: http2.ClientHttp2Stream): boolean {
    return stream.rstCode === this.#http2.constants.NGHTTP2_REFUSED_STREAM;
  }
}

/** An error without a listener would end the process. Each stream that it concerns closes with it. */
function handledOnClose(): void {}

function failureOf(stream: http2.ClientHttp2Stream): Error {
  return new ConnectionLostError("the connection closed before the answer", { cause: stream.errored });
}
