import { deliver, headersOf, type Channel, type Headers } from "./channel.js";

export type Fetch = (url: string, init: RequestInit) => Promise<Pick<Response, "status" | "text">>;

/** Works in every runtime, but takes the most CPU on Node.js. */
export function fetchChannel(url: string, credentials: Headers, fetch: Fetch): Channel {
  return {
    send(attempt) {
      const abort = new AbortController();
      attempt.cancel = () => abort.abort();
      const headers = headersOf(credentials, attempt.timeoutMs);
      // With the redirect mode "error", Node.js can garbage-collect the request, and then ignores the signal while it reads the body.
      const init = { method: "POST", headers, body: attempt.body, signal: abort.signal, redirect: "manual" } as const;
      const post = async () => {
        const response = await fetch(`${url}/${attempt.procedure}`, init);
        deliver(attempt, response.status, await response.text());
      };
      post().catch(attempt.reject);
    },
  };
}
