// Follows the body of a Fetch response: its first byte decides the bill, and its last waits for the slots' release.

import type { ServerResponse } from "node:http";
import { RELEASE_WAIT_MS, type Admission } from "./admission.js";
import { atMost } from "./clock.js";
import { beforeLastByte, ownsSocket } from "./last-byte.js";

type Body = ReadableStream<Uint8Array>;
type Reader = ReadableStreamDefaultReader<Uint8Array>;
type Read = ReadableStreamReadResult<Uint8Array>;

interface Duties extends Pick<Admission, "release" | "refund"> {
  /** Refunds and reports a response. */
  bill: (status: number, response: Response) => Promise<void>;
}

/**
 * Returns the body to send in place of `source`, and a promise for the end of the refund and the
 * release. `outgoing` is the response of node:http that will carry the body, if that is known.
 */
export async function followBody(request: Request, response: Response, source: Body, { release, refund, bill }: Duties, outgoing?: ServerResponse) {
  const reader = source.getReader();
  const first = readBytes(reader);
  const refunded = first.then(
    () => bill(response.status, response),
    () => bill(request.signal.aborted ? response.status : 500, response), // a client must not earn a refund by hanging up
  );
  // The headers of a stream do not wait for its first byte.
  if (refund && (await atMost(0, Promise.allSettled([first])))) await refunded;

  let end: () => void;
  const released = new Promise<void>((resolve) => {
    end = resolve;
    reader.closed.catch(() => resolve());
    request.signal.addEventListener("abort", () => resolve());
    if (request.signal.aborted) resolve();
  }).then(release);

  let waited: Promise<void> | undefined;
  const beforeEnd = () => {
    end();
    return (waited ??= atMost(RELEASE_WAIT_MS, released));
  };

  // A server declares the length of bytes, but not of a stream. Bytes do not tell when they have
  // been sent, so slots need `outgoing` for that.
  const canSendBytes = () => !response.headers.has("content-length") && (!release || (outgoing !== undefined && ownsSocket(outgoing)));
  const readAhead = canSendBytes() ? [first, first.then(() => readBytes(reader))] : [first];
  const whole = readAhead.length > 1 ? await wholeBody(readAhead) : undefined;
  if (whole) await refunded;
  if (whole && canSendBytes()) {
    if (!release || !outgoing) return { body: whole, finished: refunded };

    beforeLastByte(outgoing, beforeEnd);
    outgoing.once("close", () => end());
    return { body: whole, finished: released };
  }

  const next = () => readAhead.shift() ?? readBytes(reader);
  async function* chunks(): AsyncGenerator<Uint8Array, void> {
    let left = Number(response.headers.get("content-length") ?? Infinity);
    try {
      for (let read = await next(); !read.done; read = await next()) {
        left -= read.value.byteLength;
        if (left !== 0) {
          yield read.value;
          continue;
        }
        yield read.value.subarray(0, -1);
        await Promise.all([refunded, beforeEnd()]);
        yield read.value.subarray(-1);
      }
    } finally {
      await Promise.all([refunded, beforeEnd()]);
    }
  }

  const body = streamOf(chunks(), (reason) => {
    end();
    return reader.cancel(reason);
  });
  return { body, finished: Promise.all([refunded, released]) };
}

/** Returns the body if its first two reads show at once that it is a single chunk. */
async function wholeBody(reads: Promise<Read>[]): Promise<Uint8Array<ArrayBuffer> | undefined> {
  const [first, second] = (await atMost(0, Promise.all(reads)).catch(() => undefined)) ?? [];
  if (!second?.done) return undefined;
  return (first?.value ?? new Uint8Array()) as Uint8Array<ArrayBuffer>;
}

/** Skips empty chunks. */
async function readBytes(reader: Reader): Promise<Read> {
  for (;;) {
    const read = await reader.read();
    if (read.done || read.value.byteLength !== 0) return read;
  }
}

/** The stream reads nothing ahead, so that a slow client holds its slots. */
function streamOf(chunks: AsyncIterator<Uint8Array, void>, cancel: (reason: unknown) => Promise<void>): Body {
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>) => {
    const next = await chunks.next();
    if (next.done) controller.close();
    else controller.enqueue(next.value);
  };
  return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
}
