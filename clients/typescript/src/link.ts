// Which channel carries the calls to one server.
//
// A link starts with fetch, which follows whatever proxy, certificates or mocks the application has installed for it.
// It moves to a faster channel only after a probe, which charges nothing, has passed through that one.

import type { LookupFunction } from "node:net";
import { fetchChannel, type Fetch } from "./channel-fetch.js";
import { http1Channel } from "./channel-http1.js";
import { Http2Channel } from "./channel-http2.js";
import { FINISH, LIMITER, type Answer, type Attempt, type Call, type Channel, type Headers } from "./channel.js";
import { atMost, LoopClock, type Clock } from "./clock.js";
import { watchForMocks } from "./mocks.js";
import { lookupEnds, rememberingLookup } from "./resolver.js";
import { builtin, type Builtin } from "./runtime.js";

/** Spares a short script the probe. */
const ANSWERS_BEFORE_PROBE = 20;
/** The interval doubles, so that a node that was only slow is soon probed again. */
const MIN_PROBE_INTERVAL_MS = 5000;
const MAX_PROBE_INTERVAL_MS = 60_000;
const PROBE: Call = { procedure: `${LIMITER}/CheckBatch`, body: "{}", timeoutMs: 2000 };
/** The parts of its timeout that a call may wait for a lookup, and for the first probe. */
const LOOKUP_SHARE = 1 / 8;
const PROBE_SHARE = 1 / 2;

export class Link {
  readonly #url: string;
  readonly #credentials: Headers;
  readonly #fetch: Channel;
  readonly #builtin: Builtin | undefined;
  readonly #lookup: LookupFunction | undefined;
  readonly #mayBeMocked: (() => boolean) | undefined;
  #channel: Channel;
  #answers = 0;
  #probes = 0;
  #nextProbeAt = 0;
  #firstProbe: Promise<void> | undefined;
  #callsByName = 0;

  constructor(url: string, credentials: Headers, ownFetch: Fetch | undefined) {
    this.#url = url;
    this.#credentials = credentials;
    this.#builtin = ownFetch ? undefined : builtin;
    this.#lookup = this.#builtin && rememberingLookup(this.#builtin, new URL(url).hostname);
    this.#mayBeMocked = this.#builtin && this.#lookup && watchForMocks(this.#builtin, url);
    this.#fetch = fetchChannel(url, credentials, ownFetch ?? ((target, init) => fetch(target, init)));
    this.#channel = this.#fetch;
  }

  /** Makes one attempt. */
  post(call: Call, clock: Clock): Promise<Answer> {
    // A mock needs no lookup. It also gets the calls of a link that has left fetch early.
    if (this.#answers < ANSWERS_BEFORE_PROBE && this.#mayBeMocked?.()) return post(this.#fetch, call, clock);

    const fetchesByName = this.#lookup && this.#channel === this.#fetch && !this.#mayBeMocked?.();
    const isForNode = call.procedure.startsWith(LIMITER) || call.procedure === FINISH;
    if (this.#builtin && fetchesByName && isForNode) return this.#postByName(this.#builtin, call, clock);
    return post(this.#channel, call, clock);
  }

  /** Notes a node's answer, and looks for a faster channel if that is due. */
  answered(): void {
    this.#answers++;
    if (!this.#builtin || this.#channel instanceof Http2Channel) return;
    if (this.#answers < ANSWERS_BEFORE_PROBE || performance.now() < this.#nextProbeAt) return;
    this.#probe(this.#builtin);
  }

  /** Starts over after a failure: the connection may be dead, or another server may be behind the URL now. */
  reset(): void {
    this.#use(this.#fetch);
    this.#answers = 0;
    this.#probes = 0;
    this.#nextProbeAt = 0;
    this.#firstProbe = undefined;
  }

  /**
   * Leaves fetch early if the thread pool could hold a call up, since fetch takes no `lookup`.
   * That is so if the pool is full, or if an overlapping call may admit a handler that fills it.
   */
  async #postByName(builtin: Builtin, call: Call, clock: Clock): Promise<Answer> {
    const deadline = clock.now() + call.timeoutMs;
    const poolIsFree = () => atMost(call.timeoutMs * LOOKUP_SHARE, lookupEnds(builtin, new URL(this.#url).hostname), clock);

    this.#callsByName++;
    try {
      const mayStall = !this.#firstProbe && (this.#callsByName > 1 || !(await poolIsFree()));
      if (mayStall && this.#probes === 0) this.#probe(builtin);
      if (this.#firstProbe) await atMost(call.timeoutMs * PROBE_SHARE, this.#firstProbe, clock);

      // Under a flood, the remainder would be too short to connect, and the check would fail open.
      const timeoutMs = clock instanceof LoopClock ? call.timeoutMs : Math.max(1, Math.ceil(deadline - clock.now()));
      return await post(this.#channel, { ...call, timeoutMs }, clock);
    } finally {
      this.#callsByName--;
    }
  }

  #probe(builtin: Builtin): void {
    this.#nextProbeAt = performance.now() + Math.min(MIN_PROBE_INTERVAL_MS * 2 ** this.#probes, MAX_PROBE_INTERVAL_MS);
    this.#probes++;

    const ended = this.#upgrade(builtin);
    this.#firstProbe ??= ended;
  }

  async #upgrade(builtin: Builtin): Promise<void> {
    const http1 = http1Channel(builtin, this.#url, this.#credentials, this.#lookup);
    const fallback = this.#lookup ? http1 : this.#fetch;
    const http2 = new Http2Channel(builtin, this.#url, this.#credentials, this.#lookup, fallback);
    if (await works({ send: (attempt) => http2.probe(attempt) })) {
      this.#use(http2);
      return;
    }
    http2.close();
    if (this.#channel === this.#fetch && (await works(http1))) this.#use(http1);
  }

  #use(channel: Channel): void {
    this.#channel.close?.();
    this.#channel = channel;
  }
}

function works(channel: Channel): Promise<boolean> {
  return post(channel, PROBE, new LoopClock(PROBE.timeoutMs)).then(
    () => true,
    () => false,
  );
}

async function post(channel: Channel, { procedure, body, timeoutMs }: Call, clock: Clock): Promise<Answer> {
  let cancelTimeout: (() => void) | undefined;
  try {
    return await new Promise((resolve, reject) => {
      const attempt: Attempt = { procedure, body, timeoutMs, resolve, reject };
      cancelTimeout = clock.after(timeoutMs, () => {
        reject(new Error(`no answer in ${timeoutMs} ms`));
        attempt.cancel?.();
      });
      channel.send(attempt);
    });
  } finally {
    cancelTimeout?.();
  }
}
