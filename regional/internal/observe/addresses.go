package observe

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/clientip"
	"github.com/weirhq/weir/internal/model/block"
)

const (
	// A sample of a policy's checks has at least this size and length.
	addressSample     = 20
	addressSampleTime = time.Minute
	// sharedPercent of each sample must have the address.
	sharedPercent = 90
	// The denials must span deniedFor, which one burst does not. A pause of deniedPause ends them.
	deniedFor   = 2 * time.Minute
	deniedPause = 10 * time.Minute
)

// carrierNAT is the shared address space of RFC 6598, which clouds use for their own networks.
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

// suspect is a private address that a policy has denied, and that may be a proxy's.
type suspect struct {
	address     string
	firstDenied time.Time
	// checks of the policy in the current sample, and those that had the address.
	checks, own atomic.Int64
	// denied says that the address was denied since the last review.
	denied atomic.Bool

	// Only review uses these. dominant says that a whole sample has been judged.
	sampleStart, lastDenied time.Time
	dominant                bool
}

// seeAddress costs an admitted check one load, until the policy has denied a private address.
func (p *policyCounts) seeAddress(v *Verdict) {
	s := p.suspect.Load()
	if s == nil {
		if deniesByAddress(v) && isPrivate(v.Attributes[block.AddressAttribute]) {
			now := time.Now()
			p.suspect.CompareAndSwap(nil, &suspect{address: v.Attributes[block.AddressAttribute], firstDenied: now, sampleStart: now, lastDenied: now})
		}
		return
	}

	s.checks.Add(1)
	if v.Attributes[block.AddressAttribute] == s.address {
		s.own.Add(1)
		if deniesByAddress(v) {
			s.denied.Store(true)
		}
	}
}

func deniesByAddress(v *Verdict) bool {
	if v.Allowed || v.Policy.Shadow || v.Source == ByFailure || v.Source == ByMissingKey {
		return false
	}
	return slices.Contains(v.Policy.Key, block.AddressAttribute)
}

func isPrivate(text string) bool {
	network, ok := clientip.Parse(text)
	a := network.Addr() // ::1 arrives as ::/64
	return ok && (a.IsPrivate() || a.IsLoopback() || a.IsUnspecified() || a.IsLinkLocalUnicast() || carrierNAT.Contains(a))
}

// review reports whether the address is still suspect.
func (s *suspect) review(now time.Time) bool {
	if s.denied.Swap(false) {
		s.lastDenied = now
	}

	if s.checks.Load() >= addressSample && now.Sub(s.sampleStart) >= addressSampleTime {
		if 100*s.own.Swap(0) < sharedPercent*s.checks.Swap(0) {
			return false
		}
		s.dominant = true
		s.sampleStart = now
	}
	return now.Sub(s.lastDenied) < deniedPause
}

// SharedAddresses returns, by policy id, the private address that nearly all of its checks have
// and that it keeps denying. Call it every few seconds, and not concurrently.
func (m *Metrics) SharedAddresses() map[string]string {
	shared := map[string]string{}
	for key, value := range m.policies.Range {
		id, _ := key.(string)
		counts, _ := value.(*policyCounts)

		switch s := counts.suspect.Load(); {
		case s == nil:
		case !s.review(time.Now()):
			counts.suspect.Store(nil)
		case s.dominant && s.lastDenied.Sub(s.firstDenied) >= deniedFor:
			shared[id] = s.address
		}
	}
	return shared
}
