package middleware_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/weirhq/weir/embedded"
	"github.com/weirhq/weir/middleware"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// Each API key has a limit of its own.
func ExampleLimiter_HTTP() {
	policies, _ := quota.Parse([]byte(`policies: [{ id: api, key: [apiKey], limit: 2/day, onStoreFailure: local }]`))
	node := embedded.New(regional.NewMemory(), policies, nil) // in production: middleware.DialNodes
	defer node.Close()

	limiter := middleware.New(middleware.Config{Node: node, KeyHeader: "X-Api-Key"})
	service := limiter.HTTP(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "ok") }))

	for _, key := range []string{"anna", "anna", "anna", "ben"} {
		request := httptest.NewRequestWithContext(context.Background(), http.MethodGet, "/items", nil)
		request.Header.Set("X-Api-Key", key)
		response := httptest.NewRecorder()
		service.ServeHTTP(response, request)
		fmt.Println(key, response.Code)
	}
	// Output:
	// anna 200
	// anna 200
	// anna 429
	// ben 200
}

// A request reserves 1,000 rows, and is charged the 300 that it used. The third finds only 900 left.
func ExampleSettle() {
	policies, _ := quota.Parse([]byte(`policies: [{ id: rows, key: [ip], unit: rows, limit: 1500/day, onStoreFailure: local }]`))
	node := embedded.New(regional.NewMemory(), policies, nil) // in production: middleware.DialNodes
	defer node.Close()

	rows := func(n int64) middleware.Cost { return middleware.Cost{Units: map[string]int64{"rows": n}} }
	limiter := middleware.New(middleware.Config{Node: node, Corrections: true, Cost: func(*http.Request) middleware.Cost { return rows(1000) }})
	service := limiter.HTTP(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if err := middleware.Settle(r.Context(), rows(300)); err != nil {
			fmt.Println("the estimate stays charged:", err)
		}
	}))

	for range 3 {
		response := httptest.NewRecorder()
		service.ServeHTTP(response, httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/exports", nil))
		fmt.Println(response.Code)
	}
	// Output:
	// 200
	// 200
	// 429
}

// A request that the service fails to serve costs the caller nothing.
func ExampleRefund() {
	policies, _ := quota.Parse([]byte(`policies: [{ id: api, key: [ip], limit: 1/day, onStoreFailure: local }]`))
	node := embedded.New(regional.NewMemory(), policies, nil) // in production: middleware.DialNodes
	defer node.Close()

	limiter := middleware.New(middleware.Config{Node: node, Corrections: true})
	service := limiter.HTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broken" {
			if err := middleware.Refund(r.Context()); err != nil {
				fmt.Println("the request stays charged:", err)
			}
			w.WriteHeader(http.StatusBadGateway)
		}
	}))

	for _, path := range []string{"/broken", "/items", "/items"} {
		response := httptest.NewRecorder()
		service.ServeHTTP(response, httptest.NewRequestWithContext(context.Background(), http.MethodGet, path, nil))
		fmt.Println(path, response.Code)
	}
	// Output:
	// /broken 502
	// /items 200
	// /items 429
}

// A worker waits up to a second for each turn, and gives up if the next is further away.
func ExampleLimiter_Acquire() {
	policies, _ := quota.Parse([]byte(`policies: [{ id: mail, match: { job: mail }, limit: 2/day, onStoreFailure: local }]`))
	node := embedded.New(regional.NewMemory(), policies, nil) // in production: middleware.DialNodes
	defer node.Close()

	limiter := middleware.New(middleware.Config{Node: node})
	for range 3 {
		permit, err := limiter.Acquire(context.Background(), map[string]string{"job": "mail"}, middleware.Cost{}, time.Second)
		if denied, ok := errors.AsType[*middleware.DeniedError](err); ok {
			fmt.Println("denied by", denied.Response.GetDecisions()[0].GetPolicy())
			return
		} else if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println("sent")
		permit.Release()
	}
	// Output:
	// sent
	// sent
	// denied by mail
}
