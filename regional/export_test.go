package regional

import (
	"testing"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// SpendLeased decides in memory, as a service does that embeds the limiter.
func (l *Limiter) SpendLeased(b *testing.B) {
	b.Helper()
	b.ReportAllocs()
	limit := quota.Limit{Policy: &quota.Policy{ID: "p"}, Key: "rl:{k}:p", Capacity: 1e12, Refill: 1e12}
	b.RunParallel(func(pb *testing.PB) {
		var c charge
		l.planner.planCharge(&c, &limit, &check{Request: Request{Cost: 1}})
		for pb.Next() {
			l.charger.chargeLease(b.Context(), &c)
		}
	})
}

// Pick is what chooses a key's home, and who asks for it.
var Pick = cluster.Pick

// LetWait gives the node the memory for so many single checks to wait for the store.
func (l *Limiter) LetWait(checks int64) { l.roomToWait.Store(checks * (callBytes + checkBytes)) }

// KeepDivided keeps every bucket divided among the regions, or lets those that can follow their customers.
func (l *Limiter) KeepDivided(divided bool) {
	if divided || l.tokens.LearnedHomes == nil {
		l.tokens.UseLearnedHomes(nil)
	} else {
		l.tokens.UseLearnedHomes(l.tokens.LearnedHomes)
	}
}
