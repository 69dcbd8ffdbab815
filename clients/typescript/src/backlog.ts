// The middleware's checks beyond the bound in flight wait here, and callers take turns: by address, since API keys can
// be invented, and within an address by API key, since a proxy may hide the addresses.

import type { Clock } from "./clock.js";
import { UnavailableError } from "./errors.js";

const MAX_IN_FLIGHT = 128;
const MAX_WAITING = 5000;
/** How long after a denial a caller's checks may be refused. */
const DENIED_FOR_MS = 1000;
/** After so many, the whole address counts as denied, whatever API keys it sends. */
const DENIALS_IN_A_ROW = 10;
/** Serving a failed backlog in one turn of the event loop would stall the clock, and so delay the older checks in flight. */
const RELEASE_TURNS = 16;
const TOO_MANY = "too many checks are waiting for the rate limiter; add nodes";

/** The backlog is full, and this check's caller was just denied. Its request must not pass. */
export class CrowdedOutError extends Error {}

export interface Caller {
  ip?: string;
  apiKey?: string;
  /** Takes the place of a missing API key. */
  user?: string;
}

/** How a check ended. It is undecided if a node answered with an error. */
export type Outcome = "allowed" | "denied" | "undecided" | "unanswered";

interface Waiter {
  resolve(): void;
  reject(error: Error): void;
}

interface AddressQueue {
  ip: string;
  /** In the order of their turns. */
  keys: Map<string, KeyQueue>;
  length: number;
  /** When the address began to wait for its next turn. Only that wait times out, so that a caller's own backlog never does. */
  since: number;
  denialsInARow: number;
}

interface KeyQueue {
  address: AddressQueue;
  apiKey: string;
  waiters: Waiter[];
}

export class Backlog {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  /** In the order of their turns, which is that of `since`. */
  readonly #addresses = new Map<string, AddressQueue>();
  readonly #deniedKey = new LongestDenied<KeyQueue>((key) => key.waiters.length);
  readonly #deniedAddress = new LongestDenied<AddressQueue>((address) => address.length);
  #inFlight = 0;
  #waiting = 0;
  #cancelAlarm: (() => void) | undefined;

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** Waits for a place in flight, which `leave` frees. Otherwise it throws UnavailableError or CrowdedOutError. */
  enter(caller: Caller): Promise<void> {
    if (this.#waiting === 0 && this.#inFlight < MAX_IN_FLIGHT) {
      this.#inFlight++;
      return Promise.resolve();
    }
    return new Promise((resolve, reject) => {
      const key = this.#append(caller, { resolve, reject });
      if (this.#waiting > MAX_WAITING) this.#shed(key);
      this.#cancelAlarm ??= this.#clock.after(this.#timeoutMs, () => this.#expire());
    });
  }

  leave(caller: Caller, outcome: Outcome): void {
    this.#inFlight--;
    this.#record(caller, outcome);
    // If the nodes hang, the circuit breaker is about to open. A check sent now would wait out a second timeout.
    if (outcome === "unanswered" && this.#inFlight > 0) return;
    while (this.#waiting > 0 && this.#inFlight < MAX_IN_FLIGHT) {
      this.#inFlight++;
      this.#takeTurn()?.resolve();
    }
  }

  failAll(reason: string): void {
    const waiters = Array.from({ length: this.#waiting }, () => this.#takeTurn());
    const perTurn = Math.ceil(waiters.length / RELEASE_TURNS);
    const release = () => {
      for (const waiter of waiters.splice(0, perTurn)) waiter?.reject(new UnavailableError(reason));
      if (waiters.length > 0) setImmediate(release);
    };
    release();
  }

  #append({ ip = "", user = "", apiKey = user }: Caller, waiter: Waiter): KeyQueue {
    const address: AddressQueue = this.#addresses.get(ip) ?? { ip, keys: new Map(), length: 0, since: this.#clock.now(), denialsInARow: 0 };
    const key = address.keys.get(apiKey) ?? { address, apiKey, waiters: [] };
    this.#addresses.set(ip, address);
    address.keys.set(apiKey, key);
    key.waiters.push(waiter);
    address.length++;
    this.#waiting++;
    return key;
  }

  #remove(key: KeyQueue, which: "oldest" | "newest"): Waiter | undefined {
    const { address, waiters } = key;
    const waiter = which === "oldest" ? waiters.shift() : waiters.pop();
    if (waiters.length === 0) address.keys.delete(key.apiKey);
    if (--address.length === 0) this.#addresses.delete(address.ip);
    if (--this.#waiting === 0) {
      this.#cancelAlarm?.();
      this.#cancelAlarm = undefined;
    }
    return waiter;
  }

  #takeTurn(): Waiter | undefined {
    const key = first(first(this.#addresses)?.keys);
    if (!key) return undefined;
    const { address } = key;
    moveToBack(address.keys, key.apiKey, key);
    moveToBack(this.#addresses, address.ip, address);
    address.since = this.#clock.now();
    return this.#remove(key, "oldest");
  }

  #expire(): void {
    const now = this.#clock.now();
    for (const address of this.#addresses.values()) {
      const leftMs = address.since + this.#timeoutMs - now;
      if (leftMs > 0) {
        this.#cancelAlarm = this.#clock.after(leftMs, () => this.#expire());
        return;
      }
      this.#takeTurn()?.reject(new UnavailableError(TOO_MANY));
    }
  }

  #shed(newcomer: KeyQueue): void {
    const denied = this.#longestDenied();
    if (denied) this.#remove(denied, "newest")?.reject(new CrowdedOutError());
    else this.#remove(newcomer, "newest")?.reject(new UnavailableError(TOO_MANY));
  }

  #longestDenied(): KeyQueue | undefined {
    const now = this.#clock.now();
    const key = this.#deniedKey.get(now);
    const address = this.#deniedAddress.get(now);
    if (!address) return key;
    // Invented API keys have short queues, which must not shift the refusals to a caller elsewhere.
    return key && (key.address === address || key.waiters.length >= address.length) ? key : first(address.keys);
  }

  #record({ ip = "", user = "", apiKey = user }: Caller, outcome: Outcome): void {
    const address = this.#addresses.get(ip);
    if (!address) return;
    if (outcome === "allowed") address.denialsInARow = 0;
    if (outcome !== "denied") return;
    const now = this.#clock.now();
    const key = address.keys.get(apiKey);
    if (key) this.#deniedKey.offer(key, now);
    if (++address.denialsInARow >= DENIALS_IN_A_ROW) this.#deniedAddress.offer(address, now);
  }
}

/** Remembers the longest queue whose caller was just denied. */
class LongestDenied<Queue> {
  #held: { queue: Queue; at: number } | undefined;

  constructor(readonly lengthOf: (queue: Queue) => number) {}

  offer(queue: Queue, now: number): void {
    const rival = this.get(now);
    if (!rival || this.lengthOf(rival) <= this.lengthOf(queue)) this.#held = { queue, at: now };
  }

  get(now: number): Queue | undefined {
    const held = this.#held;
    return held && now - held.at <= DENIED_FOR_MS && this.lengthOf(held.queue) > 0 ? held.queue : undefined;
  }
}

function first<T>(map: Map<string, T> | undefined): T | undefined {
  return map?.values().next().value;
}

function moveToBack<T>(map: Map<string, T>, name: string, value: T): void {
  map.delete(name);
  map.set(name, value);
}
