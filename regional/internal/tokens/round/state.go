package round

// state is how far a round has come. It only moves forward:
//
//	gathering ► planning ► asking ► concluding ► followingUp ► over
//	    └─────────── it has become needless ─────────┘
type state uint8

const (
	// gathering collects the waiters of a burst. A round departs when it leaves this state.
	gathering state = iota
	// planning takes what this region's copy has, and chooses the lenders for the rest.
	planning
	// asking waits for the lenders' replies.
	asking
	// concluding answers the waiters that the replies have not served.
	concluding
	// followingUp has no waiters, and decides whether a debt needs another round.
	followingUp
	// over lets the next background request start a round. Replies may still arrive.
	over
)

func (r *round) enter(next state) {
	r.queue.mu.Lock()
	defer r.queue.mu.Unlock()
	r.enterLocked(next)
}

// enterLocked makes every change of state. Skipped states take effect too, since other rounds wait for them.
func (r *round) enterLocked(next state) {
	rounds := &r.queue.departures

	for r.state < next {
		r.state++

		switch r.state {
		case planning:
			if !r.final {
				rounds.stopJoining(r)
			}
		case asking:
			close(r.signals.planned)
		case concluding:
			rounds.stopJoining(r)
		case followingUp:
			if rounds.exclusive == r {
				rounds.exclusive = nil
			}
			close(r.signals.concluded)
		}
	}
}

// signals lets other goroutines wait for a round. Each channel is closed when the round has left that state.
type signals struct {
	planned, concluded chan struct{}
}
