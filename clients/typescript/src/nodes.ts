// Which node to call next: round robin, failover and a circuit breaker.

import type { Fetch } from "./channel-fetch.js";
import type { Headers } from "./channel.js";
import { Link } from "./link.js";

/** The time between calls to a failed node while others are healthy. */
const TRIAL_INTERVAL_MS = 5000;
const BREAKER_FAILURES = 5;
/** The time between calls to a node that keeps failing while no other is healthy. */
const BREAKER_INTERVAL_MS = 1000;

export class Node {
  failures = 0;
  triedAt = 0;

  constructor(
    readonly url: string,
    readonly link: Link,
  ) {}

  failed(): void {
    this.link.reset();
    this.failures++;
    this.triedAt = performance.now();
  }

  /** Lets one call in each interval through. */
  claimTrial(intervalMs: number): boolean {
    const due = performance.now() - this.triedAt >= intervalMs;
    if (due) this.triedAt = performance.now();
    return due;
  }
}

export class Nodes {
  readonly all: Node[];
  #turn = 0;
  /** When a call last found no healthy node. */
  #missedAt = 0;

  constructor(urls: string | readonly string[] | undefined, token: string | undefined, fetch: Fetch | undefined) {
    if (!urls?.length) throw new TypeError("urls is empty; list at least one node, for example http://weir:8081");
    const parsed = (typeof urls === "string" ? urls.split(",") : urls).map((url, i) => parseUrl(url.trim(), i + 1));
    const credentials = credentialsOf(token);
    this.all = parsed.map((url) => new Node(url, new Link(url, credentials, fetch)));
  }

  get breakerIsOpen(): boolean {
    return this.all.every((n) => n.failures >= BREAKER_FAILURES);
  }

  /** Returns the nodes for one call to try. There are none while the circuit breaker is open. */
  order(): Node[] {
    const healthy = this.all.filter((n) => n.failures === 0);
    const failed = this.all.filter((n) => n.failures > 0).sort((a, b) => a.triedAt - b.triedAt);
    if (healthy.length === 0) return this.#pastBreaker(failed);
    const trial = failed[0]?.claimTrial(TRIAL_INTERVAL_MS) ? failed.splice(0, 1) : [];
    const first = this.#turn++ % healthy.length;
    return [...trial, ...healthy.slice(first), ...healthy.slice(0, first), ...failed];
  }

  #pastBreaker(failed: Node[]): Node[] {
    const now = performance.now();
    for (const node of failed) {
      // After an idle period, a burst would pass unchecked beside the one trial call. So all calls go until one fails.
      const isStale = now - Math.max(this.#missedAt, node.triedAt) >= BREAKER_INTERVAL_MS;
      if (isStale) node.failures = Math.min(node.failures, BREAKER_FAILURES - 1);
    }
    this.#missedAt = now;
    return failed.filter((n) => n.failures < BREAKER_FAILURES || n.claimTrial(BREAKER_INTERVAL_MS));
  }
}

function credentialsOf(token: string | undefined): Headers {
  if (!token) return {};
  if (!/^[ -~]+$/.test(token.trim())) throw new TypeError("token must be one line of ASCII text");
  return { authorization: `Bearer ${token.trim()}` };
}

// The errors omit the URL, which may hold a password.
function parseUrl(text: string, position: number): string {
  const absolute = text.includes("://") ? text : `http://${text}`;
  const url = URL.canParse(absolute) ? new URL(absolute) : undefined;
  if (!url || !["http:", "https:"].includes(url.protocol) || url.search || url.hash) {
    throw new TypeError(`node URL ${position} must be host:port or an http or https URL, for example http://weir:8081`);
  }
  if (url.username || url.password) throw new TypeError(`node URL ${position} must not hold credentials; pass a token instead`);
  return url.href.replace(/\/+$/, "");
}
