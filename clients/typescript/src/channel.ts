// What all ways of sending a call have in common.

import { InvalidRequestError } from "./errors.js";

export type Answer = Record<string, unknown>;
export type Headers = Readonly<Record<string, string>>;

export interface Call {
  procedure: string;
  body: string;
  /** A channel only passes this on to the server. */
  timeoutMs: number;
}

/** One attempt at a call. Only its first outcome counts. */
export interface Attempt extends Call {
  resolve: (answer: Answer) => void;
  reject: (error: unknown) => void;
  /** Set by the channel, and called if the attempt times out. */
  cancel?: () => void;
}

/** Sends attempts to one server. */
export interface Channel {
  send(attempt: Attempt): void;
  /** Gives up the connections, once the attempts under way have ended. */
  close?(): void;
}

export const LIMITER = "weir.v1.LimiterService";
export const CHECK = `${LIMITER}/Check`;
export const FINISH = "weir.app.v1.FinishService/Finish";

/** Shorter than the idle timeout of common proxies, whose close would race with the next call. */
export const IDLE_MS = 4000;

/** A connection ended with calls under way. However many they were, it is one failure of the node. */
export class ConnectionLostError extends Error {}

export class RefusedError extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    readonly detail: string,
  ) {
    super(`HTTP ${status} ${code}: ${detail}`);
  }
}

/** An answer that is not in the form of Weir's API. */
export class ForeignAnswerError extends Error {
  constructor(
    readonly status: number,
    text: string,
  ) {
    super(`HTTP ${status} is not from Weir's API; check the scheme and port: ${JSON.stringify(text.slice(0, 100))}`);
  }
}

/** How a server's TLS listener answers plain text. */
const EXPECTS_TLS = "Client sent an HTTP request to an HTTPS server";
/** How versions of OpenSSL report a server that answers a handshake in plain text. */
const EXPECTS_PLAIN_TEXT = /wrong version number|packet length too long/;

/** Whether the server speaks the other one of http and https, and so has not read the call. */
export function isWrongScheme(error: Error): boolean {
  return error.message.includes(EXPECTS_TLS) || EXPECTS_PLAIN_TEXT.test(error.message);
}

export function headersOf(credentials: Headers, timeoutMs: number, type = "application/json"): Record<string, string> {
  return { "content-type": type, "connect-timeout-ms": String(timeoutMs), ...credentials };
}

/** Ends an attempt with the response to a unary call. */
export function deliver(attempt: Attempt, status: number, text: string): void {
  try {
    attempt.resolve(decode(status, text));
  } catch (error) {
    attempt.reject(error);
  }
}

function decode(status: number, text: string): Answer {
  if (!text.startsWith("{")) throw new ForeignAnswerError(status, text);
  const body = JSON.parse(text) as Answer;
  if (body.code === "invalid_argument") throw new InvalidRequestError(String(body.message));
  if (status !== 200) throw new RefusedError(status, String(body.code), String(body.message));
  return body;
}
