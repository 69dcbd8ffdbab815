package main

import (
	"context"
	"net/http"
	"net/netip"
	"os"
	"time"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/middleware"
)

const timeout = 30 * time.Second

// stages is the middleware of an app, the outermost first.
type stages []func(http.Handler) http.Handler

func newStages(url string) (stages, error) {
	if url == "" {
		return stages{}, nil
	}

	node, err := middleware.DialNodes(middleware.DialConfig{URLs: []string{url}, HTTPClient: &http.Client{Transport: patient{}}})
	if err != nil {
		return nil, err
	}

	proxies := headers.Proxies{netip.MustParsePrefix("127.0.0.1/32")}
	byAddress := middleware.New(middleware.Config{Node: node, CheckTimeout: timeout, Proxies: proxies, Stage: middleware.StageAddress})
	plan := middleware.Config{
		Node:         node,
		CheckTimeout: timeout,
		Corrections:  true,
		Proxies:      proxies,
		Attributes:   func(r *http.Request) map[string]string { return map[string]string{"user": userOf(r)} },
		Cost:         func(*http.Request) middleware.Cost { return costOf(1) },
	}
	if os.Getenv("NO_REFUND") == "" {
		plan.Refund = refund
	}
	return stages{byAddress.HTTP, authenticate, middleware.New(plan).HTTP}, nil
}

func costOf(calls int64) middleware.Cost {
	return middleware.Cost{Units: map[string]int64{"calls": calls}}
}

func userOf(r *http.Request) string { return r.Header.Get("X-User") }

func authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if userOf(r) == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func refund(r *http.Request, status int) middleware.Portion {
	login := r.Header.Get("X-Login") != ""
	switch {
	case login && status < http.StatusBadRequest:
		return middleware.RefundAll
	case login:
		return middleware.RefundNothing
	case status == http.StatusServiceUnavailable:
		return middleware.RefundQuotas
	case status >= http.StatusInternalServerError:
		return middleware.RefundUnits
	}
	return middleware.RefundNothing
}

// patient lifts the node's deadline of 400 ms, which a busy machine can exceed.
type patient struct{}

func (patient) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(context.WithoutCancel(r.Context()))
	r.Header.Del("Connect-Timeout-Ms")
	return http.DefaultTransport.RoundTrip(r)
}
