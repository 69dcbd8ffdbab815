// What the apps of ../../middleware_apps_test.go have in common.

import { open } from "node:fs";
import { Weir } from "@weirhq/client";

export const weir = new Weir(process.env.WEIR, { token: process.env.WEIR_TOKEN, timeoutMs: 3000 });

/** The recipe that bills no server errors. */
export const billing = { costs: () => ({ calls: 1 }), refund: (_, status) => (status >= 500 ? "units" : undefined) };

export const stream = () => ReadableStream.from([Buffer.from("a"), Buffer.from("b")]);

export const brokenStream = () => new ReadableStream({ start: (c) => void setTimeout(() => c.error(new Error("the upstream failed")), 10) });

/** Occupies the thread pool as password hashes would, but for good and without CPU: nobody writes to the pipe. */
export function fillPool() {
  for (let i = 0; i < 6; i++) open(process.env.PIPE, () => {});
  return "full";
}
