package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// CorrectionStore is a Store that applies a correction and its marker in one step.
type CorrectionStore interface {
	CorrectRecord(ctx context.Context, c quota.Correction) (quota.Corrected, error)
}

// Corrector applies refunds, settlements and resets.
type Corrector struct {
	base

	syncer *Syncer
	holder *Holder
}

// Correct applies a correction in this region. A call that fails can be repeated with the same markers.
func (cr *Corrector) Correct(ctx context.Context, c quota.Correction) (quota.Corrected, error) {
	if _, ok := cr.store.backend.(CorrectionStore); !ok {
		return quota.Corrected{}, cluster.NotApplied(errors.ErrUnsupported)
	}
	if c.Units == 0 {
		return cr.store.correct(ctx, c)
	}
	return cr.correct(ctx, c, cr.store.correct)
}

// CorrectWithoutMarker is Correct for any Store. It knows neither repeats nor overflow.
func (cr *Corrector) CorrectWithoutMarker(ctx context.Context, c quota.Correction) (quota.Corrected, error) {
	return cr.correct(ctx, c, func(ctx context.Context, c quota.Correction) (result quota.Corrected, err error) {
		result.Applied, err = cr.store.addUnits(ctx, c.Account, c.Units)
		return result, err
	})
}

func (cr *Corrector) correct(ctx context.Context, c quota.Correction, apply func(context.Context, quota.Correction) (quota.Corrected, error)) (quota.Corrected, error) {
	before, earlier, err := cr.prepare(ctx, &c)
	if err != nil {
		return quota.Corrected{}, cluster.NotApplied(err)
	}
	if earlier.Repeated {
		return earlier, nil
	}
	if reason := usageInDoubt(&c, &before); reason != "" {
		c.Units = 0
		if result, err := apply(ctx, c); err == nil && result.Repeated {
			return result, nil
		}
		return quota.Corrected{}, cluster.NotApplied(errors.New("less usage is known than this call gives back, and " + reason))
	}
	// Credits keep their terms, which alone name the zone of their days.
	if len(before.missing) > 0 && !c.Account.End.IsZero() {
		c.Terms = quota.Terms{}
	}
	result, err := apply(ctx, c)
	// A correction of 1 % of what is left is known everywhere when the call returns.
	isLarge := func(under quota.Account) bool {
		left := before.Record.Remaining(under.Limit)
		return !under.Unlimited && left+max(0, -result.Applied) > 0 && 100*max(result.Applied, -result.Applied) >= left
	}
	urgent := result.Applied != 0 && (isLarge(c.Account) || isLarge(c.Account.Under(before.Record.Terms)))
	if urgent {
		_, _ = cr.syncer.syncRecord(ctx, c.Account) // the queue tries again
	}
	cr.queues.syncs.add(jobFor(c.Account, urgent || before.Record.Empty()))
	return result, err
}

// prepare returns this region's copy, synced unless it is enough to decide the correction.
// If an earlier call may have left its marker only in other regions, it also returns what they know of it.
func (cr *Corrector) prepare(ctx context.Context, c *quota.Correction) (before syncResult, earlier quota.Corrected, err error) {
	before.Copy, err = cr.store.update(ctx, quota.Update{Account: c.Account, Merge: cr.recent.record(c.Account.Key)})
	if err != nil {
		return before, earlier, err
	}
	var asks []func()
	if !cr.decidesAlone(c, &before.Record) {
		expected := returnsToRecord(c, &before.Record)
		asks = append(asks, func() { before, err = cr.syncer.syncAndRestore(ctx, c.Account, expected) })
	}
	if len(c.Markers) > 0 && (c.Origin != quota.OriginHere || cr.mayHaveLostData(&before.Copy)) {
		asks = append(asks, func() { earlier = cr.findMarker(ctx, c) })
	}
	background.Parallel(asks, func(_ int, ask func()) { ask() })
	return before, earlier, err
}

// mayHaveLostData reports whether a copy is new, or has lately followed another writer of this region.
func (cr *Corrector) mayHaveLostData(c *quota.Copy) bool {
	began, err := strconv.ParseInt(strings.TrimPrefix(c.Version.Writer, cr.self.Region+"@"), 10, 64)
	if err == nil && time.Since(time.UnixMicro(began)) > 2*quota.CorrectionMemory { // lost markers would have expired, even by another clock
		return false
	}
	for writer := range c.Record.Writers {
		if writer != c.Version.Writer && quota.WriterRegion(writer) == cr.self.Region {
			return true
		}
	}
	return len(c.Record.Writers) == 0
}

// findMarker asks the other regions whether they know a correction.
func (cr *Corrector) findMarker(ctx context.Context, c *quota.Correction) quota.Corrected {
	ctx, cancel := context.WithTimeout(ctx, cluster.PeerTimeout(cr.self.Policy(c.Account.Policy)))
	defer cancel()
	regions := slices.DeleteFunc(cr.self.OtherRegions(), cr.regions.isSilent)
	results := make([]quota.Corrected, len(regions))
	background.Parallel(regions, func(i int, region string) {
		results[i], _ = cr.regions.peers.CorrectQuota(ctx, region, quota.Correction{Account: c.Account, Markers: c.Markers})
	})
	if i := slices.IndexFunc(results, func(r quota.Corrected) bool { return r.Repeated }); i >= 0 {
		return results[i]
	}
	return quota.Corrected{}
}

func (cr *Corrector) decidesAlone(c *quota.Correction, r *quota.Record) bool {
	if c.Units < 0 {
		// A return must not be applied to a copy that lacks its charge: merged with other returns, it would be written off.
		total := r.Total()
		return c.Origin == quota.OriginHere && r.Used() >= returnsToRecord(c, r) && (c.Overflow != quota.OverflowAll || total.Overflowed-total.Recovered >= -c.Units)
	}
	if len(r.Writers) == 0 { // the correction's terms must not replace those of checks that other copies know
		return false
	}
	if c.Overflow != quota.OverflowAsNeeded {
		return true
	}
	return r.Compared && (c.Units > r.Remaining(c.Account.Limit) || cr.regions.FitsAlone(r, c.Account.Limit, c.Units))
}

// returnsToRecord is the part of a correction that comes out of the record's own usage.
func returnsToRecord(c *quota.Correction, r *quota.Record) int64 {
	switch total := r.Total(); c.Overflow {
	case quota.OverflowAll:
		return 0
	case quota.OverflowAsNeeded:
		return max(0, -c.Units-max(0, total.Overflowed-total.Recovered))
	default:
		return max(0, -c.Units)
	}
}

// usageInDoubt says why a return that exceeds the known usage must wait instead of being cut down to it, or returns "".
func usageInDoubt(c *quota.Correction, synced *syncResult) string {
	switch {
	case synced.Record.Used() >= returnsToRecord(c, &synced.Record):
		return ""
	case len(synced.missing) > 0:
		return "region " + strings.Join(synced.missing, ", ") + " did not answer"
	case c.Wanted.Uncut, c.Origin == quota.OriginPending && time.Since(c.CheckedAt) < quota.CorrectionMemory:
		return "its check was admitted while Redis did not answer"
	}
	return ""
}

// Overflowed notes that a check was charged to the overflow quota, for returns without a receipt.
func (cr *Corrector) Overflowed(ctx context.Context, account quota.Account, terms quota.Terms, units int64) {
	_, err := cr.store.correct(ctx, quota.Correction{Account: account, Terms: terms, Units: units, Overflow: quota.OverflowAll})
	if errors.Is(err, quota.ErrNotApplied) && !errors.Is(err, errors.ErrUnsupported) {
		cr.holder.holdAdmitted(account, quota.Record{Terms: terms}, quota.Counts{Overflowed: units})
	}
}

// Reset waives the current usage. Deleting the record would not work: other copies would restore it.
func (cr *Corrector) Reset(ctx context.Context, account quota.Account) error {
	began := time.Now()
	synced, err := cr.syncer.syncAndRestore(ctx, account, 1)
	if err != nil || synced.Record.Empty() && len(synced.missing) == 0 {
		return err
	}
	r := synced.Record
	r.Waived, r.ResetAt = r.Used()+r.Total().Unwaived+r.Lapsed, began
	if _, err := cr.store.update(ctx, quota.Update{Account: account, Merge: r}); err != nil {
		return err
	}
	cr.queues.syncs.add(jobFor(account, true))
	synced, err = cr.syncer.syncRecord(ctx, account)
	if err == nil && len(synced.missing) > 0 {
		return fmt.Errorf("no answer from region %s", strings.Join(synced.missing, ", "))
	}
	return err
}
