import { hashApiKey } from "./attributes.js";
import type { Fetch } from "./channel-fetch.js";
import { isWrongScheme, RefusedError } from "./channel.js";
import { wallClock } from "./clock.js";
import { asText, validateInteger, type Attributes } from "./charge.js";
import { mapValues, readAddedKey, readBalance, readCustomer, readDeletion, readOverrides, readUsage, readWithdrawal } from "./customer.js";
import type { AddedKey, Balance, Customer, Deletion, Grant, Override, Usage, Withdrawal } from "./customer.js";
import type { AddedKeyResponse, BalanceResponse, CustomerResponse, UsageResponse, WithdrawalResponse } from "./customer.js";
import { AlreadyExistsError, ConflictError, InvalidRequestError, NotFoundError, UnavailableError, type WeirError } from "./errors.js";
import { Nodes } from "./nodes.js";
import { rejectUnknown } from "./options.js";
import { rootCause } from "./transport.js";

export interface ManagerOptions {
  /** A bearer token with the role `manager`. */
  token?: string | undefined;
  /** The time to wait for a coordinator's answer. The default is 20,000. */
  timeoutMs?: number;
  /** Replaces the global fetch, for example to trust a private CA. */
  fetch?: Fetch;
}

export interface ChangeOptions {
  /** The reason, for the audit log. */
  message?: string;
}

/** A field that is left out keeps its value, and an empty one clears it. */
export interface CustomerFields extends ChangeOptions {
  plan?: string;
  name?: string;
  attributes?: Attributes;
  billingDay?: number;
  /** The date on which yearly quotas start, as "03-15" or "2027-03-15". */
  billingYearStart?: string;
  timeZone?: string;
  region?: string;
  schedule?: Change;
  /** The customer's own caps by meter. Null removes one. */
  caps?: Record<string, number | null>;
}

/** The plan or attributes that a customer gets later. Give either `at` or `afterMs`. */
export interface Change {
  plan?: string;
  attributes?: Attributes;
  at?: Date | "period-end";
  afterMs?: number;
  /** Selects the billing period, if the customer's periods end at different times. */
  meter?: string;
}

export interface OverrideOptions extends ChangeOptions {
  /** A policy that counts by `customer`. */
  policy: string;
  /** The other attributes that it counts by. */
  attributes?: Attributes;
}

const APP = "weir.app.v1.AppService";
const SET_OVERRIDE = "weir.v1.PolicyService/SetOverride";
const FIELDS = ["plan", "name", "attributes", "billingDay", "billingYearStart", "timeZone", "region", "schedule", "caps", "message"] as const;
const ERRORS: Partial<Record<string, typeof WeirError>> = {
  not_found: NotFoundError,
  already_exists: AlreadyExistsError,
  aborted: ConflictError,
  failed_precondition: ConflictError,
};
/** The codes with which Node.js reports that no connection was made. */
const UNSENT = ["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN", "EHOSTUNREACH", "ENETUNREACH", "UND_ERR_CONNECT_TIMEOUT"];
const MAX_TIMEOUT_MS = 86_400_000;

/** Manages customers and reads their balances. Create one and share it. */
export class Manager {
  readonly #timeoutMs: number;
  readonly #nodes: Nodes;

  /** @param urls The coordinators, as a list or separated by commas. */
  constructor(urls: string | readonly string[], options: ManagerOptions = {}) {
    rejectUnknown(options, ["token", "timeoutMs", "fetch"]);
    this.#timeoutMs = options.timeoutMs ?? 20_000;
    if (!Number.isInteger(this.#timeoutMs) || this.#timeoutMs < 1 || this.#timeoutMs > MAX_TIMEOUT_MS) {
      throw new TypeError(`timeoutMs is ${this.#timeoutMs}; use a positive whole number, for example 20000`);
    }
    this.#nodes = new Nodes(urls, options.token, options.fetch);
  }

  /** Adds a customer, with a generated key or your own if asked. Throws AlreadyExistsError if the id is taken. */
  async createCustomer(id: string, options: CustomerFields & { generateKey?: boolean; apiKey?: string } = {}): Promise<Customer> {
    rejectUnknown(options, [...FIELDS, "generateKey", "apiKey"]);
    const { generateKey, apiKey, message } = options;
    const request = { customer: edit(id, options), generateKey, apiKey: key("apiKey", apiKey), message };
    return readCustomer(await this.#call<CustomerResponse>(`${APP}/CreateCustomer`, request));
  }

  /** Changes the given fields of a customer. Setting an attribute, or naming it in `cancel`, ends its pending change. */
  async updateCustomer(id: string, options: CustomerFields & { cancel?: readonly string[] }): Promise<Customer> {
    rejectUnknown(options, [...FIELDS, "cancel"]);
    const request = { customer: { ...edit(id, options), cancel: options.cancel }, message: options.message };
    return readCustomer(await this.#call<CustomerResponse>(`${APP}/UpdateCustomer`, request));
  }

  /** Returns a customer, with their API key hashes. */
  async getCustomer(id: string): Promise<Customer> {
    return readCustomer(await this.#call<CustomerResponse>("weir.v1.CustomerService/GetCustomer", { id }));
  }

  /**
   * Removes a customer and their keys, and keeps their usage for invoices. Throws NotFoundError if there is none.
   * Their overrides stay unless the token has the role `editor`. `purge` also removes the usage of final periods, and needs the role `admin`.
   */
  async deleteCustomer(id: string, options: ChangeOptions & { purge?: boolean } = {}): Promise<Deletion> {
    rejectUnknown(options, ["purge", "message"]);
    return readDeletion(await this.#call<Partial<Deletion>>("weir.v1.CustomerService/DeleteCustomer", { id, ...options }));
  }

  /** Adds a generated key or your own. The other keys stay; with `keepEnd`, the new one ends with them. */
  async addKey(id: string, options: ChangeOptions & { apiKey?: string; keepEnd?: boolean } = {}): Promise<AddedKey> {
    rejectUnknown(options, ["apiKey", "keepEnd", "message"]);
    const { apiKey, keepEnd, message } = options;
    const source = apiKey === undefined ? { generateKey: true } : { apiKey: key("apiKey", apiKey) };
    return readAddedKey(await this.#call<AddedKeyResponse>("weir.v1.CustomerService/AddCustomerKey", { id, ...source, keepEnd, message }));
  }

  /** Adds a generated key or your own, and ends `oldKey`, or else all other keys, after `afterMs`. `keepEnd` passes their end on. */
  async rotateKey(id: string, options: ChangeOptions & { oldKey?: string; afterMs?: number; apiKey?: string; keepEnd?: boolean } = {}): Promise<Customer> {
    rejectUnknown(options, ["oldKey", "afterMs", "apiKey", "keepEnd", "message"]);
    const { oldKey, afterMs = 0, apiKey, keepEnd, message } = options;
    validateInteger("afterMs", afterMs, Number.MAX_SAFE_INTEGER);
    const request = { id, oldKey: key("oldKey", oldKey), afterMs, apiKey: key("apiKey", apiKey), keepEnd, message };
    return readCustomer(await this.#call<CustomerResponse>(`${APP}/RotateCustomerKey`, request));
  }

  /** Ends a key, given raw or as its API key hash, after `afterMs`. */
  async revokeKey(id: string, apiKey: string, options: ChangeOptions & { afterMs?: number } = {}): Promise<void> {
    rejectUnknown(options, ["afterMs", "message"]);
    validateInteger("afterMs", options.afterMs ?? 0, Number.MAX_SAFE_INTEGER);
    await this.#change("weir.v1.CustomerService/RemoveCustomerKey", { id, apiKey, ...options });
  }

  /** Denies all checks of a customer, for `durationMs` or until `unblock`. A longer block stays, unless `shorten` is set. */
  async block(id: string, options: ChangeOptions & { durationMs?: number; shorten?: boolean } = {}): Promise<void> {
    rejectUnknown(options, ["durationMs", "shorten", "message"]);
    const { durationMs, shorten, message } = options;
    validateInteger("durationMs", durationMs ?? 0, Number.MAX_SAFE_INTEGER);
    const duration = durationMs === undefined ? undefined : `${(durationMs / 1000).toFixed(3)}s`;
    await this.#change("weir.v1.BlockService/SetBlock", { attribute: "customer", value: id, duration, shorten, message });
  }

  /** Ends the block on a customer. Throws NotFoundError if there is none. */
  async unblock(id: string, options: ChangeOptions = {}): Promise<void> {
    rejectUnknown(options, ["message"]);
    await this.#change("weir.v1.BlockService/RemoveBlock", { attribute: "customer", value: id, ...options });
  }

  /** Tops up a quota that counts by `customer`, for its current period. Repeating a `grantId` adds nothing. */
  async grant(id: string, amount: number, options: ChangeOptions & { policy: string; grantId: string }): Promise<Grant> {
    rejectUnknown(options, ["policy", "grantId", "message"]);
    const request = { id: options.grantId, policy: options.policy, attributes: { customer: id }, amount, message: options.message };
    const { duplicate = false, withdrawn = false, pendingRegions = [] } = await this.#call<Partial<Grant>>("weir.v1.UsageService/Grant", request);
    return { duplicate, withdrawn, pendingRegions };
  }

  /** Takes a top-up back, until its period is final. Repeating the call removes nothing more. */
  async withdrawGrant(grantId: string, options: ChangeOptions = {}): Promise<Withdrawal> {
    rejectUnknown(options, ["message"]);
    return readWithdrawal(await this.#call<WithdrawalResponse>("weir.v1.GrantService/WithdrawGrant", { id: grantId, ...options }));
  }

  /**
   * Returns the plan and limits of a customer, or of the owner of a raw key. It charges nothing.
   * `keyHash` takes a key's `digest`. `apiKey` never does, because a hash is no secret and must not pass for the key.
   */
  async balance(customer: string | { apiKey: string } | { keyHash: string }, options: { attributes?: Attributes; region?: string } = {}): Promise<Balance> {
    rejectUnknown(options, ["attributes", "region"]);
    const attributes = asText(options.attributes ?? {});
    if (typeof customer !== "string" && "keyHash" in customer) {
      rejectUnknown(customer, ["keyHash"]);
      if (!customer.keyHash.startsWith("sha256:")) throw new InvalidRequestError("keyHash must be a key's digest; give a raw key as apiKey");
      attributes.apiKey = customer.keyHash;
    } else if (typeof customer !== "string") {
      rejectUnknown(customer, ["apiKey"]);
      attributes.apiKey = await hashApiKey(customer.apiKey);
    }
    const request = { id: typeof customer === "string" ? customer : undefined, attributes, region: options.region };
    return readBalance(await this.#call<BalanceResponse>(`${APP}/GetBalance`, request));
  }

  /**
   * Returns up to 100 periods of a meter that counts by `customer` and by any `attributes`, newest first.
   * `breakdown` splits each period, or with `daily` each day, by the quota's breakdown.
   */
  async usage(
    id: string,
    options: { meter: string; period?: string; attributes?: Attributes; pageToken?: string; daily?: boolean; breakdown?: boolean },
  ): Promise<Usage> {
    rejectUnknown(options, ["meter", "period", "attributes", "pageToken", "daily", "breakdown"]);
    const request = { ...options, attributes: { ...asText(options.attributes ?? {}), customer: id } };
    return readUsage(await this.#call<UsageResponse>("weir.v1.UsageService/GetUsage", request), options);
  }

  /** Returns the overrides of a customer and their API keys, temporary before standing. */
  async overrides(id: string): Promise<Override[]> {
    return readOverrides(await this.#call<CustomerResponse>("weir.v1.CustomerService/GetCustomer", { id, withOverrides: true }));
  }

  /**
   * Gives a customer their own numbers in a policy. The token needs the role `editor`.
   * `expires` makes the override temporary. `meter` selects the period for "period-end", if the customer's differ.
   * `fill` refills a rate limit.
   */
  async setOverride(
    id: string,
    numbers: Override["numbers"],
    options: OverrideOptions & { expires?: Date | "period-end"; meter?: string; fill?: boolean },
  ): Promise<void> {
    rejectUnknown(options, ["policy", "attributes", "expires", "meter", "fill", "message"]);
    const { policy, attributes, meter, fill, message } = options;

    validateNumbers(numbers);
    const { expires, periodEnd } = endOf(options.expires);

    await this.#change(SET_OVERRIDE, { override: { policy, numbers, expires, message }, attributes: subject(id, attributes), periodEnd, meter, fill });
  }

  /** Removes a customer's overrides of a policy, or throws NotFoundError. Needs the role `editor`. */
  async removeOverride(id: string, options: OverrideOptions & { only?: "standing" | "temporary" }): Promise<void> {
    rejectUnknown(options, ["policy", "attributes", "only", "message"]);
    const { policy, attributes, only, message } = options;
    if (only !== undefined && !["standing", "temporary"].includes(only)) {
      throw new InvalidRequestError(`only is "${only}"; use "standing" or "temporary", or omit it to remove both`);
    }

    await this.#change(SET_OVERRIDE, { override: { policy, message }, attributes: subject(id, attributes), remove: only });
  }

  async #change(procedure: string, message: object): Promise<void> {
    const { warnings = [] } = await this.#call<{ warnings?: string[] }>(procedure, message);
    for (const warning of warnings) console.warn(`weir: ${warning}`);
  }

  /** Passes on to the next coordinator only if the request was not sent, since a change may not be repeatable. */
  async #call<T>(procedure: string, message: object): Promise<T> {
    const body = JSON.stringify(message);
    const failures: string[] = [];
    for (const node of this.#nodes.order()) {
      try {
        const response = await node.link.post({ procedure, body, timeoutMs: this.#timeoutMs }, wallClock);
        node.failures = 0;
        return response as T;
      } catch (error) {
        if (error instanceof InvalidRequestError) throw error;
        if (error instanceof RefusedError) {
          const Kind = ERRORS[error.code];
          throw Kind ? new Kind(error.detail) : new UnavailableError(`${node.url}: ${error.message}`);
        }
        node.failed();
        failures.push(`${node.url}: ${rootCause(error)}`);
        if (!unsent(error)) throw new UnavailableError(`${failures.join("; ")}; the call may have taken effect`);
      }
    }
    const causes = failures.join("; ") || "all of them keep failing, so the circuit breaker is open";
    throw new UnavailableError(`no coordinator can be reached: ${causes}`);
  }
}

function edit(id: string, { plan, name, billingDay, billingYearStart, timeZone, region, attributes, schedule, caps }: CustomerFields): object {
  const terms = { schedule: schedule && scheduleOf(schedule), ...(caps && capsOf(caps)) };
  return { id, name, attributes: withPlan(plan, attributes), billingDay, billingYearStart, timeZone, region, ...terms };
}

function withPlan(plan: string | undefined, given: Attributes = {}): Record<string, string> {
  const attributes = asText(given);
  if (plan !== undefined) {
    if ("plan" in attributes && attributes.plan !== plan) throw new InvalidRequestError("plan differs from attributes.plan; give one of them");
    attributes.plan = plan;
  }
  return attributes;
}

function scheduleOf(change: Change): object | undefined {
  rejectUnknown(change, ["plan", "attributes", "at", "afterMs", "meter"]);
  const { at, afterMs, meter } = change;
  const values = withPlan(change.plan, change.attributes);
  if (Object.keys(values).length === 0 || (at === undefined) === (afterMs === undefined)) {
    throw new InvalidRequestError("schedule needs a plan or attributes, and either at or afterMs");
  }
  validateInteger("afterMs", afterMs ?? 0, Number.MAX_SAFE_INTEGER);
  const when = at === "period-end" ? { periodEnd: true } : { at, afterMs };
  if (when.at !== undefined && !isDate(when.at)) throw new InvalidRequestError(`at is ${String(at)}; use a valid Date, or "period-end"`);
  return mapValues(values, (value) => ({ value, meter, ...when }));
}

function endOf(expires: Date | "period-end" | undefined): { expires?: Date; periodEnd?: true } {
  if (expires === "period-end") return { periodEnd: true };
  if (expires !== undefined && !isDate(expires)) throw new InvalidRequestError(`expires is ${String(expires)}; use a valid Date, or "period-end"`);
  return { expires };
}

function capsOf(given: Record<string, number | null>): object {
  const entries = Object.entries(given);
  for (const [meter, cap] of entries) if (cap !== null) validateInteger(`caps.${meter}`, cap, Number.MAX_SAFE_INTEGER);
  const removeCaps = entries.filter(([, cap]) => cap === null).map(([meter]) => meter);
  return { caps: Object.fromEntries(entries.filter(([, cap]) => cap !== null)), removeCaps };
}

function isDate(value: unknown): boolean {
  return value instanceof Date && !Number.isNaN(value.getTime());
}

function subject(id: string, attributes: Attributes = {}): Record<string, string> {
  const all = { customer: id, ...asText(attributes) };
  if (all.customer !== id) throw new InvalidRequestError("attributes.customer differs from the id; omit it");
  return all;
}

/** Refuses what JSON would drop. The API reads an override without numbers as a removal. */
function validateNumbers(numbers: unknown): void {
  const fields = typeof numbers === "object" ? Object.entries<unknown>({ ...numbers }) : [];
  if (fields.length === 0) throw new InvalidRequestError("numbers has no fields; give the policy's, for example { limit: 5000 }");

  for (const [name, value] of fields) {
    const valid = typeof value === "string" || typeof value === "boolean" || Number.isFinite(value);
    if (!valid) throw new InvalidRequestError(`numbers.${name} is ${String(value)}; use a finite number, a string or true`);
  }
}

/** Refuses an empty key, which the API would read as absent, and so end every key or add none. */
function key(name: string, value: string | undefined): string | undefined {
  if (value === "") throw new InvalidRequestError(`${name} is empty; give a key, or omit it`);
  return value;
}

function unsent(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.every(unsent);
  if (!(error instanceof Error)) return false;
  return ("code" in error && UNSENT.includes(String(error.code))) || isWrongScheme(error) || unsent(error.cause);
}
