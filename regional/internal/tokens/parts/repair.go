package parts

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

const (
	// turnTime is how long one node alone may repair a bucket. Several would each measure the
	// same lack, and each make up for it.
	turnTime = 1500 * time.Millisecond
	// turnSuffix and a region end the key that holds the turn.
	turnSuffix = "#turn:"
)

// repair is what a survey calls for.
type repair int

const (
	// waiting is for a region that holds a share and does not answer, or holds none and is owed nothing.
	// It is also for a bucket whose claim can still lose.
	waiting repair = iota
	// needless is for a region that lacks nothing, and for a bucket with a home.
	needless
	// delivery sends the report.
	delivery
	// payment adds the tokens that a region without a share has taken along.
	payment
)

// examination is a survey for one missed report.
type examination struct {
	repair repair
	parts  Replies
	// tokens is the amount to deliver or to pay.
	tokens float64
}

// offer makes the repair that a missed report calls for. It keeps what is left to do, and reports
// whether it got anywhere.
func (e *Estimates) offer(ctx context.Context, region string, b Bucket, r missedReport) (advanced bool) {
	b, exists := e.parts.inForce(b)
	if !exists {
		return true
	}

	x := e.examine(ctx, region, b, r)
	if x.tokens > epsilon {
		if !e.takeTurn(ctx, region, b, x.parts) {
			e.keep(region, b, r)
			return true // another node has
		}
		x = e.examine(ctx, region, b, r)
	}

	switch x.repair {
	case needless:
		return true
	case delivery:
		if e.deliver(ctx, region, b, r, x) {
			return true
		}
	case payment:
		e.correct(ctx, b, x.tokens, x.parts)
		r.owed = 0
	case waiting:
	}

	e.keep(region, b, r)
	return x.repair == payment
}

// examine surveys a bucket. A report may have arrived although its call failed, and refunds and the
// refill may have made up for it, so a repair is no larger than the lack that the survey shows.
func (e *Estimates) examine(ctx context.Context, region string, b Bucket, r missedReport) examination {
	all := e.parts.survey(ctx, b, e.parts.sharers(b))
	if !e.parts.allParts(all) { // nothing else may thaw a copy that has missed an end message
		e.parts.learnedHomes.RepeatEnds(ctx, b, all)
	}

	x := examination{parts: all.answered()}
	there := slices.IndexFunc(all, func(part Reply) bool { return part.Region == region && appliesReports(part) })

	switch {
	case slices.ContainsFunc(x.parts, e.showsHome):
		x.repair = needless
	case all[0].Err != nil, !e.parts.allParts(x.parts):
	case there >= 0:
		behind := e.behind(all, there)
		if behind < r.spent-epsilon && all.Failures() != nil {
			break // only the sum of all parts would show that both regions are behind
		}

		x.tokens = min(r.spent, behind)
		x.repair = needless
		if x.tokens > epsilon {
			x.repair = delivery
		}
	case r.owed != 0 && Unheld(x.parts.sum().Share) == 0:
		x.repair = payment
		x.tokens = min(r.owed, max(0, e.lacking(x.parts)))
	}
	return x
}

// showsHome reports whether a reply is a home's, or points to a retired region, which no survey asks.
func (e *Estimates) showsHome(r Reply) bool {
	return r.Role == home.Home || (r.Role == home.Away && e.parts.self.Retired(r.At))
}

// takeTurn reports whether this node may now repair what a region has missed of a bucket.
func (e *Estimates) takeTurn(ctx context.Context, region string, b Bucket, parts Replies) bool {
	results, err := e.askForTurns(ctx, b, parts, turnOf(b, region, 1))
	return err == nil && results[0].OK
}

// beingRepaired reports whether a node may have its turn for a region that is missing from a survey.
func (e *Estimates) beingRepaired(ctx context.Context, b Bucket, parts Replies) bool {
	present := parts.regions()
	var turns []quota.Entry
	for region := range e.parts.self.List() {
		if !slices.Contains(present, region) {
			turns = append(turns, turnOf(b, region, 0))
		}
	}
	if len(turns) == 0 {
		return false
	}

	results, err := e.askForTurns(ctx, b, parts, turns...)
	return err != nil || slices.ContainsFunc(results, func(r quota.Result) bool { return r.Left < 1-epsilon })
}

// askForTurns takes or reads turns. All nodes that reach the same regions ask the same store.
func (e *Estimates) askForTurns(ctx context.Context, b Bucket, parts Replies, turns ...quota.Entry) ([]quota.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.PeerTimeout(e.parts.self.Policy(b.Policy)))
	defer cancel()
	return e.parts.take(ctx, slices.Min(parts.regions()), turns...)
}

// turnOf returns the entry that takes a turn at a cost of 1, and reads it at a cost of 0.
func turnOf(b Bucket, region string, cost float64) quota.Entry {
	return quota.Entry{Key: b.Key + turnSuffix + region, Capacity: 1, Refill: 1 / turnTime.Seconds(), Cost: cost}
}

// deliver sends a missed report, and reports whether it arrived.
func (e *Estimates) deliver(ctx context.Context, region string, b Bucket, r missedReport, x examination) bool {
	reply := e.parts.TransferIn(ctx, region, reportOf(b, x.tokens)).thawed()
	if reply.Err != nil {
		return false
	}

	// The region's share has moved by the difference while its estimate was too high.
	heldThen := r.owed / r.spent
	e.correct(ctx, b, (heldThen-reply.Share)*x.tokens, x.parts)
	e.parts.levelAfterFault(b)
	return true
}

// lacking returns by how much the nearest estimate exceeds the sum of the parts.
func (e *Estimates) lacking(parts Replies) float64 {
	nearest := slices.IndexFunc(parts, func(r Reply) bool { return r.Estimate.Known })
	if nearest < 0 { // the copy in the last region sends no reports
		return parts[0].Total - parts.sum().Left
	}
	excess, _ := e.excess(parts.startingWith(nearest))
	return excess
}

// behind returns how much spending a region of a survey has not heard of: what its estimate exceeds
// this region's by, or the sum of the parts if both have missed reports.
func (e *Estimates) behind(all Replies, there int) (tokens float64) {
	agreed := func(e quota.Estimate) float64 { return e.Total + e.Unreported }
	if own := all[0].Estimate; own.Known && all[there].Estimate.Known {
		tokens = agreed(all[there].Estimate) - agreed(own)
	}

	if excess, ok := e.excess(all.startingWith(there)); ok {
		tokens = max(tokens, excess)
	}
	return tokens
}
