// The responses that the middleware sends in place of the application's.

import { TooManyKeysError } from "./attributes.js";
import type { InvalidRequestError } from "./errors.js";
import { rejectUnknown } from "./options.js";
import type { Result } from "./result.js";

export interface Refusal {
  status: number;
  headers: Record<string, string>;
  body: string;
}

/** The default body of a refusal. Its strings are plain text. */
export interface Problem {
  type: string;
  title: string;
  status: number;
  code: string;
  detail: string;
  url?: string;
  policy?: string;
  retryAfterSeconds?: number;
  period?: string;
  capped?: boolean;
  unchecked?: boolean;
  attribute?: string;
}

/** A response in place of the default. It keeps the status and headers that it does not set, and is plain text by default. */
export interface Rendering {
  status?: number;
  headers?: Record<string, string>;
  body: string;
}

/** The longest wait for a quota or a block that is told as a duration, and not as a date. */
const LONGEST_WAIT_SECONDS = 3600;

const KINDS = {
  rate_limited: { status: 429, title: "Too many requests" },
  quota_exceeded: { status: 429, title: "Quota exceeded" },
  missing_key: { status: 429, title: "Missing rate limit key" },
  blocked: { status: 429, title: "Blocked" },
  unavailable: { status: 503, title: "Service unavailable" },
  invalid_request: { status: 400, title: "Invalid request" },
};

export function invalid(error: InvalidRequestError): Refusal {
  const detail = "The request's cost or attributes are outside the rate limiter's bounds.";
  return refusal("invalid_request", {}, { detail: error instanceof TooManyKeysError ? error.message : detail });
}

export function crowdedOut(): Refusal {
  return refusal("unavailable", { "Retry-After": "1" }, { detail: "Too many requests from this client are waiting.", retryAfterSeconds: 1 });
}

/** Returns undefined for a request that may proceed. */
export function refusalOf(result: Result): Refusal | undefined {
  const { allowed, reason, denial, headers, retryAfterMs } = result;
  if (allowed || reason === "allowed") return undefined;
  const seconds = retryAfterMs && Math.ceil(retryAfterMs / 1000);
  return refusal(reason, seconds ? { ...headers, "Retry-After": String(seconds) } : headers, {
    status: denial?.status,
    detail: denial?.message ?? detailOf(result, seconds),
    url: denial?.url,
    policy: denial?.policy,
    retryAfterSeconds: seconds,
    period: reason === "quota_exceeded" ? denial?.period : undefined,
    capped: reason === "quota_exceeded" ? denial?.capped : undefined,
    unchecked: denial?.unchecked,
    attribute: denial?.missingKey,
  });
}

export function rendered(refusal: Refusal, rendering: Rendering): Refusal {
  if (typeof rendering.body !== "string") throw new TypeError("render must return { status, headers, body } with a string as body, or undefined");
  rejectUnknown(rendering, ["status", "headers", "body"]);
  const merged = new Headers({ ...refusal.headers, "Content-Type": "text/plain; charset=utf-8" });
  for (const [name, value] of Object.entries(rendering.headers ?? {})) merged.set(name, value);
  const headers: Record<string, string> = {};
  merged.forEach((value, name) => (headers[name] = value));
  return { status: rendering.status ?? refusal.status, headers, body: rendering.body };
}

function detailOf({ reason, denial }: Result, seconds: number | undefined): string {
  if (reason === "unavailable") return "The rate limiter cannot decide now.";
  const date = seconds && seconds > LONGEST_WAIT_SECONDS ? dateAfter(seconds) : undefined;
  if (reason === "blocked") {
    if (date) return `This client is blocked until ${date}.`;
    return seconds ? `This client is blocked for another ${waitText(seconds)}.` : "This client is blocked until further notice.";
  }
  if (denial?.missingKey) return `The request has no ${denial.missingKey}, which the rate limit requires.`;
  if (reason === "quota_exceeded") {
    const shortfall = denial?.capped ? "This request would exceed the cap that is set for your account" : "The remaining quota does not cover this request";
    if (date) return `${shortfall}. It resets on ${date}.`;
    return seconds ? `${shortfall}. It resets in ${waitText(seconds)}.` : `${shortfall}, and waiting will not help.`;
  }
  if (denial?.unchecked) return `The limit could not be checked. Try again in ${waitText(seconds ?? 1)}.`;
  if (seconds && denial?.source === "unconfirmed") {
    return `The remaining limit could not be confirmed. Try again in ${waitText(seconds)}.`;
  }
  if (seconds) return `Try again in ${waitText(seconds)}.`;
  return denial?.limit
    ? "This request asks for more than the limit ever allows; make it smaller."
    : "The limit for this client is 0, so no request can pass.";
}

/** A wait in the largest unit that it has two of. It rounds up, so that no retry is early. */
function waitText(seconds: number): string {
  for (const [name, unit] of [["days", 86_400], ["hours", 3600], ["minutes", 60]] as const) {
    if (seconds >= 2 * unit) return `${Math.ceil(seconds / unit)} ${name}`;
  }
  return `${seconds} s`;
}

/** The first whole minute after a wait. It overlooks 10 s, so that latency does not move a period's end to 00:01. */
function dateAfter(seconds: number): string {
  const text = new Date(Date.now() + (seconds - 10 + 59) * 1000).toISOString();
  return `${text.slice(0, 10)} at ${text.slice(11, 16)} UTC`;
}

function refusal(kind: keyof typeof KINDS, headers: Record<string, string>, fields: Partial<Problem>): Refusal {
  const status = fields.status ?? KINDS[kind].status;
  return {
    status,
    headers: { ...headers, "Content-Type": "application/problem+json", "Cache-Control": "no-store" },
    body: JSON.stringify({ type: `/errors/${kind.replace("_", "-")}`, ...KINDS[kind], code: kind.toUpperCase(), ...fields, status }),
  };
}
