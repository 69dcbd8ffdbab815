package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// HotKey is the traffic of one limit.
type HotKey struct {
	quota.Limit
	// Attributes of one of its checks, including secret ones.
	Attributes map[string]string
	// Denied includes the checks that a shadow policy would have denied.
	Checks, Denied int64
}

// Top counts the checks that arrive while it runs, and those that are denied, by store key.
func (l *Limiter) Top(ctx context.Context, d time.Duration) (requests, denials map[string]int64) {
	requests, denials = map[string]int64{}, map[string]int64{}
	for _, k := range l.hotKeys.Count(ctx, d) {
		if requests[k.Key] += k.Checks; k.Denied > 0 {
			denials[k.Key] += k.Denied
		}
	}
	return requests, denials
}

// SampleKeys is Top for continuous use. It counts the first 256 admitted and 256 denied checks exactly
// and estimates the rest, so its work and memory grow with the logarithm of the traffic.
func (l *Limiter) SampleKeys(ctx context.Context, d time.Duration) []*HotKey {
	var keys []*HotKey
	for _, k := range l.hotKeys.Sample(ctx, d) {
		keys = append(keys, (*HotKey)(k))
	}
	return keys
}
