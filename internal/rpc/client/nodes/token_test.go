package nodes

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
)

func TestANewTokenReachesCallsAndBatches(t *testing.T) {
	_, service := weirv1connect.NewLimiterServiceHandler(scriptedNode{script: func(s *bidiStream) error {
		batched := &weirv1.CheckResponse{Holder: "batched"}
		return s.Send(&weirv1.CheckBatchResponse{Results: []*weirv1.CheckResult{{Response: batched}, {Check: 1, Response: batched}}})
	}})
	var token, seen atomic.Value
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen.Store(r.Header.Get("Authorization"))
		r.Header.Set("Authorization", "Bearer secret")
		service.ServeHTTP(w, r)
	}))
	s.Config.Protocols = &http.Protocols{}
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	defer s.Close()

	config := DialConfig{URLs: []string{s.URL}, TokenFunc: func() string { return fmt.Sprint(token.Load()) }}
	client, err := Dial(config)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	for _, current := range []string{"first", "second"} {
		token.Store(current + "\n")
		_, _ = client.Release(ctx, &weirv1.ReleaseRequest{})
		assert.Equal(t, "Bearer "+current, seen.Swap(""))

		awaitStreams(ctx, t, client.batcher)
		answers := together(ctx, t, client.batcher, 2)
		assert.Equal(t, []string{"batched", "batched"}, []string{<-answers, <-answers})
		assert.Equal(t, "Bearer "+current, seen.Load())
	}

	config.Token = "fixed"
	_, err = Dial(config)
	assert.ErrorContains(t, err, "set only one")
}
