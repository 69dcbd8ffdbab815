package main

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/weirhq/weir/headers"
)

// longestRetrySeconds is the longest Retry-After that an SDK should sleep through.
const longestRetrySeconds = 60

var errorTypes = map[string]string{
	"RATE_LIMITED": "rate_limit_error", "QUOTA_EXCEEDED": "insufficient_quota", "BLOCKED": "permission_error",
	"MISSING_KEY": "invalid_request_error", "INVALID_REQUEST": "invalid_request_error", "UNAVAILABLE": "server_error",
}

// refuse answers in OpenAI's error format.
func refuse(w http.ResponseWriter, _ *http.Request, p headers.Problem) {
	passesSoon := p.Status == http.StatusTooManyRequests && p.RetryAfterSeconds > 0 && p.RetryAfterSeconds <= longestRetrySeconds
	if !passesSoon && p.Status < http.StatusInternalServerError {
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
