package quota

// fieldHelp is what an editor shows for each field of a policy file. docs/policies.md has the full rules.
var fieldHelp = map[string]string{
	"policies": "The policies. A request passes only if every matching policy admits it.",

	"id":              "Name in Redis keys, headers, metrics and logs: 1 to 64 letters, digits or _ . : / -",
	"description":     "A note of up to 1,000 bytes.",
	"match":           "Conditions that must all hold, such as { plan: [free, trial], route: POST /login }. Default: every request.",
	"except":          "Conditions as in match, or a list of them. A request that meets all conditions of one entry is exempt.",
	"ignoreRouteCase": "Treat /LOGIN like /login. Default: false.",
	"key":             "Attributes to count by, such as customer or [tenant, apiKey]. Default: all requests share one limit.",
	"ipv4Prefix":      "Count an IPv4 address in ip by its network of this length, 8 to 31. Default: each address.",
	"ipv6Prefix":      "Count an IPv6 address in ip by its network of this length, 8 to 64. Default: each client.",
	"onMissingKey":    "For requests that lack a key attribute: share one limit (default), skip this policy, or deny.",
	"secret":          "Attributes of key to show only as a digest. apiKey is always secret.",
	"algorithm":       "token-bucket (default) for API rate limits, sliding-log for logins, concurrency for requests in flight, or quota for plans that you sell.",
	"limit":           `A rate, such as "100/min, burst 20" or "10000 per month". A plain number is the limit per window, per period or in flight.`,
	"unit":            "Token buckets and quotas: the named cost to count, such as tokens. Default: the request's cost.",
	"unlimited":       "Admit everything. Replaces the capacity, rate or limit. An unlimited quota is still counted.",
	"shadow":          "Decide and report, but deny nothing. Default: false.",

	"capacity":        "Token buckets: the burst size. 0 admits nothing.",
	"burst":           "Token buckets: the burst size for the rate in limit.",
	"refillPerSecond": "Token buckets: the sustained rate per second. Give only one refill rate.",
	"refillPerMinute": "Token buckets: the sustained rate per minute. Give only one refill rate.",
	"refillPerHour":   "Token buckets: the sustained rate per hour. Give only one refill rate.",
	"refillPerDay":    "Token buckets: the sustained rate per day. Give only one refill rate.",
	"enforcement":     "Token buckets and quotas: exact (default), or leased, which lets nodes decide from memory for very busy subjects.",
	"subBuckets":      "Token buckets: spread a subject that is too busy for one Redis shard over this many buckets, up to 64.",
	"maxWait":         "Token buckets: let checks wait in line for up to this long, 1ms to 24h. Default: no line.",

	"window":  "Sliding logs: the length of the window, such as 15m.",
	"lockFor": "Sliding logs: how long to keep denying after the request that fills the log, such as 30m. Default: no lock.",
	"lease":   "Concurrency limits: the time after which a slot that was neither renewed nor released is freed, at least 1s. Default: 30s.",

	"period":   "Quotas: the calendar period. Weeks start on Monday, and lifetime never resets.",
	"timeZone": "Quotas: the IANA zone in which periods start, such as Europe/Berlin. Default: UTC.",
	"resetDay": "Monthly quotas: the billing day, 1 to 31. A shorter month uses its last day. Default: 1.",
	"meter":    "Quotas: the name under which usage is counted. Quotas with the same meter share usage. Default: the id.",
	"notifyAt": "Quotas: percentages of the limit that send an event, such as [80, 100].",
	"soft":     "Quotas: count past the limit and deny nothing. Default: false.",
	"overflow": "Quotas: the id of the quota that takes a cost which does not fit this one, such as prepaid credits.",

	"denial":  "Your own message, link and status for a limit that is used up.",
	"message": "One line of plain text for the client, up to 300 bytes.",
	"url":     "An http or https link for the client, up to 200 bytes.",
	"status":  "The HTTP status of the denial. Default: 429.",

	"onStoreFailure": "When Redis does not answer in time: local enforces the limit from the nodes' memory, open admits, and closed denies.",
	"scope":          "global (default) is one limit for all regions. With regional, each region has the whole limit. With replicated, it also charges the others afterwards.",
	"borrowWait":     "How long a check may wait for other regions, at most 2s. Default: 300ms for rate limits.",
	"overdraft":      "false keeps a tighter limit when another region or Redis does not answer in time, but can deny customers who are within it.",
}
