// What the apps of ../../middleware_apps_test.go have in common.

import { open } from "node:fs";
import { Weir } from "@weirhq/client";

export const weir = new Weir(process.env.WEIR, { token: process.env.WEIR_TOKEN, timeoutMs: 3000 });

/** Occupies the thread pool as password hashes would, but for good and without CPU: nobody writes to the pipe. */
export function fillPool() {
  for (let i = 0; i < 6; i++) open(process.env.PIPE, () => {});
  return "full";
}
