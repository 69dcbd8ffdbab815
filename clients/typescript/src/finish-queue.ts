// The releases and refunds that wait to be sent with Finish.
//
// Releases and refunds have a lane each, so that no slot waits behind a quota's slow correction. A lane sends at once
// while it has few calls in flight, and otherwise gathers a batch. Failed entries share one retry in each lane.

import { isRelease, type FinishedCheck } from "./charge.js";
import { atMost } from "./clock.js";
import { InvalidRequestError, UnavailableError, type WeirError } from "./errors.js";
import type { FinishSender } from "./finish-sender.js";
import { onExit, onIdle, sharesIo, unref } from "./runtime.js";

/** The memory of each lane. */
const MAX_BYTES = 16 * 2 ** 20;
/** What an entry takes beyond the size of its JSON. */
const ENTRY_OVERHEAD = 1024;
/** A busy node may refuse larger messages. */
const BATCH_BYTES = 100_000;
const RETRY_PAUSE_MS = 1000;
/** Half the time for which nodes recognise a repeat. */
const RETRY_FOR_MS = 300_000;
const FLUSH_MS = 5000;

type Report = (consequence: string, error: WeirError) => void;

interface Kind {
  name: string;
  /** The consequence of a dropped entry. */
  loss: string;
}

const RELEASES: Kind = { name: "releases", loss: "slot stays taken until its lease ends" };
const REFUNDS: Kind = { name: "refunds", loss: "request stays charged" };

interface Entry {
  check: FinishedCheck;
  size: number;
  /** On the wall clock, which also counts the time in which a serverless process is frozen. */
  expiresAt: number;
  wake: () => void;
}

export class FinishQueue {
  readonly #sender: FinishSender;
  readonly #report: Report;
  readonly #releases: Lane;
  readonly #refunds: Lane;

  constructor(sender: FinishSender, report: Report) {
    this.#sender = sender;
    this.#report = report;
    this.#releases = new Lane(RELEASES, sender, report);
    this.#refunds = new Lane(REFUNDS, sender, report);
  }

  /** Resolves when the check's first attempt has ended, since a serverless platform may freeze the process afterwards. */
  async finish(check: FinishedCheck): Promise<void> {
    if (sharesIo) return (isRelease(check) ? this.#releases : this.#refunds).add(check);

    // An edge runtime ends a request's timers and calls with it, so the request must see to its own retries.
    const own = new Lane(isRelease(check) ? RELEASES : REFUNDS, this.#sender, this.#report);
    await own.add(check);
    await own.flush();
  }

  async flush(): Promise<void> {
    await Promise.all([this.#releases.flush(), this.#refunds.flush()]);
  }
}

class Lane {
  readonly #kind: Kind;
  readonly #sender: FinishSender;
  readonly #report: Report;
  /** The entries that are new, failed or in flight. */
  readonly #held = new Set<Entry>();
  readonly #new: Entry[] = [];
  readonly #failed: Entry[] = [];
  readonly #whenEmpty: (() => void)[] = [];
  #size = 0;
  /** Calls with new entries. */
  #inFlight = 0;
  #retrying = false;

  constructor(kind: Kind, sender: FinishSender, report: Report) {
    this.#kind = kind;
    this.#sender = sender;
    this.#report = report;
  }

  add(check: FinishedCheck): Promise<void> {
    return new Promise((wake) => {
      const entry = { check, size: JSON.stringify(check).length, expiresAt: Date.now() + RETRY_FOR_MS, wake };
      if (this.#size + entry.size + ENTRY_OVERHEAD > MAX_BYTES) {
        this.#drop([entry], "the queue is full");
        return;
      }

      this.#size += entry.size + ENTRY_OVERHEAD;
      this.#held.add(entry);
      this.#new.push(entry);
      watchUntilEmpty(this);
      this.#dispatch();
    });
  }

  /** Waits a while for the lane to empty, and drops what is left. */
  async flush(): Promise<void> {
    if (this.#held.size === 0) return;

    const emptied = new Promise<boolean>((resolve) => this.#whenEmpty.push(() => resolve(true)));
    if (!(await atMost(FLUSH_MS, emptied))) this.dropAll("the client closed before a node accepted them");
  }

  dropAll(reason: string): void {
    this.#new.length = 0;
    this.#failed.length = 0;
    this.#drop([...this.#held], reason);
  }

  #dispatch(): void {
    while (this.#new.length > 0 && this.#inFlight < this.#sender.bounds.inFlight) void this.#sendNew();
    if (this.#failed.length > 0 && !this.#retrying) void this.#retry();
  }

  async #sendNew(): Promise<void> {
    const batch = this.#takeBatch(this.#new);
    this.#inFlight++;
    const outcome = await this.#sender.send(batch.map((entry) => entry.check));
    this.#inFlight--;

    if (!outcome) {
      this.#new.unshift(...batch.filter((entry) => this.#held.has(entry)));
      this.#dispatch();
      return;
    }

    // The callers of waiting entries must not sit through one timeout after another.
    const waiting = outcome.callFailed ? this.#new.splice(0) : [];
    for (const entry of waiting) this.#failed.push(entry);
    for (const entry of [...batch, ...waiting]) entry.wake();

    const failed = this.#record(batch, outcome.errors);
    this.#dispatch();

    const cause = outcome.errors.find((error) => error instanceof UnavailableError);
    if (cause && failed > 0) this.#report("retrying", new UnavailableError(`${cause.message}; ${this.#kind.name} to retry: ${failed + waiting.length}`));
  }

  async #retry(): Promise<void> {
    this.#retrying = true;
    for (let pauses = true; this.#failed.length > 0; ) {
      if (pauses) await pause();
      pauses = !(await this.#retryBatch());
    }
    this.#retrying = false;
  }

  /** Returns whether the next batch may follow at once. */
  async #retryBatch(): Promise<boolean> {
    const now = Date.now();
    const taken = this.#takeBatch(this.#failed);
    const batch = taken.filter((entry) => entry.expiresAt > now);
    const expired = taken.filter((entry) => entry.expiresAt <= now);
    this.#drop(expired, `no node accepted them for ${RETRY_FOR_MS / 1000} s`);
    if (batch.length === 0) return true;

    const outcome = await this.#sender.send(batch.map((entry) => entry.check));
    if (outcome) return this.#record(batch, outcome.errors) < batch.length;

    this.#failed.unshift(...batch.filter((entry) => this.#held.has(entry)));
    return true;
  }

  #takeBatch(waiting: Entry[]): Entry[] {
    const { entries } = this.#sender.bounds;
    let count = 0;
    let size = 0;
    for (const entry of waiting) {
      size += entry.size;
      if (count === entries || (count > 0 && size > BATCH_BYTES)) break;
      count++;
    }
    return waiting.splice(0, count);
  }

  /** Removes the entries that are done or invalid, and returns how many others wait for a retry. */
  #record(batch: Entry[], errors: (WeirError | undefined)[]): number {
    const before = this.#failed.length;
    for (const [i, entry] of batch.entries()) {
      if (errors[i] instanceof UnavailableError && this.#held.has(entry)) this.#failed.push(entry);
      else this.#remove(entry);
    }

    for (const error of errors) {
      if (error instanceof InvalidRequestError) this.#report(this.#kind.loss, error);
    }
    return this.#failed.length - before;
  }

  #drop(entries: Entry[], reason: string): void {
    for (const entry of entries) {
      this.#remove(entry);
      entry.wake();
    }
    if (entries.length > 0) this.#report(this.#kind.loss, new UnavailableError(`${reason}; ${this.#kind.name} dropped: ${entries.length}`));
  }

  #remove(entry: Entry): void {
    if (this.#held.delete(entry)) this.#size -= entry.size + ENTRY_OVERHEAD;
    if (this.#held.size > 0) return;

    busyLanes.delete(this);
    for (const resolve of this.#whenEmpty.splice(0)) resolve();
  }
}

/** On Node.js, the pause does not keep the process alive. A flush does. */
function pause(): Promise<void> {
  return new Promise((resolve) => unref(setTimeout(resolve, (RETRY_PAUSE_MS * (1 + Math.random())) / 2)));
}

const busyLanes = new Set<Lane>();
let watchesExit = false;

/** Flushes a lane before the process ends by itself, and reports what `process.exit` cuts off. */
function watchUntilEmpty(lane: Lane): void {
  if (!sharesIo) return;
  busyLanes.add(lane);
  if (watchesExit) return;

  watchesExit = true;
  onIdle(() => {
    for (const busy of busyLanes) void busy.flush();
  });
  onExit(() => {
    for (const busy of busyLanes) busy.dropAll("the process exited before a node answered; await weir.close() at shutdown");
  });
}
