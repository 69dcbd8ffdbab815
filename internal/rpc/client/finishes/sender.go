package finishes

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/finish"
	"github.com/weirhq/weir/internal/rpc/callinfo"
	"github.com/weirhq/weir/internal/rpc/client/nodes"
	"github.com/weirhq/weir/quota"
)

// askAgainAfter this long, a node that had no Finish may have been upgraded.
const askAgainAfter = time.Minute

// Finisher is the Finish of a node.
type Finisher func(context.Context, *weirv1.FinishRequest) (*weirv1.FinishResponse, error)

// sender makes one attempt for a batch: with Finish, or with the three calls of a node that lacks it.
type sender struct {
	node     finish.Node
	finisher Finisher
	// unbilled is nil, except in weir proxy.
	unbilled func(Cause)
	// missingSince is the Unix time, in nanoseconds, at which a node last had no Finish.
	missingSince atomic.Int64
}

// recorder takes the result for an entry, after which the sender does not touch that entry.
type recorder func(context.Context, *entry, finish.Result)

// send records a result for each entry.
func (s *sender) send(batch []*entry, record recorder) {
	if s.finisher != nil && time.Since(time.Unix(0, s.missingSince.Load())) > askAgainAfter {
		batch = s.sendTogether(batch, record)
	}

	background.Parallel(batch, func(_ int, e *entry) {
		ctx, cancel := attemptContext(e)
		defer cancel()

		r := finish.Result{Release: background.ErrPanic, Correction: background.ErrPanic}
		background.Run(func() { r = finish.Apply(ctx, s.node, s.refundingFailure(e.Check)) })
		if e.Check.GetUndecided() && r.Correction == nil {
			s.countUnbilled(OldNode)
		}
		record(ctx, e, r)
	})
}

// sendTogether returns the entries that need calls of their own.
func (s *sender) sendTogether(batch []*entry, record recorder) (alone []*entry) {
	ctx, cancel := attemptContext(batch...)
	defer cancel()

	var sent []*entry
	var encoded [][]byte
	for _, e := range batch {
		check, err := proto.Marshal(e.Check) // one by one, since text that is not UTF-8 would fail them all
		if err != nil {
			record(ctx, e, failure(fmt.Errorf("%w: %w", quota.ErrInvalid, err)))
			continue
		}
		sent = append(sent, e)
		encoded = append(encoded, check)
	}
	if len(sent) == 0 {
		return nil
	}

	var res *weirv1.FinishResponse
	err := background.Try(func() (err error) {
		res, err = s.finisher(ctx, nodes.BatchOf(&weirv1.FinishRequest{}, encoded))
		return err
	})
	if err == nil && len(res.GetResults()) != len(sent) {
		err = errors.New("the node's answer lacks results")
	}
	if s.lacksFinish(ctx, err) {
		s.missingSince.Store(time.Now().UnixNano())
		return sent
	}

	for i, e := range sent {
		if err != nil {
			record(ctx, e, failure(err))
		} else {
			record(ctx, e, resultOf(res.GetResults()[i]))
		}
	}
	return nil
}

// attemptContext has the values of a lone entry's request, such as its trace.
func attemptContext(batch ...*entry) (context.Context, context.CancelFunc) {
	ctx := context.Background()
	if len(batch) == 1 && batch[0].ctx != nil {
		ctx = callinfo.Hide(context.WithoutCancel(batch[0].ctx))
	}
	return context.WithTimeout(ctx, nodes.CorrectionTimeout)
}

func resultOf(r *weirv1.FinishResult) finish.Result {
	if r.GetError() != "" {
		return failure(connect.NewError(connect.Code(r.GetCode()), errors.New(r.GetError())))
	}
	return finish.Result{Corrections: r.GetCorrections(), Warnings: r.GetWarnings()}
}

func failure(err error) finish.Result { return finish.Result{Release: err, Correction: err} }
