import type { LookupFunction } from "node:net";
import { deliver, headersOf, IDLE_MS, type Channel, type Headers } from "./channel.js";
import type { Builtin } from "./runtime.js";

/** For a node behind a proxy without HTTP/2. Checks go singly, since CheckBatch answers only when its slowest check is decided. */
export function http1Channel(builtin: Builtin, url: string, credentials: Headers, lookup: LookupFunction | undefined): Channel {
  const http = url.startsWith("https:") ? builtin("node:https") : builtin("node:http");
  const agent = new http.Agent({ keepAlive: true, timeout: IDLE_MS, lookup });
  return {
    send(attempt) {
      const options = { method: "POST", agent, headers: headersOf(credentials, attempt.timeoutMs) };
      const request = http.request(`${url}/${attempt.procedure}`, options, (response) => {
        let text = "";
        response.setEncoding("utf8");
        response.on("data", (chunk: string) => (text += chunk));
        response.on("end", () => deliver(attempt, response.statusCode ?? 0, text));
        response.on("error", attempt.reject);
      });
      attempt.cancel = () => request.destroy();
      request.on("error", attempt.reject).end(attempt.body);
    },
  };
}
