export { resultOf, type MiddlewareOptions } from "./admission.js";
export { hashApiKey } from "./attributes.js";
export type { Attributes, Cost } from "./charge.js";
export { Weir, type AcquireOptions, type CheckOptions, type Slot, type WeirOptions } from "./client.js";
export { DeniedError, InvalidRequestError, UnavailableError, WeirError } from "./errors.js";
export { rateLimit, type NodeRequest, type NodeResponse } from "./express.js";
export { withRateLimit, type FetchOptions } from "./fetch.js";
export type { Correction, Decision, Reason, Result } from "./result.js";
