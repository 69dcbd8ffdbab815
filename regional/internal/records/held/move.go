package held

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records/known"
)

const (
	moveBatch   = 250
	moveTimeout = time.Second
	// moveFor bounds the time that the records add to a stop.
	moveFor = 2 * time.Second
)

// MoveToNeighbour gives the records of a node that stops to another, which returns them to the store.
// That is for admission only. The ledger gets them too, but tells the store only after the next charge.
func (hd *Holder) MoveToNeighbour(ctx context.Context) {
	table := hd.known.Held
	records := table.Select(table.Count(), known.OnlyHere, known.InRegions, known.InLedger)
	nodes := hd.neighbours.Holders()

	for began := time.Now(); len(records) > 0 && len(nodes) > 0 && time.Since(began) < moveFor; {
		var handover outage.Handover
		for _, h := range records[:min(len(records), moveBatch)] {
			s := h.Snapshot()
			handover.Usage = append(handover.Usage, quota.Usage{Account: s.Account, Record: s.Record})
		}

		node := cluster.Pick(nodes, handover.Usage[0].Account.Key)
		err := hd.neighbours.Call(ctx, node, moveTimeout, func(ctx context.Context, to outage.Holder) error {
			_, err := to.TakeOver(ctx, handover)
			return err
		})
		if err == nil {
			records = records[len(handover.Usage):]
		} else {
			nodes = cluster.Without(nodes, node)
		}
	}
}

// TakeOver holds the records of a neighbour that stops. It leaves half of the table to checks.
func (hd *Holder) TakeOver(usage []quota.Usage) {
	table := hd.known.Held
	for i := range usage {
		u := &usage[i]
		halfUsed := !u.Account.Unlimited && u.Record.Used() >= u.Record.Remaining(u.Account.Limit)
		if !halfUsed && table.Count() >= table.Max()/2 && table.Find(u.Account.Key) == nil {
			continue
		}

		if h := hd.open(u.Account); h != nil {
			h.Add(u.Record, quota.Counts{}, time.Now())
			h.Close()
			hd.replayNow(u.Account)
		}
	}
}
