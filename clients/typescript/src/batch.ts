// The checks that share one call of CheckStream, in the Connect protocol.
//
// CheckBatch would hold all results back for a check that waits for another region. A lasting stream would tell the
// node no deadline, and would not leave a node that is stopping. So each stream carries one message.

import { RefusedError, type Answer, type Attempt } from "./channel.js";
import { InvalidRequestError } from "./errors.js";
import { INVALID_ARGUMENT } from "./wire.js";

/** A byte of flags and the length precede each message. */
const PREFIX_BYTES = 5;
const END_OF_STREAM = 2;
/** A busy node may refuse larger messages. */
const MAX_LENGTH = 100_000;
/** A batch has the shortest timeout of its checks, which is at least this part of each. */
const MIN_TIMEOUT_SHARE = 0.9;

/** The HTTP status and the name that a unary call gives a code. */
const REFUSALS: Record<number, [number, string]> = { 4: [504, "deadline_exceeded"], 8: [429, "resource_exhausted"], 14: [503, "unavailable"] };

interface CheckResult {
  check?: string;
  response?: Answer;
  error?: string;
  code?: number;
}

export interface StreamError {
  code: string;
  message?: string;
}

/** Divides checks into the groups that can share a message and a deadline. */
export function divide(checks: Iterable<Attempt>): Attempt[][] {
  const groups: { checks: Attempt[]; length: number; shortestMs: number; longestMs: number }[] = [];
  for (const check of checks) {
    const { body, timeoutMs } = check;
    const group = groups.find(
      (g) => g.length + body.length <= MAX_LENGTH && Math.min(g.shortestMs, timeoutMs) >= MIN_TIMEOUT_SHARE * Math.max(g.longestMs, timeoutMs),
    );
    if (group) {
      group.checks.push(check);
      group.length += body.length;
      group.shortestMs = Math.min(group.shortestMs, timeoutMs);
      group.longestMs = Math.max(group.longestMs, timeoutMs);
    } else {
      groups.push({ checks: [check], length: body.length, shortestMs: timeoutMs, longestMs: timeoutMs });
    }
  }
  return groups.map((group) => group.checks);
}

export class Batch {
  /** The checks that still await a result, by their position. */
  readonly open: Map<number, Attempt>;
  readonly message: Buffer;
  /** The stream's last message, once it has arrived. */
  end: { error?: StreamError } | undefined;
  #unread: Buffer = Buffer.alloc(0);

  constructor(checks: Attempt[]) {
    this.open = new Map(checks.entries());
    this.message = Buffer.from(`${"\0".repeat(PREFIX_BYTES)}{"checks":[${checks.map((check) => check.body).join()}]}`);
    this.message.writeUInt32BE(this.message.length - PREFIX_BYTES, 1);
  }

  /** Takes the next bytes of the response, and ends the checks whose results they complete. */
  read(chunk: Buffer): void {
    let bytes = this.#unread.length > 0 ? Buffer.concat([this.#unread, chunk]) : chunk;
    while (bytes.length >= PREFIX_BYTES) {
      const size = PREFIX_BYTES + bytes.readUInt32BE(1);
      if (bytes.length < size) break;
      const message = JSON.parse(bytes.toString("utf8", PREFIX_BYTES, size)) as { results?: CheckResult[]; error?: StreamError };
      if (bytes[0] === END_OF_STREAM) this.end = message;
      for (const result of message.results ?? []) this.#finish(result);
      bytes = bytes.subarray(size);
    }
    this.#unread = bytes;
  }

  #finish({ check = "0", response, error = "", code = 0 }: CheckResult): void {
    const attempt = this.open.get(Number(check));
    this.open.delete(Number(check));
    if (response) attempt?.resolve(response);
    else if (code === INVALID_ARGUMENT) attempt?.reject(new InvalidRequestError(error));
    else attempt?.reject(new RefusedError(...(REFUSALS[code] ?? [500, "internal"]), error));
  }
}
