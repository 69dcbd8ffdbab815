// The checks that a request has passed, and the warning about two that charge it twice.

import type { Weir } from "./client.js";
import type { Decision, Result } from "./result.js";
import { STAGE_ATTRIBUTE } from "./stages.js";

/** One mount's check of a request. */
interface Visit {
  mount: Mount;
  weir: Weir;
  attributes: Record<string, string>;
  result: Result;
}

const visits = new WeakMap<object, Visit[]>();

/** Returns the result of the middleware's check of a request, for `settle` and `refund`. */
export function resultOf(request: object): Result {
  const result = visits.get(request)?.at(-1)?.result;
  if (!result) throw new TypeError("the request was not checked; pass the object that rateLimit or withRateLimit received");
  return result;
}

/** Returns the headers of the request's check with stage "address", if it has had one. */
export function addressHeadersOf(request: object): Record<string, string> | undefined {
  return visits.get(request)?.find(({ attributes }) => attributes[STAGE_ATTRIBUTE] === "address")?.result.headers;
}

/** One instance of the middleware. It logs each of its warnings once. */
export class Mount {
  readonly #warned = new Set<string>();

  /** Notes a check, and compares it with the earlier ones of the same request object. */
  record(request: object, check: Omit<Visit, "mount">): void {
    const visit = { ...check, mount: this };
    const earlier = visits.get(request) ?? [];
    visits.set(request, [...earlier, visit]);

    for (const other of earlier) {
      const shared = charged(visit.result).filter(({ policy }) => charged(other.result).some((d) => d.policy === policy));
      if (shared.length > 0 || repeats(visit, other)) this.#warnTwice(shared);
    }
  }

  /** Compares a request's only check with the headers of one that was made on a copy of it. */
  compare(request: object, other: Headers): void {
    const listed = other.get("RateLimit-Policy");
    if (!listed || visits.get(request)?.length !== 1) return;

    // The header lists a policy with a unit even if the check cost it nothing.
    const shared = charged(resultOf(request)).filter(({ policy, unit }) => !unit && listed.includes(`"${policy}";q=`));
    if (shared.length > 0) this.#warnTwice(shared);
  }

  warn(problem: string, remedy: string): void {
    if (this.#warned.has(problem)) return;

    this.#warned.add(problem);
    console.warn(`weir: ${problem}; ${remedy}`);
  }

  #warnTwice(shared: Decision[]): void {
    const remedies = ["mount it once", 'give the first mount stage "address" and the second stage "plan"'];
    if (shared.length > 0) remedies.push(`let only one of them match ${shared.map(({ policy }) => `"${policy}"`).join(" and ")}`);

    this.warn("the rate limit middleware is mounted twice on one request, which is charged twice", remedies.join(", or "));
  }
}

/** Returns the decisions of the policies for which a check has a cost. */
function charged({ decisions, charge }: Result): Decision[] {
  return decisions.filter(({ unit }) => (unit ? charge.costs?.[unit] : charge.cost));
}

/** Whether two checks overlap, whichever policies are loaded. */
function repeats(later: Visit, earlier: Visit): boolean {
  if (later.mount === earlier.mount) return true;
  if (later.weir !== earlier.weir) return false;
  if (later.attributes[STAGE_ATTRIBUTE] === "address") return earlier.attributes[STAGE_ATTRIBUTE] !== "plan";

  const names = Object.keys({ ...later.attributes, ...earlier.attributes });
  return names.every((name) => later.attributes[name] === earlier.attributes[name]);
}
