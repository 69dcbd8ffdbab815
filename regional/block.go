package regional

import (
	"github.com/weirhq/weir/internal/lookup"
	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/naming/recent"
)

// blockOf returns the longest block on an identified request or on any of its customers, or nil.
func (pl *planner) blockOf(k *check) *block.Block {
	longest := pl.config.Blocks.Match(k.Attributes, k.at)
	for i := range k.others {
		longest = block.Longer(longest, pl.config.Blocks.Match(k.others[i].attributes, k.at))
	}

	// Another account's key has replaced the customer whom the application named.
	if id := k.sent[directory.CustomerAttribute]; id != "" && id != k.customer.ID {
		attributes := lookup.With(k.sent, nil)
		if named, listed := pl.config.Customers.Customer(id, k.at); listed {
			named.AddTo(attributes)
		}
		longest = block.Longer(longest, pl.config.Blocks.Match(attributes, k.at))
	}
	return longest
}

// remember keeps the values behind the keys that logs and reports will show only as hashes.
func (l *Limiter) remember(k *check, verdicts []Verdict) {
	if l.Recent == nil {
		return
	}
	for i := range verdicts {
		v, kind := &verdicts[i], recent.Other
		switch {
		case k.Look:
			kind = recent.Explained
		case !v.Allowed:
			kind = recent.Logged
		case v.Account != nil:
			kind = recent.Reported
		}
		_, attributes := k.customerOf(&v.Limit)
		l.Recent.See(kind, &v.Limit, attributes)
	}
}
