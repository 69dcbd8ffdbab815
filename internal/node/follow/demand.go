package follow

import (
	"context"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/failover"
)

// keepReporting reports now, at each interval and at each roll call.
func (f *Follower) keepReporting(ctx context.Context, c weirv1connect.CoordinatorServiceClient, rollCall <-chan struct{}) {
	f.awaitAdmission(ctx)
	for ctx.Err() == nil {
		background.Run(func() { f.report(ctx, c) })
		select {
		case <-ctx.Done():
		case <-rollCall:
		case <-time.After(f.ReportInterval):
		}
	}
}

// report tells the demand since the last report.
func (f *Follower) report(ctx context.Context, c weirv1connect.CoordinatorServiceClient) {
	demand := f.Limiter.Demand()
	for policy := range demand {
		demand[policy] /= time.Since(f.reported).Seconds()
	}
	f.reported = time.Now()
	call, cancel := context.WithTimeout(ctx, failover.Timeout)
	defer cancel()
	if _, err := c.Report(call, &weirv1.ReportRequest{Node: f.Name, Region: f.Region, Demand: demand}); err != nil && ctx.Err() == nil {
		f.log.WarnTo(ctx, f.Logger, "cannot report demand; shares are not rebalanced", "error", err)
	}
}
