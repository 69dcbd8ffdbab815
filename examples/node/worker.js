// Checks every request to a Cloudflare Worker.

import { Weir, withRateLimit } from "@weirhq/client";

const weir = new Weir("https://weir.example:8081");
const peer = (request) => request.headers.get("CF-Connecting-IP");
export default { fetch: withRateLimit(weir, () => Response.json([]), { peer }) };
