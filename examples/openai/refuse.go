package main

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"github.com/weirhq/weir/headers"
)

// longestRetrySeconds is the longest Retry-After that an SDK should sleep through.
const longestRetrySeconds = 60

var errorTypes = map[string]string{
	"RATE_LIMITED": "rate_limit_error", "QUOTA_EXCEEDED": "insufficient_quota", "BLOCKED": "permission_error",
	"MISSING_KEY": "invalid_request_error", "INVALID_REQUEST": "invalid_request_error", "UNAVAILABLE": "server_error",
}

// reservedRetrySeconds is the wait for other requests to return what they have reserved and not used.
const reservedRetrySeconds = 2

// deny answers a request that its check did not admit.
func deny(w http.ResponseWriter, r *http.Request, p headers.Problem) {
	if lacksBudget(p, w.Header()) && !passesSoon(p) && callOf(r).reservation.metOthers() {
		p = headers.Problem{
			Status: http.StatusTooManyRequests, Code: "RATE_LIMITED", Policy: p.Policy, RetryAfterSeconds: reservedRetrySeconds,
			Detail: "Your other requests have reserved too much of the budget. Try again when they have finished.",
		}
		w.Header().Set("Retry-After", strconv.Itoa(reservedRetrySeconds))
	}
	refuse(w, r, p)
}

// lacksBudget reports whether a settlement can lift a denial. The limit that denied comes first in RateLimit-Policy.
func lacksBudget(p headers.Problem, h http.Header) bool {
	limit, _, _ := strings.Cut(h.Get("RateLimit-Policy"), ",")
	settled := strings.Contains(limit, `;qu="tokens"`) || strings.Contains(limit, `;qu="micros"`)
	refills := p.Code == "RATE_LIMITED" && p.RetryAfterSeconds > 0
	return settled && (refills || p.Code == "QUOTA_EXCEEDED")
}

func passesSoon(p headers.Problem) bool {
	return p.Status == http.StatusTooManyRequests && p.RetryAfterSeconds > 0 && p.RetryAfterSeconds <= longestRetrySeconds
}

// refuse answers in OpenAI's error format.
func refuse(w http.ResponseWriter, _ *http.Request, p headers.Problem) {
	if !passesSoon(p) && p.Status < http.StatusInternalServerError {
		w.Header().Set("X-Should-Retry", "false")
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(p.Status)
	type apiError struct {
		Message string  `json:"message"`
		Type    string  `json:"type"`
		Param   *string `json:"param"`
		Code    string  `json:"code"`
		Policy  string  `json:"policy,omitempty"`
	}
	e := apiError{Message: strings.TrimSpace(p.Detail + " " + p.URL), Type: errorTypes[p.Code], Code: p.Code, Policy: p.Policy}
	_ = json.NewEncoder(w).Encode(map[string]apiError{"error": e}) //nolint:errchkjson // fails only if the client has gone
}
