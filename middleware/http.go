package middleware

import (
	"errors"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/weirhq/weir/headers"
)

// HTTP checks each request, and adds the RateLimit fields to each response. A denied
// request gets 429 with Retry-After; callers of Connect and gRPC get
// resource_exhausted with a google.rpc.RetryInfo.
func (l *Limiter) HTTP(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := l.admit(r.Context(), r)
		defer a.release()
		l.watchHTTP(r.Context(), w.Header(), a)
		for _, h := range a.res.GetHeaders() {
			w.Header().Set(h.GetName(), h.GetValue())
		}
		if a.refusal != nil {
			refuse(w, r, *a.refusal)
			return
		}
		if l.config.Corrections {
			r = r.WithContext(a.attach(r.Context()))
		}
		next.ServeHTTP(w, r)
	})
}

// Without the header, a POST of JSON may be anybody's.
var callers = connect.NewErrorWriter(connect.WithRequireConnectProtocolHeader())

func refuse(w http.ResponseWriter, r *http.Request, p headers.Problem) {
	if !callers.IsSupported(r) {
		p.Write(w)
		return
	}
	e := connect.NewError(codeOf(p), errors.New(p.Detail))
	if p.RetryAfterSeconds > 0 {
		if d, err := connect.NewErrorDetail(retryInfo(p)); err == nil {
			e.AddDetail(d)
		}
	}
	_ = callers.Write(w, r, e)
}

func retryInfo(p headers.Problem) *errdetails.RetryInfo {
	return &errdetails.RetryInfo{RetryDelay: &durationpb.Duration{Seconds: p.RetryAfterSeconds}}
}

// codeOf returns a problem's code, which Connect and gRPC number alike.
func codeOf(p headers.Problem) connect.Code {
	switch p.Status {
	case http.StatusServiceUnavailable:
		return connect.CodeUnavailable
	case http.StatusBadRequest:
		return connect.CodeInvalidArgument
	}
	return connect.CodeResourceExhausted
}
