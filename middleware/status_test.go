package middleware_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/middleware"
)

// echoLike has the shape of Echo's writer. The interop tests run the real frameworks.
type echoLike struct {
	http.ResponseWriter
	Status int
	hook   func()
}

func (w *echoLike) Before(hook func()) { w.hook = hook }

func (w *echoLike) WriteHeader(status int) {
	w.Status = status
	if w.hook != nil {
		w.hook()
	}
}

// ginLike has the shape of Gin's writer.
type ginLike struct {
	http.ResponseWriter
	status  int
	written bool
}

func (w *ginLike) WriteHeader(status int) { w.status = status }
func (w *ginLike) WriteHeaderNow()        { w.written = true }
func (w *ginLike) Status() int            { return w.status }
func (w *ginLike) Written() bool          { return w.written }

func TestRefundGetsTheStatusThatARouterSends(t *testing.T) {
	type writer = http.ResponseWriter
	// A step gets the router's own writer, and the one that the limiter passed on.
	type step func(own, passed writer)

	echo := func(w writer) writer { return &echoLike{ResponseWriter: w} }
	gin := func(w writer) writer { return &ginLike{ResponseWriter: w, status: http.StatusOK} }
	unknown := func(w writer) writer { return &loggingWriter{w} }
	nothing := func(_, _ writer) {}
	deny := func(_, passed writer) { passed.WriteHeader(http.StatusUnauthorized) }
	sendNow := func(own, _ writer) {
		if w, ok := own.(*ginLike); ok {
			w.WriteHeaderNow()
		}
	}
	denyOnOwn := func(own, _ writer) { own.WriteHeader(http.StatusUnauthorized) }

	for name, c := range map[string]struct {
		router              func(writer) writer
		handler, afterwards step
		want                []int
	}{
		"Echo answers an error":        {echo, nothing, deny, []int{401, 401}},
		"Echo keeps its writer":        {echo, denyOnOwn, nothing, []int{401, 401}},
		"Echo restores its writer":     {echo, nothing, denyOnOwn, []int{401, 401}},
		"Echo sends nothing":           {echo, nothing, nothing, []int{200, 200}},
		"Gin sets a status":            {gin, denyOnOwn, nothing, []int{401, 401}},
		"Gin sends 200":                {gin, sendNow, nothing, []int{200, 200}},
		"Gin answers an error":         {gin, nothing, denyOnOwn, nil},
		"another router answers late":  {unknown, nothing, deny, []int{200, 401}},
		"another router sends nothing": {unknown, nothing, nothing, []int{200, 200}},
	} {
		t.Run(name, func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				statuses := make(chan int, 4)
				l := middleware.New(middleware.Config{Node: node(t), Refund: func(_ *http.Request, status int) middleware.Portion {
					statuses <- status
					return middleware.RefundNothing
				}})

				for range 2 {
					ctx, cancel := context.WithCancel(t.Context())
					own := c.router(httptest.NewRecorder())
					var passed writer
					l.HTTP(http.HandlerFunc(func(w writer, _ *http.Request) {
						passed = w
						c.handler(own, passed)
					})).ServeHTTP(own, httptest.NewRequestWithContext(ctx, http.MethodPost, "/login", nil))

					cancel() // as a timeout middleware does when it returns
					time.Sleep(100 * time.Millisecond)
					c.afterwards(own, passed)
					time.Sleep(time.Minute)
				}

				var got []int
				for len(statuses) > 0 {
					got = append(got, <-statuses)
				}
				assert.Equal(t, c.want, got)
			})
		})
	}
}
