// Whether an application's tests have replaced the network or the timers.

import type { Builtin } from "./runtime.js";

const DISPATCHERS = [1, 2].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));

/** For each watched origin, the global fetch under which a request last went to the network. */
const passedOnBy = new Map<string, typeof fetch | undefined>();

/**
 * Returns a test of whether the global fetch may answer for a server without asking it. Tracers and
 * frameworks replace fetch too, so a replacement counts as a mock only until it passes a call on.
 */
export function watchForMocks(builtin: Builtin, url: string): () => boolean {
  const { origin } = new URL(url);
  if (passedOnBy.size === 0) builtin("node:diagnostics_channel").subscribe("undici:request:create", noteRequest);
  if (!passedOnBy.has(origin)) passedOnBy.set(origin, undefined);

  return () => {
    const usesNetwork = passedOnBy.get(origin) === globalThis.fetch || String(globalThis.fetch).includes("internal/deps/undici");
    return !usesNetwork || DISPATCHERS.some((key) => "disableNetConnect" in Object(Reflect.get(globalThis, key)));
  };
}

function noteRequest(message: unknown): void {
  const origin = String((message as { request?: { origin?: string } }).request?.origin);
  if (passedOnBy.has(origin)) passedOnBy.set(origin, globalThis.fetch);
}

/** Is setImmediate, except that fake timers cannot hold it up. */
export function afterThisTurn(work: () => void): void {
  const handle = setImmediate(work);
  if ((Object(handle) as object).constructor.name === "Immediate") return;

  clearImmediate(handle);
  void Promise.resolve().then(work);
}
