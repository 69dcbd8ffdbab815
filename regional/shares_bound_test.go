package regional_test

// incident is what an operator knows of one customer's slow bucket after faults. All of it comes from
// the schedule, the messages that it has lost, and the answers that the customer got. Amounts are in tokens.
type incident struct {
	// capacity is the largest that the bucket had, and edited the sum of its changes.
	capacity, edited float64

	// moved is the share that has changed hands since the first fault began.
	moved float64
	// turnover is what the customer spent or got back until the last fault ended, and refunded the latter.
	turnover, refunded float64
	// misattributed is each spending times the share by which the regions that missed it were unequal.
	misattributed float64
	// several says that there was more than one fault, and movedApart that shares moved during a partition.
	several, movedApart bool

	// departures counts the regions that were drained or lost, and afterBurst those that went after a burst in several regions.
	departures, afterBurst int
	// restarts are the regions that began again with a full part.
	restarts []*restart
	// carried is the tokens in lost messages.
	carried float64
	// unconfirmed is the part of the refunds that their answers lacked. It may have arrived or not.
	unconfirmed float64
	// stranded is the tokens in the part of a Redis that hung.
	stranded float64
	// improvised is what a policy that is not closed may admit without the tokens.
	improvised float64
	// homeAtRisk says that a learned home may have missed refunds, or lost them with its data.
	homeAtRisk bool
	// olderValues says that the parts were written without their shares.
	olderValues bool
}

type restart struct {
	region                      string
	smallestShare, largestShare float64
	// homeBalance is what a learned home there may have lost with its data.
	homeBalance float64
}

// bound adds up the rows of "Faults during a move" in docs/design/bounds.md.
func (i *incident) bound() (mayLose, mayGain float64) {
	either := i.capacity/20 + i.edited + i.carried
	either += float64(i.departures-i.afterBurst)*(i.capacity/25+1) + float64(i.afterBurst)*i.capacity/4

	moved := min(1, i.moved)
	if i.departures > 0 {
		moved = 1
	}
	switch {
	case i.several || i.refunded > 0:
		either += min(i.turnover, moved*i.turnover+i.misattributed)
	case i.movedApart: // each region gets the whole report, so the errors of its attribution cancel
		either += moved * i.turnover
	}

	mayLose = either + i.stranded + i.unconfirmed
	if i.homeAtRisk {
		mayLose += i.refunded
	}

	mayGain = either + i.improvised
	for _, r := range i.restarts {
		mayLose += max(0, r.homeBalance-r.smallestShare*i.capacity)
		mayGain += r.largestShare * i.capacity
	}
	if i.olderValues {
		mayGain += i.capacity / 20
	}
	return mayLose, mayGain
}
