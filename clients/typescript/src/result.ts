import type { Charge } from "./charge.js";
import type { UnavailableError } from "./errors.js";
import type * as wire from "./wire.js";

export type Reason = "allowed" | "rate_limited" | "quota_exceeded" | "missing_key" | "blocked" | "unavailable";

/** The result for one policy. */
export interface Decision {
  policy: string;
  allowed: boolean;
  limit: number;
  remaining: number;
  retryAfterMs?: number;
  resetMs?: number;
  source: string;
  shadow: boolean;
  unlimited: boolean;
  unit?: string;
  period?: string;
  missingKey?: string;
  /** The quota that took the cost because it did not fit this one. */
  overflow?: string;
  /** `limit` is the customer's own cap, and not that of their plan. */
  capped?: boolean;
  /** The limit could not be checked, so `onStoreFailure: closed` denied. It may not be used up. */
  unchecked?: boolean;
  /** It, `url` and `status` are those of the policy's `denial`, if its limit is used up. */
  message?: string;
  url?: string;
  status?: number;
}

/** The answer to a check. It can pass through JSON, to be settled by another process. */
export interface Result {
  allowed: boolean;
  reason: Reason;
  /** What is left of the most restrictive enforced limit, if there is one. */
  remaining?: number;
  /** Undefined if the request is allowed, or if waiting cannot help. */
  retryAfterMs?: number;
  /** The wait in line, which `acquire` and `hold` have already slept. */
  waitMs: number;
  /** One for each matching policy, the most restrictive first. */
  decisions: Decision[];
  /** The decision that denied the request. */
  denial?: Decision;
  /** The attribute that an operator has blocked, such as `customer`. There are then no decisions. */
  blocked?: string;
  /** RateLimit and Retry-After headers for your response. */
  headers: Record<string, string>;
  warnings: string[];
  /** Why no node decided. `allowed` then follows the client's `failClosed`. */
  error?: UnavailableError;
  /** @internal */
  charge: Charge;
}

/** The effect of `settle` or `refund` on one policy. */
export interface Correction {
  policy: string;
  unit?: string;
  refunded: number;
  charged: number;
  repeated: boolean;
}

export function answered(charge: Charge, response: wire.CheckResponse): Result {
  const decisions = (response.decisions ?? []).map(readDecision);
  const denial = decisions.find((d) => !d.allowed && !d.shadow);
  return {
    allowed: response.allowed,
    reason: response.allowed ? "allowed" : reasonOf(response, denial),
    remaining: decisions.find((d) => !d.shadow && !d.unlimited)?.remaining,
    retryAfterMs: optionalNumber(response.retryAfterMs),
    waitMs: Number(response.waitMs ?? 0),
    decisions,
    denial,
    blocked: response.blocked?.attribute,
    headers: Object.fromEntries((response.headers ?? []).map((h) => [h.name, h.value])),
    warnings: response.warnings ?? [],
    charge: { ...charge, response },
  };
}

export function unanswered(charge: Charge, error: UnavailableError, allowed: boolean): Result {
  const retryAfterMs = allowed ? undefined : 1000;
  return { allowed, reason: "unavailable", retryAfterMs, waitMs: 0, decisions: [], headers: {}, warnings: [], error, charge };
}

export function readCorrections({ corrections = [] }: wire.CorrectionResponse): Correction[] {
  return corrections.map((c) => ({
    policy: c.policy,
    unit: c.unit,
    refunded: Number(c.refunded ?? 0),
    charged: Number(c.charged ?? 0),
    repeated: c.repeated ?? false,
  }));
}

function reasonOf(response: wire.CheckResponse, denial: Decision | undefined): Reason {
  if (response.blocked) return "blocked";
  if (denial?.missingKey) return "missing_key";
  // An outage or a timeout says nothing about usage.
  return denial?.period && !["failure-mode", "deadline"].includes(denial.source) ? "quota_exceeded" : "rate_limited";
}

function readDecision(d: wire.Decision): Decision {
  return {
    policy: d.policy,
    allowed: d.allowed,
    limit: Number(d.limit ?? 0),
    remaining: Number(d.remaining ?? 0),
    retryAfterMs: optionalNumber(d.retryAfterMs),
    resetMs: optionalNumber(d.resetMs),
    source: d.source ?? "",
    shadow: d.shadow ?? false,
    unlimited: d.unlimited ?? false,
    unit: d.unit,
    period: d.period,
    missingKey: d.missingKey,
    overflow: d.overflow,
    capped: d.capped,
    unchecked: d.unchecked,
    message: d.message,
    url: d.url,
    status: d.status,
  };
}

export function optionalNumber(text: string | undefined): number | undefined {
  return text === undefined ? undefined : Number(text);
}
