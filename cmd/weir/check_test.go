package main

import (
	"context"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
)

// receiptingNode admits every check after the longest wait that it accepts, and passes on the calls that follow.
type receiptingNode struct {
	weirv1connect.UnimplementedLimiterServiceHandler
	calls chan string
}

func (receiptingNode) Check(_ context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	return &weirv1.CheckResponse{
		Allowed: new(true), Receipt: "opaque", Holder: "holder", WaitMs: r.GetMaxWaitMs(),
		Decisions: []*weirv1.Decision{{Policy: "monthly", Allowed: new(true), Overflow: "credits"}},
	}, nil
}

func (n receiptingNode) Settle(_ context.Context, r *weirv1.SettleRequest) (*weirv1.SettleResponse, error) {
	n.calls <- "settle " + r.GetReceipt()
	return &weirv1.SettleResponse{}, nil
}

func (n receiptingNode) Refund(_ context.Context, r *weirv1.RefundRequest) (*weirv1.RefundResponse, error) {
	n.calls <- "refund " + r.GetReceipt()
	return &weirv1.RefundResponse{}, nil
}

func (n receiptingNode) Release(_ context.Context, r *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error) {
	n.calls <- "release " + r.GetHolder()
	return &weirv1.ReleaseResponse{}, nil
}

func TestCommandsCarryTheReceipt(t *testing.T) {
	node := receiptingNode{calls: make(chan string, 2)}
	_, handler := weirv1connect.NewLimiterServiceHandler(node)
	server := httptest.NewServer(handler)
	defer server.Close()
	t.Setenv("WEIR_SERVER", server.URL)

	out, _ := typed(t, strings.Fields("check tenant=acme -o json"))
	assert.Contains(t, out, `"receipt": "opaque"`)
	out, _ = typed(t, strings.Fields("check tenant=acme"))
	assert.Contains(t, out, "went to credits")
	for _, command := range []string{"settle", "refund"} {
		_, rest := typed(t, []string{command, "tenant=acme", "--receipt", "opaque", "--cost", "1"})
		require.Empty(t, rest)
		assert.Equal(t, command+" opaque", <-node.calls)
	}

	require.Eventually(t, func() bool { // on a busy machine, the interrupt may come before the answer
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, interrupt)
		assert.Equal(t, failed, newCLI(nil, io.Discard, io.Discard).run(ctx, strings.Fields("check tenant=acme --wait 1h")))
		return len(node.calls) > 0
	}, time.Minute, time.Millisecond)
	require.Len(t, node.calls, 2)
	assert.Equal(t, []string{"refund opaque", "release holder"}, []string{<-node.calls, <-node.calls})
}

func TestABalanceAboveTheLimitNamesTopUps(t *testing.T) {
	for want, d := range map[string]*weirv1.Decision{
		"1000 of 1000 tokens left":               {Remaining: 1000, Limit: 1000, Unit: "tokens"},
		"1049 left (limit 1000 plus top-ups)":    {Remaining: 1049, Limit: 1000},
		"500 tokens left (limit 0 plus top-ups)": {Remaining: 500, Unit: "tokens"},
		"unlimited":                              {Unlimited: true},
	} {
		assert.Equal(t, want, balance(d))
	}
}

func TestADebtIsShownAsOwed(t *testing.T) {
	rows := decisionRows(&weirv1.Decision{Source: "unconfirmed", Parts: []*weirv1.RegionPart{
		{Region: "eu", Answered: new(true), Remaining: new(-8.3)}, {Region: "us"},
	}})
	assert.Equal(t, [][]string{{"  the limit may not be used up: other regions did not answer in time"}, {"  eu: 8.3 owed"}, {"  us: no answer"}}, rows[1:])
}
