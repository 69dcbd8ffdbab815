// Node.js looks names up in the thread pool that also hashes passwords and reads files. Busy handlers would hold up new
// connections until their checks time out, and the requests that then pass would keep the pool busy.

import type { LookupAddress } from "node:dns";
import type { LookupFunction } from "node:net";
import { atMost } from "./clock.js";
import type { Builtin } from "./runtime.js";

/** How long a connection waits for fresh addresses before it takes the known ones. */
const PATIENCE_MS = 25;

/** Returns the `lookup` for connections to a host, unless that is an address. It resolves the name before handlers can fill the pool. */
export function rememberingLookup(builtin: Builtin, host: string): LookupFunction | undefined {
  if (host.startsWith("[") || builtin("node:net").isIPv4(host)) return undefined;
  const dns = builtin("node:dns");
  let known: LookupAddress[] = [];
  let pending: Promise<Error | null> | undefined;

  function refresh(): Promise<Error | null> {
    pending ??= new Promise<Error | null>((resolve) => {
      dns.lookup(host, { all: true, hints: dns.ADDRCONFIG }, (error, addresses) => {
        if (!error) known = addresses;
        resolve(error);
      });
    }).finally(() => (pending = undefined));
    return pending;
  }

  void refresh();
  return (_, { all }, callback) => {
    void (known.length > 0 ? atMost(PATIENCE_MS, refresh()) : refresh()).then((error) => {
      const [first] = known;
      if (first) callback(null, all ? known : first.address, first.family);
      else callback(error ?? new Error(`${host} has no address`), []);
    });
  };
}

/** Resolves when a new lookup has passed through the thread pool, whatever it found. */
export function lookupEnds(builtin: Builtin, host: string): Promise<true> {
  return new Promise((resolve) => builtin("node:dns").lookup(host, () => resolve(true)));
}
