// Holds back the last byte of an HTTP/1 response, so that the caller's next request finds its slots free.
//
// This happens below the socket's buffer. Putting off `response.end` would leave `headersSent` and `writableEnded` false
// for the code that follows it, and would miss what compression middleware writes later.

import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { onExit } from "./runtime.js";

type Task = () => Promise<void>;
type Chunks = { chunk: string | Buffer; encoding: BufferEncoding }[];
type Done = (error?: Error | null) => void;

const tasksOf = new WeakMap<object, Task[]>();
const gates = new Set<Gate>();
let watchesExit = false;

/** Runs a task before the last byte. It never runs for a response that is aborted, pipelined, or not from node:http. */
export function beforeLastByte(response: object, task: Task): void {
  const earlier = tasksOf.get(response);
  if (earlier) {
    earlier.push(task);
  } else if (ownsSocket(response)) {
    const tasks = [task];
    tasksOf.set(response, tasks);
    gates.add(new Gate(response, response.socket, () => Promise.allSettled(tasks.map((run) => run()))));
    openGatesOnExit();
  }
}

/** Whether `beforeLastByte` can hold back the end of a response. */
export function ownsSocket(response: Partial<ServerResponse>): response is ServerResponse & { socket: Socket } {
  return response.req?.httpVersionMajor === 1 && typeof response.socket?._writev === "function" && !response.socket.destroyed;
}

/** A handler may respond and then call `process.exit`. */
function openGatesOnExit(): void {
  if (watchesExit) return;

  watchesExit = true;
  onExit(() => {
    for (const gate of gates) gate.open();
  });
}

/** Stands between a socket's buffer and its connection, for one response. */
class Gate {
  readonly #socket: Socket;
  readonly #original: Pick<Socket, "_write" | "_writev" | "destroy">;
  readonly #isWhole: () => boolean;
  readonly #beforeEnd: () => Promise<unknown>;
  /** While "splitting", all but the last byte is being written. */
  #state: "watching" | "splitting" | "holding" | "open" = "watching";
  /** A socket has one write under way at most. */
  #held: { chunks: Chunks; done: Done } | undefined;

  constructor(response: ServerResponse, socket: Socket, beforeEnd: () => Promise<unknown>) {
    this.#socket = socket;
    // eslint-disable-next-line @typescript-eslint/unbound-method -- bound copies would pile up
    this.#original = { _write: socket._write, _writev: socket._writev, destroy: socket.destroy };
    this.#isWhole = watchBody(response);
    this.#beforeEnd = beforeEnd;

    socket._writev = (chunks: Chunks, done) => this.#accept(chunks, done);
    socket._write = (chunk: string | Buffer, encoding, done) => this.#accept([{ chunk, encoding }], done);
    socket.destroy = (error) => this.#destroy(error);
    response.once("close", () => this.open());
  }

  /** Gives the socket its own methods back, and sends what is held. */
  open(): void {
    if (this.#state !== "open") Object.assign(this.#socket, this.#original);
    this.#state = "open";
    gates.delete(this);

    const held = this.#held;
    this.#held = undefined;
    if (held) this.#send(held.chunks, held.done);
  }

  #accept(chunks: Chunks, done: Done): void {
    this.#held = { chunks, done };
    // `end` marks the response as ended only after it has written.
    queueMicrotask(() => this.#forward());
  }

  #forward(): void {
    if (!this.#held) return;
    const { chunks, done } = this.#held;
    this.#held = undefined;

    const isLast = this.#isWhole() && chunks.reduce((sum, { chunk }) => sum + chunk.length, 0) === this.#socket.writableLength;
    if (!isLast) {
      this.#send(chunks, done);
      return;
    }

    const [start, lastByte] = splitOffLastByte(chunks);
    this.#state = "splitting";
    this.#send(start, (error) => (error ? done(error) : this.#hold(lastByte, done)));
  }

  #hold(lastByte: Chunks, done: Done): void {
    if (this.#state === "open") {
      this.#send(lastByte, done);
      return;
    }

    this.#state = "holding";
    this.#held = { chunks: lastByte, done };
    void this.#beforeEnd().then(() => this.open());
  }

  /** Without the gate, what the application wrote before `destroy` would have been sent. */
  #destroy(error: Error | undefined): Socket {
    const wasSplitting = this.#state === "splitting";
    const destroy = () => this.#original.destroy.call(this.#socket, error);
    this.open();

    // TLS completes a write at the end of the event loop's turn, and takes no other before that.
    if (wasSplitting) setImmediate(destroy);
    else destroy();
    return this.#socket;
  }

  #send(chunks: Chunks, done: Done): void {
    this.#original._writev?.call(this.#socket, chunks, done);
  }
}

/** Returns a function that tells whether all of a response has been written. With a declared length, that can precede `end`. */
function watchBody(response: ServerResponse): () => boolean {
  let written = 0;
  const write = response.write.bind(response) as (...args: unknown[]) => boolean;
  response.write = (chunk: string | Uint8Array, ...rest: unknown[]) => {
    const hasRoom = write(chunk, ...rest);
    written += Buffer.byteLength(chunk, typeof rest[0] === "string" ? (rest[0] as BufferEncoding) : undefined);
    return hasRoom;
  };

  return () => {
    const length = [204, 304].includes(response.statusCode) ? 0 : response.getHeader("content-length");
    return response.writableEnded || (response.headersSent && length !== undefined && written >= Number(length));
  };
}

function splitOffLastByte(chunks: Chunks): [Chunks, Chunks] {
  const start = chunks.filter(({ chunk }) => chunk.length > 0);
  const { chunk, encoding } = start.pop() ?? { chunk: "", encoding: "utf8" };
  const bytes = typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk;
  return [[...start, { chunk: bytes.subarray(0, -1), encoding }], [{ chunk: bytes.subarray(-1), encoding }]];
}
