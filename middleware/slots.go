package middleware

import (
	"cmp"
	"context"
	"sync"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/nodeapi"
	"github.com/weirhq/weir/quota"
)

// renewalsPerLease lets one renewal fail without losing the slot.
const renewalsPerLease = 3

// hold renews the concurrency slots of a check until the returned function releases them.
func (l *Limiter) hold(ctx context.Context, check *weirv1.CheckRequest, lease time.Duration) (release func()) {
	var renewing sync.WaitGroup
	ended := make(chan struct{})
	if node, ok := l.config.Node.(nodeapi.Renewer); ok {
		renewing.Go(func() {
			tick := time.Tick(cmp.Or(lease, quota.DefaultLease) / renewalsPerLease) // a program's own Node may report no lease
			for {
				select {
				case <-ended:
					return
				case <-tick:
					background.Run(func() { l.renew(ctx, node, check) })
				}
			}
		})
	}
	return func() {
		close(ended)
		renewing.Wait() // a renewal after the release would take the slots again
		l.release(ctx, check)
	}
}

// releaseWait is how long the end of a response waits for the release of its slots.
const releaseWait = 50 * time.Millisecond

// waitBriefly returns a function that starts a release once, and waits for it for releaseWait at most.
// The channel is closed when the release has ended.
func (l *Limiter) waitBriefly(release func()) (start func(), freed <-chan struct{}) {
	done := make(chan struct{})
	return sync.OnceFunc(func() {
		go background.Run(func() {
			defer close(done)
			release()
		})

		select {
		case <-done:
		case <-time.After(releaseWait):
			l.lateSlots.addRelease(done)
		}
	}), done
}

func (l *Limiter) renew(ctx context.Context, node nodeapi.Renewer, check *weirv1.CheckRequest) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := node.Renew(ctx, &weirv1.RenewRequest{Attributes: check.GetAttributes(), Holder: check.GetHolder()})
	if !res.GetHeld() {
		l.log.Warn(ctx, "a concurrency slot was not renewed; the request continues", "route", check.GetAttributes()["route"], "error", err)
	}
}

func (l *Limiter) release(ctx context.Context, check *weirv1.CheckRequest) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// If this fails, the slots are freed when their lease ends.
	_, _ = l.config.Node.Release(ctx, &weirv1.ReleaseRequest{Attributes: check.GetAttributes(), Holder: check.GetHolder()})
}
