// Holds back the last byte of an HTTP/1 response, so that the caller's next request finds its slots free.
//
// This happens below the socket's buffer. Putting off `response.end` would leave `headersSent` and `writableEnded` false
// for the code that follows it, and would miss what compression middleware writes later.

import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";

type Task = () => Promise<void>;
type Chunks = { chunk: string | Buffer; encoding: BufferEncoding }[];
type Done = (error?: Error | null) => void;

const tasksOf = new WeakMap<object, Task[]>();

/** Runs a task before the last byte. It never runs for a response that is aborted, pipelined, or not from node:http. */
export function beforeLastByte(response: object, task: Task): void {
  const earlier = tasksOf.get(response);
  if (earlier) {
    earlier.push(task);
  } else if (ownsSocket(response)) {
    const tasks = [task];
    tasksOf.set(response, tasks);
    intercept(response, response.socket, () => Promise.allSettled(tasks.map((run) => run())));
  }
}

function ownsSocket(response: Partial<ServerResponse>): response is ServerResponse & { socket: Socket } {
  return response.req?.httpVersionMajor === 1 && typeof response.socket?._writev === "function";
}

function intercept(response: ServerResponse, socket: Socket, beforeEnd: () => Promise<unknown>): void {
  const isWhole = watchBody(response);
  // eslint-disable-next-line @typescript-eslint/unbound-method -- bound copies would pile up on a lasting connection
  const original = { _write: socket._write, _writev: socket._writev };
  const send = (chunks: Chunks, done: Done) => original._writev?.call(socket, chunks, done);

  function restore(): void {
    response.off("close", restore);
    Object.assign(socket, original);
  }

  function forward(chunks: Chunks, done: Done): void {
    const isLast = isWhole() && chunks.reduce((sum, { chunk }) => sum + chunk.length, 0) === socket.writableLength;
    if (!isLast) {
      send(chunks, done);
      return;
    }

    restore();
    const [start, lastByte] = splitOffLastByte(chunks);
    send(start, (error) => {
      if (error) done(error);
      else void beforeEnd().then(() => send(lastByte, done));
    });
  }

  // `end` marks the response as ended only after it has written.
  socket._writev = (chunks: Chunks, done) => queueMicrotask(() => forward(chunks, done));
  socket._write = (chunk: string | Buffer, encoding, done) => queueMicrotask(() => forward([{ chunk, encoding }], done));
  response.once("close", restore);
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
