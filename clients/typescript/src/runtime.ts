// What the JavaScript runtime offers beyond the web's standards. Nothing is imported, so that bundlers have nothing to resolve.

const { process, navigator } = globalThis as { process?: Partial<NodeJS.Process>; navigator?: { userAgent?: string } };

/**
 * Whether requests may share timers, queues and connections. Edge runtimes end those with the request that made them.
 * Workers can pose as Node.js, and can hide their navigator.
 */
export const sharesIo = Boolean(process?.versions?.node) && navigator?.userAgent !== "Cloudflare-Workers" && !("WebSocketPair" in globalThis);

/** The default runtime of middleware.js in Next.js. */
export const isNextEdge = "EdgeRuntime" in globalThis;

const imitatesNode = "Bun" in globalThis || "Deno" in globalThis;

/** Loads a module of Node.js 20.16 or later. It is undefined elsewhere. */
export const builtin: Builtin | undefined = sharesIo && !imitatesNode ? process?.getBuiltinModule : undefined;

export function onExit(listener: () => void): void {
  process?.once?.("exit", listener);
}

/** Calls a listener whenever the process is about to end for lack of work. */
export function onIdle(listener: () => void): void {
  process?.on?.("beforeExit", listener);
}

/** Lets the process end while a timer is set. Outside Node.js, a timer is a number. */
export function unref(timer: number | { unref?(): unknown }): void {
  if (typeof timer === "object") timer.unref?.();
}

export type Builtin = NodeJS.Process["getBuiltinModule"];
