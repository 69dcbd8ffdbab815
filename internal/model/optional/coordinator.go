package optional

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/fill"
	"github.com/weirhq/weir/internal/model/report"
)

// FillBackend is a policystore.Backend that can start a rate limit afresh for all its subjects.
type FillBackend interface{ Fills() fill.Rows }

// QuotaHistory is a policystore.Backend that reads the quotas of past revisions without the other
// policies. Revision is the type of package policystore, which imports this one.
type QuotaHistory[Revision any] interface {
	// PastQuotas visits every revision, newest first, with a JSON array of at least its quotas.
	PastQuotas(ctx context.Context, visit func(Revision, []byte) error) error
}

// BacklogKeeper is a usage.Store that tells all coordinators how far each node's reports are
// behind.
type BacklogKeeper interface{ Backlogs() report.BacklogStore }

// UsageDeleter is a usage.Store that can delete single records.
type UsageDeleter interface {
	Delete(ctx context.Context, keys []string) error
}

// SharedOutbox is a usage.Store whose events other coordinators may deliver.
type SharedOutbox interface {
	// EventPending reports whether an event exists and is not finished.
	EventPending(ctx context.Context, id string) (bool, error)
	// HastenRetry makes one failed event due now, if one is due after a time.
	HastenRetry(ctx context.Context, now, after time.Time) error
}

// PeriodCloser is a policystore.Usage that stores what a subject's ended periods include, before
// an override changes.
type PeriodCloser interface {
	CloseSubject(ctx context.Context, meter string, customer []string) error
}
