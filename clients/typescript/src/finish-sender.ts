// One call of Finish, or the older call that does its work on a node up to 0.12.0.

import { asOlderCall, isRelease, isReport, type FinishedCheck } from "./charge.js";
import { InvalidRequestError, UnavailableError, type WeirError } from "./errors.js";
import type { Transport } from "./transport.js";
import { INVALID_ARGUMENT, type CorrectionResponse, type FinishResult } from "./wire.js";

const FINISH_BOUNDS = { entries: 250, inFlight: 4 };
const OLDER_BOUNDS = { entries: 1, inFlight: 32 };
/** The time until Finish is tried again after a node lacked it. */
const OLDER_CALLS_FOR_MS = 60_000;

/** How a call ended for one check. After UnavailableError, the check can be sent again. */
export type Attempt = CorrectionResponse | WeirError;

export interface Outcome {
  /** One for each check. */
  attempts: Attempt[];
  /** Whether a call of Finish has failed as a whole. */
  callFailed?: true;
}

export class FinishSender {
  readonly #transport: Transport;
  readonly #warn: (warnings: string[] | undefined) => void;
  #olderCallsUntil = -Infinity;

  constructor(transport: Transport, warn: (warnings: string[] | undefined) => void) {
    this.#transport = transport;
    this.#warn = warn;
  }

  /** The checks in one call, and the calls at once for each lane. */
  get bounds(): { entries: number; inFlight: number } {
    return this.#usesOlderCalls ? OLDER_BOUNDS : FINISH_BOUNDS;
  }

  get #usesOlderCalls(): boolean {
    return performance.now() < this.#olderCallsUntil;
  }

  /** Resolves to undefined if the node has not understood Finish. The checks must then be sent again, within the new bounds. */
  async send(checks: FinishedCheck[]): Promise<Outcome | undefined> {
    const [first] = checks;
    if (first && this.#usesOlderCalls) return { attempts: [await this.#sendOlderCall(first)] };

    try {
      const { results } = await this.#transport.call("Finish", { checks }, !checks.every(isRelease));
      if (results?.length === checks.length) return { attempts: results.map((result) => this.#read(result)) };
    } catch (error) {
      const failure = asWeirError(error);
      if (failure instanceof UnavailableError) return { attempts: checks.map(() => failure), callFailed: true };
    }

    this.#olderCallsUntil = performance.now() + OLDER_CALLS_FOR_MS;
    return undefined;
  }

  async #sendOlderCall(check: FinishedCheck): Promise<Attempt> {
    if (isReport(check)) return {};

    try {
      const response = await this.#transport.call(...asOlderCall(check), !isRelease(check));
      this.#warn(response.warnings);
      return response;
    } catch (error) {
      return asWeirError(error);
    }
  }

  #read({ error, code, ...response }: FinishResult): Attempt {
    this.#warn(response.warnings);
    if (!error) return response;
    return code === INVALID_ARGUMENT ? new InvalidRequestError(error) : new UnavailableError(`Finish failed: ${error}`);
  }
}

function asWeirError(error: unknown): WeirError {
  return error instanceof InvalidRequestError || error instanceof UnavailableError ? error : new UnavailableError(String(error));
}
