// Adapters such as serverless-express run Express without a connection. Their responses never
// close, and the platform may freeze the process as soon as one has finished.

import type { ServerResponse } from "node:http";

/** Whether an adapter has given the response a stub in place of a socket. */
export function isServerless(response: object): response is ServerResponse {
  const { socket, emit } = response as Partial<ServerResponse>;
  return Boolean(socket && emit) && typeof socket?.once !== "function";
}

/** Runs a task before the `finish` event, on which the adapter returns the response. */
export function beforeFinish(response: ServerResponse, task: () => Promise<void>): void {
  const emit = response.emit.bind(response);
  response.emit = (event: string | symbol, ...args: unknown[]) => {
    if (event !== "finish") return emit(event, ...args);

    void Promise.allSettled([task()]).then(() => emit(event, ...args));
    return true;
  };
}
