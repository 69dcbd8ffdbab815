// The application/problem+json responses of the middleware.

import { TooManyKeysError } from "./attributes.js";
import type { InvalidRequestError } from "./errors.js";
import type { Result } from "./result.js";

export interface Refusal {
  status: number;
  headers: Record<string, string>;
  body: string;
}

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

/** Returns undefined for a request that may proceed. */
export function refusalOf(result: Result): Refusal | undefined {
  const { allowed, reason, denial, headers, retryAfterMs } = result;
  if (allowed || reason === "allowed") return undefined;
  const seconds = retryAfterMs && Math.ceil(retryAfterMs / 1000);
  return refusal(reason, seconds ? { ...headers, "Retry-After": String(seconds) } : headers, {
    detail: detailOf(result, seconds),
    policy: denial?.policy,
    retryAfterSeconds: seconds,
    period: reason === "quota_exceeded" ? denial?.period : undefined,
    attribute: denial?.missingKey,
  });
}

function detailOf({ reason, denial }: Result, seconds: number | undefined): string {
  if (reason === "unavailable") return "The rate limiter cannot decide now.";
  if (reason === "blocked") {
    return seconds ? `This client is blocked for another ${seconds} s.` : "This client is blocked until further notice.";
  }
  if (denial?.missingKey) return `The request has no ${denial.missingKey}, which the rate limit requires.`;
  if (reason === "quota_exceeded") {
    return seconds
      ? `The remaining quota does not cover this request. It resets in ${seconds} s.`
      : "The remaining quota does not cover this request, and waiting will not help.";
  }
  if (seconds) return `Try again in ${seconds} s.`;
  return denial?.limit
    ? "This request asks for more than the limit ever allows; make it smaller."
    : "The limit for this client is 0, so no request can pass.";
}

function refusal(kind: keyof typeof KINDS, headers: Record<string, string>, fields: object): Refusal {
  return {
    status: KINDS[kind].status,
    headers: { ...headers, "Content-Type": "application/problem+json", "Cache-Control": "no-store" },
    body: JSON.stringify({ type: `/errors/${kind.replace("_", "-")}`, ...KINDS[kind], code: kind.toUpperCase(), ...fields }),
  };
}
