// A limit by address before authentication, and the other policies after it.

/** "address" applies only the limits by address, and "plan" all other policies. */
export type Stage = "address" | "plan";

export const STAGE_ATTRIBUTE = "weir.stage";

const PLAN_OPTIONS = ["keyHeader", "attributes", "cost", "costs", "refund"] as const;
const LIST_HEADERS = ["RateLimit", "RateLimit-Policy"];
const REMAINING = "RateLimit-Remaining";

/** The older headers, which describe a single policy. */
export const LEGACY_HEADERS = ["RateLimit-Limit", REMAINING, "RateLimit-Reset"];

export function validateStage(options: Partial<Record<"stage" | (typeof PLAN_OPTIONS)[number], unknown>>): void {
  const { stage } = options;
  if (stage === undefined || stage === "plan") return;
  if (stage !== "address") throw new TypeError(`stage is ${JSON.stringify(stage)}; use "address" or "plan", or leave it out`);

  const ignored = PLAN_OPTIONS.find((name) => options[name] !== undefined);
  if (ignored) throw new TypeError(`${ignored} has no effect with stage "address"; move it to the mount after authentication`);
}

/** Returns the RateLimit headers for both checks. `plan` reads a header of the later one. */
export function combineHeaders(
  plan: (name: string) => string | null | undefined,
  address: Record<string, string>,
  planDenied: boolean,
): Record<string, string> {
  const combined: Record<string, string> = {};
  for (const name of LIST_HEADERS) {
    const items = [plan(name), address[name]].filter(Boolean);
    if (items.length > 0) combined[name] = items.join(", ");
  }

  const planIsTighter = planDenied || Number(plan(REMAINING) ?? Infinity) <= Number(address[REMAINING] ?? Infinity);
  for (const name of LEGACY_HEADERS) {
    const value = planIsTighter ? plan(name) : address[name];
    if (value) combined[name] = value;
  }
  return combined;
}
