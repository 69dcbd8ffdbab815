// Node.js looks names up in the thread pool that also hashes passwords and reads files. Busy handlers would hold up new
// connections until their checks time out, and the requests that then pass would keep the pool busy.

import type { LookupAddress } from "node:dns";
import type { LookupFunction } from "node:net";
import type { Fetch } from "./channel-fetch.js";
import { atMost } from "./clock.js";
import { builtin, type Builtin } from "./runtime.js";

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

interface Dispatcher {
  constructor: new (options?: object) => Dispatcher;
  dispatch: unknown;
}

const GLOBAL_DISPATCHER = Symbol.for("undici.globalDispatcher.1");

/** Returns the global fetch. It uses `lookup`, unless the application has installed a dispatcher for a proxy, certificates or mocks. */
export function fetchWith(lookup: LookupFunction | undefined): Fetch {
  if (!lookup) return (url, init) => fetch(url, init);
  let seen: Dispatcher | undefined;
  let options = {};
  return (url, init) => {
    Reflect.get(globalThis, "Response"); // loads fetch, which installs the default dispatcher
    const installed = Reflect.get(globalThis, GLOBAL_DISPATCHER) as Dispatcher | undefined;
    if (installed !== seen) {
      seen = installed;
      options = installed && isDefault(installed) ? { dispatcher: new installed.constructor({ connect: { lookup } }) } : {};
    }
    return fetch(url, { ...init, ...options });
  };
}

/** An agent does not publish its settings. One that keeps them in an unknown way counts as the application's own. */
function isDefault(dispatcher: Dispatcher): boolean {
  if (!builtin || dispatcher.constructor.name !== "Agent") return false;
  const util = builtin("node:util");
  const fresh = new dispatcher.constructor();
  const hasDefault = (name: string) => {
    const key = Object.getOwnPropertySymbols(fresh).find((symbol) => symbol.description === name);
    return key !== undefined && util.isDeepStrictEqual(Reflect.get(dispatcher, key), Reflect.get(fresh, key));
  };
  return dispatcher.dispatch === fresh.dispatch && hasDefault("options") && hasDefault("factory");
}
