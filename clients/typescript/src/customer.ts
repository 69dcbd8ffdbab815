// What the calls of Manager return, and how they are read from the JSON API.

import { optionalNumber } from "./result.js";

/** The value that an attribute takes at a time. It is undefined for one that is removed. */
export interface PendingChange {
  value?: string;
  at: Date;
}

/** An entry of the directory. */
export interface Customer {
  id: string;
  name?: string;
  plan?: string;
  attributes: Record<string, string>;
  billingDay?: number;
  billingYearStart?: string;
  timeZone?: string;
  region?: string;
  /** Weir keeps only the API key hash, which is `digest`. */
  keys: { digest: string; ends?: Date }[];
  /** The key that this call generated. It cannot be shown again. */
  apiKey?: string;
  /** Settings that have no effect, such as a plan that no policy matches. */
  warnings: string[];
  /** By attribute; undefined without any. */
  pending?: Record<string, PendingChange>;
  /** By meter; undefined without any. */
  caps?: Record<string, number>;
}

/** A further API key of a customer. */
export interface AddedKey {
  digest: string;
  ends?: Date;
  /** The key that this call generated. It cannot be shown again. */
  apiKey?: string;
  /** Name an end that only this key lacks. */
  warnings: string[];
}

/** The numbers of API keys, overrides and usage rows that were removed with a customer. */
export interface Deletion {
  keys: number;
  overrides: number;
  purged: number;
  /** Describes what Weir still holds about the customer. */
  remains: string[];
}

/** The state of one limit. `limit` and `remaining` are undefined for an unlimited quota. */
export interface LimitBalance {
  policy: string;
  /** That of a quota. It stays the same when the plan changes. */
  meter?: string;
  algorithm: string;
  unit?: string;
  limit?: number;
  used: number;
  /** The sum of the period's top-ups. */
  granted: number;
  /** The part of `used` that a reset stopped counting. */
  waived: number;
  remaining?: number;
  period?: string;
  /** Undefined for rate limits and lifetime credits. */
  renews?: Date;
  /** The units per `windowMs` of a rate limit. */
  rate?: number;
  windowMs?: number;
  soft: boolean;
  /** A region did not answer, so `used` may be too low. */
  incomplete: boolean;
  /** The customer's own on this meter. `limit` stays that of the plan. */
  cap?: number;
  /** The cap decides, so `remaining` is what is left of it. */
  capped?: boolean;
}

/** What a customer may see of their own limits. */
export interface Balance {
  id: string;
  plan?: string;
  limits: LimitBalance[];
  blocked: boolean;
  blockedUntil?: Date;
  nextPlan?: PendingChange;
}

/** A stored top-up. */
export interface Grant {
  /** An earlier call with this id added the units. */
  duplicate: boolean;
  /** The grant with this id has been taken back since. */
  withdrawn: boolean;
  pendingRegions: string[];
}

/** A top-up that was taken back. */
export interface Withdrawal {
  amount: number;
  /** An earlier call withdrew it. */
  duplicate: boolean;
  pendingRegions: string[];
}

/** A customer's own numbers in one policy. */
export interface Override {
  policy: string;
  /** The values that the policy counts by. Secret ones are digests. */
  key: string[];
  numbers: Record<string, string | number | boolean>;
  /** Undefined for a standing override, which applies while no temporary one does. */
  expires?: Date;
  author?: string;
  message?: string;
}

/** One day of a period. */
export interface DailyUsage {
  /** In the period's time zone, such as 2026-12-24. Undefined if the day is not recorded. */
  day?: string;
  /** A refund for an earlier day can make it negative. */
  used: number;
}

/** A part of a period's usage. */
export interface BreakdownRow {
  /** "values" for one of the 100 largest combinations, "other" for the rest of them, or "remainder". */
  kind: string;
  /** By attribute. Secret ones are digests. */
  values: Record<string, string>;
  /** It can be negative. */
  used: number;
  /** With `daily`, in the period's time zone. The remainder has none. */
  day?: string;
}

/** One period of a meter. `limit` and `included` are undefined if unlimited, and the times for lifetime credits. */
export interface PeriodUsage {
  period: string;
  start?: Date;
  end?: Date;
  policy: string;
  used: number;
  limit?: number;
  granted: number;
  waived: number;
  included?: number;
  overage: number;
  /** The period no longer accepts corrections. */
  final: boolean;
  /** With `daily`, the days that have usage, oldest first. */
  days?: DailyUsage[];
  /** With `breakdown`, rows that add up to `used`: by day, and then largest first. */
  breakdown?: BreakdownRow[];
}

/** A page of periods, as the nodes last reported them. */
export interface Usage {
  periods: PeriodUsage[];
  nextPageToken?: string;
}

interface PeriodMessage extends Partial<Record<Exclude<keyof PeriodUsage, "final" | "days" | "breakdown">, string>> {
  period: string;
  final?: boolean;
  days?: { day?: string; used?: string }[];
  breakdown?: { kind: string; values?: Record<string, string>; used?: string; day?: string }[];
}

export interface UsageResponse {
  entries?: PeriodMessage[];
  nextPageToken?: string;
}

interface PendingMessage {
  value?: string;
  at: string;
}

interface OverrideMessage extends Omit<Override, "expires"> {
  expires?: string;
  standing?: OverrideMessage;
}

export interface CustomerResponse {
  customer: Pick<Customer, "id" | "name" | "billingDay" | "billingYearStart" | "timeZone" | "region"> & {
    attributes?: Record<string, string>;
    keys?: { digest: string; ends?: string }[];
    pending?: Record<string, PendingMessage>;
    caps?: Record<string, string>;
  };
  apiKey?: string;
  warnings?: string[];
  overrides?: OverrideMessage[];
}

export interface AddedKeyResponse {
  key: { digest: string; ends?: string };
  apiKey?: string;
  warnings?: string[];
}

export interface WithdrawalResponse extends Partial<Omit<Withdrawal, "amount">> {
  amount?: string;
}

type LimitMessage = Pick<LimitBalance, "policy" | "meter" | "algorithm" | "unit" | "period"> &
  Partial<Record<"limit" | "used" | "granted" | "waived" | "remaining" | "renews" | "rate" | "windowMs" | "cap", string>> &
  Partial<Record<"soft" | "incomplete" | "capped", boolean>>;

export interface BalanceResponse {
  id: string;
  plan?: string;
  limits?: LimitMessage[];
  blocked: boolean;
  blockedUntil?: string;
  nextPlan?: PendingMessage;
}

export function readCustomer({ customer, apiKey, warnings = [] }: CustomerResponse): Customer {
  const { id, name, billingDay, billingYearStart, timeZone, region, attributes = {} } = customer;
  const keys = (customer.keys ?? []).map(({ digest, ends }) => ({ digest, ends: date(ends) }));
  const [pending, caps] = [mapValues(customer.pending, readPending), mapValues(customer.caps, Number)];
  const calendar = { billingDay, timeZone, ...(billingYearStart !== undefined && { billingYearStart }) };
  return { id, name, plan: attributes.plan, attributes, ...calendar, region, keys, apiKey, warnings, pending, caps };
}

export function readAddedKey({ key, apiKey, warnings = [] }: AddedKeyResponse): AddedKey {
  return { digest: key.digest, ends: date(key.ends), apiKey, warnings };
}

export function readDeletion({ keys = 0, overrides = 0, purged = 0, remains = [] }: Partial<Deletion>): Deletion {
  return { keys, overrides, purged, remains };
}

export function readWithdrawal({ amount, duplicate = false, pendingRegions = [] }: WithdrawalResponse): Withdrawal {
  return { amount: Number(amount ?? 0), duplicate, pendingRegions };
}

export function readBalance({ id, plan, limits = [], blocked, blockedUntil, nextPlan }: BalanceResponse): Balance {
  return { id, plan, limits: limits.map(readLimit), blocked, blockedUntil: date(blockedUntil), nextPlan: nextPlan && readPending(nextPlan) };
}

export function readUsage({ entries = [], nextPageToken }: UsageResponse, { daily, breakdown }: { daily?: boolean; breakdown?: boolean }): Usage {
  const periods = entries.map((e) => ({
    period: e.period,
    start: date(e.start),
    end: date(e.end),
    policy: e.policy ?? "",
    used: Number(e.used ?? 0),
    limit: optionalNumber(e.limit),
    granted: Number(e.granted ?? 0),
    waived: Number(e.waived ?? 0),
    included: optionalNumber(e.included),
    overage: Number(e.overage ?? 0),
    final: e.final ?? false,
    ...(daily && { days: (e.days ?? []).map(({ day, used }) => ({ day, used: Number(used ?? 0) })) }),
    ...(breakdown && { breakdown: (e.breakdown ?? []).map(({ kind, values = {}, used, day }) => ({ kind, values, used: Number(used ?? 0), day })) }),
  }));
  return { periods, nextPageToken };
}

export function readOverrides({ overrides = [] }: CustomerResponse): Override[] {
  return overrides
    .flatMap((override) => (override.standing ? [override, override.standing] : [override]))
    .map(({ policy, key, numbers, expires, author, message }) => ({ policy, key, numbers, expires: date(expires), author, message }));
}

function readLimit(l: LimitMessage): LimitBalance {
  return {
    policy: l.policy,
    meter: l.meter,
    algorithm: l.algorithm,
    unit: l.unit,
    limit: optionalNumber(l.limit),
    used: Number(l.used ?? 0),
    granted: Number(l.granted ?? 0),
    waived: Number(l.waived ?? 0),
    remaining: optionalNumber(l.remaining),
    period: l.period,
    renews: date(l.renews),
    rate: optionalNumber(l.rate),
    windowMs: optionalNumber(l.windowMs),
    soft: l.soft ?? false,
    incomplete: l.incomplete ?? false,
    cap: optionalNumber(l.cap),
    capped: l.capped,
  };
}

function readPending({ value, at }: PendingMessage): PendingChange {
  return { value, at: new Date(at) };
}

export function mapValues<From, To>(record: Record<string, From> | undefined, convert: (value: From) => To): Record<string, To> | undefined {
  return record && Object.fromEntries(Object.entries(record).map(([name, value]) => [name, convert(value)]));
}

function date(text: string | undefined): Date | undefined {
  return text === undefined ? undefined : new Date(text);
}
