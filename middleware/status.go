package middleware

import (
	"context"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/rpc/client"
)

const wrapTheRouter = "wrap the whole router in Limiter.HTTP"

// ginWriter is the writer of Gin, whose handlers write past any wrapper.
type ginWriter interface {
	Status() int
	Written() bool
	WriteHeaderNow()
}

// echoWriter is the writer of Echo, which answers a handler's error after all middleware has
// returned.
type echoWriter interface{ Before(func()) }

// statusWatch passes the status of one HTTP response to Config.Refund.
type statusWatch struct {
	limiter   *Limiter
	admission *admission
	request   *http.Request
	outer     http.ResponseWriter

	sent atomic.Pointer[int]
	// onLate takes a status that is sent after the handler has returned.
	onLate atomic.Pointer[func(status int)]
}

// serveAndRefund runs an HTTP handler, and applies Config.Refund to the status of its response.
func (l *Limiter) serveAndRefund(next http.Handler, w http.ResponseWriter, r *http.Request, a *admission) {
	s := &statusWatch{limiter: l, admission: a, request: r, outer: w}
	s.watchEcho()

	panicked := true
	defer func(ctx context.Context) { s.finish(ctx, panicked) }(r.Context())
	next.ServeHTTP(beforeResponse(w, s.record), r)
	panicked = false
}

func (s *statusWatch) record(status int) {
	if s.sent.Load() != nil {
		return
	}

	s.sent.Store(new(status))
	if late := s.onLate.Load(); late != nil {
		(*late)(status)
	}
}

// watchEcho records a status that is written to Echo's own writer, which has no method to read it.
func (s *statusWatch) watchEcho() {
	echo, ok := findWriter[echoWriter](s.outer)
	response := reflect.Indirect(reflect.ValueOf(echo))
	if !ok || response.Kind() != reflect.Struct {
		return
	}

	if status := response.FieldByName("Status"); status.CanInt() {
		echo.Before(func() { s.record(int(status.Int())) })
	}
}

// finish runs when the handler has ended. If it wrote nothing, the status depends on the router.
func (s *statusWatch) finish(ctx context.Context, panicked bool) {
	if hidesErrors(s.outer.Header().Get("Content-Type")) {
		return
	}

	_, inEcho := findWriter[echoWriter](s.outer)
	gin, inGin := findWriter[ginWriter](s.outer)
	switch sent := s.sent.Load(); {
	case sent != nil:
		s.refund(ctx, *sent)
	case inGin && strings.EqualFold(s.request.Header.Get("Upgrade"), "websocket"):
		// Gin reports 200 for a hijacked connection.
	case inGin && gin.Written():
		s.refund(ctx, gin.Status())
	case ctx.Err() != nil:
		// The caller has left without a response.
	case panicked:
		s.refund(ctx, http.StatusInternalServerError)
	case inGin && gin.Status() != http.StatusOK:
		s.refund(ctx, gin.Status())
	case inGin:
		s.awaitGin(ctx, gin)
	case inEcho || s.limiter.routerAnswersLate.Load():
		s.awaitStatus(ctx)
	default:
		s.assumeOK(ctx)
	}
}

// awaitGin refunds by the status that Gin sends when all its middleware has returned. Until then,
// its 200 may be the handler's answer, or the default that an error handler is about to replace.
func (s *statusWatch) awaitGin(ctx context.Context, gin ginWriter) {
	field := serverWriterOf(reflect.ValueOf(gin))
	if !field.CanSet() {
		s.limiter.log.Warn(ctx, "Config.Refund cannot see a status that Gin sends later, so the request stays charged; "+wrapTheRouter)
		return
	}

	s.onLate.Store(new(func(status int) { s.refund(ctx, status) }))
	server, _ := reflect.TypeAssert[http.ResponseWriter](field)
	field.Set(reflect.ValueOf(beforeResponse(server, s.record)))
}

// serverWriterOf returns the http.ResponseWriter that Gin's writer embeds, or an invalid value.
// The writers of Gin's middleware embed Gin's under the same name.
func serverWriterOf(writer reflect.Value) reflect.Value {
	writer = reflect.Indirect(writer)
	if writer.Kind() != reflect.Struct {
		return reflect.Value{}
	}

	switch field := writer.FieldByName("ResponseWriter"); {
	case field.Kind() != reflect.Interface:
		return reflect.Value{}
	case field.Type() == reflect.TypeFor[http.ResponseWriter]():
		return field
	default:
		return serverWriterOf(field.Elem())
	}
}

// awaitStatus refunds by the status that the router sends, or by 200 if it sends none.
func (s *statusWatch) awaitStatus(ctx context.Context) {
	done := s.admission.AwaitsStatus()
	var once sync.Once
	refund := func(status int) {
		once.Do(func() {
			defer done()
			s.refund(ctx, status)
		})
	}

	stop := context.AfterFunc(ctx, func() {
		time.Sleep(client.LateStatusWait)
		background.Run(func() { refund(http.StatusOK) })
	})
	s.onLate.Store(new(func(status int) {
		stop()
		refund(status)
	}))
}

// assumeOK refunds by the 200 that net/http sends. If that proves wrong, later requests wait.
func (s *statusWatch) assumeOK(ctx context.Context) {
	s.refund(ctx, http.StatusOK)

	s.onLate.Store(new(func(status int) {
		if status != http.StatusOK {
			s.limiter.routerAnswersLate.Store(true)
			s.limiter.log.Warn(ctx, "Config.Refund got 200, but the router sent another status later; "+wrapTheRouter, "status", status)
		}
	}))
}

func (s *statusWatch) refund(ctx context.Context, status int) {
	if status >= http.StatusOK {
		s.limiter.refundByStatus(ctx, s.request, s.admission, status)
	}
}

// findWriter returns the first T among w and the writers that it wraps.
func findWriter[T any](w http.ResponseWriter) (T, bool) {
	for {
		found, ok := w.(T)
		wrapper, wraps := w.(interface{ Unwrap() http.ResponseWriter })
		if ok || !wraps {
			return found, ok
		}
		w = wrapper.Unwrap()
	}
}
