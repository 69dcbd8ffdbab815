package regional

import (
	"context"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
)

// Buckets follow their customers only between Weir's own nodes, whose store is that of package lua.
// The calls are therefore no part of this package's API.

// homePeers is Peers that carry the messages of learned homes.
type homePeers interface {
	// KeepHomes reports whether all nodes can answer Visit.
	KeepHomes() bool
	// AllowOverdrafts reports whether all nodes know overdrafts.
	AllowOverdrafts() bool
	// Visit calls Limiter.visit in another region. The reply counts even with an error.
	Visit(ctx context.Context, region string, t Transfer, m home.Message) (Level, home.Reply, error)
}

// visit is Limiter.Transfer with a message and its reply.
func (l *Limiter) visit(ctx context.Context, t Transfer, m home.Message) (Level, home.Reply, error) {
	transfer := t.internal()
	transfer.Message = m
	level, err := l.tokens.Transfer(ctx, transfer)
	return Level{Balance: level.Balance, Share: level.Share}, level.Reply, err
}

// takeFromStore calls the store for the entries of these groups of charges.
func (l *Limiter) takeFromStore(ctx context.Context, groups [][]*charge, entries [][]quota.Entry) ([][]quota.Result, error) {
	count, follows := 0, false
	for _, group := range groups {
		for _, c := range group {
			count, follows = count+1, follows || c.Follows
		}
	}
	if !follows {
		return l.Store.Take(ctx, entries...)
	}
	checks := make([]*home.Check, 0, count)
	for _, group := range groups {
		for _, c := range group {
			var check *home.Check
			if c.Follows {
				l.tokens.Homes.Prepare(ctx, &c.Placed, &c.home)
				check = &c.home
			}
			checks = append(checks, check)
		}
	}
	return l.homes.Take(ctx, entries, checks)
}
