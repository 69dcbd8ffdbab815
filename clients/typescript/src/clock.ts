// The two ways to measure a timeout.

export interface Clock {
  now(): number;
  /** Calls `expire` after a time, unless the returned function is called first. */
  after(ms: number, expire: () => void): () => void;
}

export const wallClock: Clock = {
  now: () => performance.now(),
  after(ms, expire) {
    const timer = setTimeout(expire, ms);
    return () => clearTimeout(timer);
  },
};

/** Waits for work, but resolves to undefined after a time. The work goes on. */
export function atMost<T>(ms: number, work: Promise<T>, clock = wallClock): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(ms, () => resolve(undefined));
    work.finally(cancel).then(resolve, reject);
  });
}

const MAX_TICK_MS = 25;
/** A call takes several turns of the event loop, and each may stall. */
const MIN_TICKS_PER_TIMEOUT = 32;

/**
 * Leaves out the time in which the event loop stood still. Otherwise slow handlers would time the checks out, and the
 * requests that then pass would keep the loop slow.
 */
export class LoopClock implements Clock {
  readonly #tickMs: number;
  readonly #alarms = new Set<{ at: number; expire: () => void }>();
  #ticker: ReturnType<typeof setInterval> | undefined;
  #timeAtTick = 0;
  #tickedAt = performance.now();

  /** @param timeoutMs The usual timeout, which sets the resolution. */
  constructor(timeoutMs: number) {
    this.#tickMs = Math.min(MAX_TICK_MS, Math.ceil(timeoutMs / MIN_TICKS_PER_TIMEOUT));
  }

  now(): number {
    return this.#timeAtTick + Math.min(performance.now() - this.#tickedAt, 2 * this.#tickMs);
  }

  after(ms: number, expire: () => void): () => void {
    if (!this.#ticker) {
      this.#advance();
      this.#ticker = setInterval(() => this.#tick(), this.#tickMs);
    }
    const alarm = { at: this.now() + ms, expire };
    this.#alarms.add(alarm);
    return () => {
      this.#alarms.delete(alarm);
      this.#stopIfIdle();
    };
  }

  #advance(): void {
    this.#timeAtTick = this.now();
    this.#tickedAt = performance.now();
  }

  #tick(): void {
    this.#advance();
    for (const alarm of this.#alarms) {
      if (alarm.at > this.#timeAtTick) continue;
      this.#alarms.delete(alarm);
      alarm.expire();
    }
    this.#stopIfIdle();
  }

  #stopIfIdle(): void {
    if (this.#alarms.size > 0) return;
    clearInterval(this.#ticker);
    this.#ticker = undefined;
  }
}
