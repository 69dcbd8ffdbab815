// Calls Weir without middleware.

import { Weir } from "@weirhq/client";

const weir = new Weir("localhost:8081");

// Charge an estimate, and correct it afterwards.
const result = await weir.check({ job: "chat", tenant: "acme" }, { costs: { tokens: 2000 } });
console.log(result.reason, result.remaining);
if (result.allowed) {
  for (const { charged } of await weir.settle(result, { costs: { tokens: 2500 } })) console.log("charged", charged);
}

// Hold a concurrency slot for as long as the callback runs.
const job = { job: "export", tenant: "acme" };
await weir.hold(job, async () => console.log((await weir.check(job)).reason));
