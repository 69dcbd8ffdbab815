package spread

import (
	"time"

	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records/queue"
)

// One node syncs a record for its region. A small change that is not routine takes a claim in the record,
// unless one is running, and only the claimant queues a sync. That sync must read the record after the claim
// has ended. It is due then; if it runs earlier, it ends the claim in the script that reads the record.
// If the claimant crashes, the first change after the claim takes a new one.

// unknownClaimTime covers the wait for a late reply, and a claim that begins at its end.
const unknownClaimTime = 15 * time.Second

// QueueClaimed is Queue for a change that has asked for a claim, and met the record at a version.
func (s *Spreader) QueueClaimed(account quota.Account, state State, claim mark.Claim, version quota.Version) {
	s.advanceClaimed(queue.JobFor(account, time.Now()), state, claim, version)
}

// advanceClaimed is advance for a change that has asked for a claim.
func (s *Spreader) advanceClaimed(j queue.Job, state State, claim mark.Claim, version quota.Version) {
	onlyCounts := state <= Changed && !j.Denied
	if onlyCounts && (state == Routine || claim == mark.ClaimTaken) {
		j.Covers = version
	}

	switch claim {
	case mark.NoClaim:
	case mark.ClaimTaken:
		j.ClaimEnds = time.Now().Add(mark.ClaimTime)
	case mark.ClaimUnknown:
		j.ClaimEnds = time.Now().Add(unknownClaimTime)
	case mark.ClaimRunning:
		if onlyCounts {
			state = Spread
		}
	}
	s.advance(j, state)
}
