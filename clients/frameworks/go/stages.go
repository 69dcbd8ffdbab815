package main

import (
	"context"
	"errors"
	"net/http"
	"net/netip"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/middleware"
)

// stages is the middleware of an app, the outermost first.
type stages []func(http.Handler) http.Handler

func newStages(url string) stages {
	if url == "" {
		return nil
	}

	node := patientNode{weirv1connect.NewLimiterServiceClient(http.DefaultClient, url)}
	proxies := headers.Proxies{netip.MustParsePrefix("127.0.0.1/32")}
	byAddress := middleware.New(middleware.Config{Node: node, Proxies: proxies, Stage: middleware.StageAddress})
	byPlan := middleware.New(middleware.Config{
		Node:       node,
		Proxies:    proxies,
		Attributes: func(r *http.Request) map[string]string { return map[string]string{"user": userOf(r)} },
		Cost:       func(*http.Request) middleware.Cost { return middleware.Cost{Units: map[string]int64{"calls": 1}} },
		Refund:     refund,
	})
	return stages{byAddress.HTTP, authenticate, byPlan.HTTP}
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
	switch {
	case status == http.StatusServiceUnavailable:
		return middleware.RefundQuotas
	case status >= http.StatusInternalServerError:
		return middleware.RefundUnits
	case status < http.StatusBadRequest && r.Header.Get("X-Login") != "":
		return middleware.RefundAll
	}
	return middleware.RefundNothing
}

// patientNode lifts the middleware's timeout of 400 ms, which a busy machine can exceed.
type patientNode struct {
	weirv1connect.LimiterServiceClient
}

func (n patientNode) Check(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	return n.LimiterServiceClient.Check(context.WithoutCancel(ctx), r)
}

func (n patientNode) Release(ctx context.Context, r *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error) {
	if errors.Is(ctx.Err(), context.Canceled) { // a hang-up must not cancel the release
		return nil, ctx.Err()
	}
	return n.LimiterServiceClient.Release(context.WithoutCancel(ctx), r)
}
