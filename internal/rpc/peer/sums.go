package peer

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/gen/internalv1"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
)

const (
	// sumWitnesses is how many nodes of a region a coordinator asks, since one may be new or hung.
	sumWitnesses = 3
	sumsTimeout  = time.Second
)

// HeldSums implements outage.SumReader.
func (p *Client) HeldSums(ctx context.Context, keys []string) (_ []outage.Sum, answered []string) {
	ctx, cancel := context.WithTimeout(ctx, sumsTimeout)
	defer cancel()

	view := p.view()
	sums := make([][]outage.Sum, len(view.Regions))
	errs := make([]error, len(view.Regions))
	background.Parallel(view.Regions, func(i int, region string) {
		sums[i], errs[i] = p.sumsOfAny(ctx, view.Nodes[region], keys)
	})

	for i, region := range view.Regions {
		if errs[i] == nil {
			answered = append(answered, region)
		}
	}
	return outage.Newest(slices.Concat(sums...)), answered
}

func (p *Client) sumsOfAny(ctx context.Context, nodes, keys []string) ([]outage.Sum, error) {
	nodes = nodes[:min(len(nodes), sumWitnesses)]

	sums := make([][]outage.Sum, len(nodes))
	errs := make([]error, len(nodes))
	background.Parallel(nodes, func(i int, node string) {
		n := p.node(node)
		if n.suspect() && len(nodes) > 1 { // a node that hangs must not slow every event down
			errs[i] = errSuspect
			return
		}
		defer n.watch().Stop()
		sums[i], errs[i] = holder{n}.ReadSums(ctx, keys)
	})
	if slices.Contains(errs, nil) {
		return slices.Concat(sums...), nil
	}
	return nil, cmp.Or(errs...)
}

func (h holder) ReadSums(ctx context.Context, keys []string) ([]outage.Sum, error) {
	m, err := h.node.outage.ReadSums(ctx, &internalv1.ReadSumsRequest{Keys: keys})
	return fromSums(m.GetSums()), err
}

// ReadSums serves OutageService.
func (p Server) ReadSums(ctx context.Context, m *internalv1.ReadSumsRequest) (*internalv1.ReadSumsResponse, error) {
	if err := between("number of keys", int64(len(m.GetKeys())), 0, outage.MaxCharges); err != nil {
		return nil, err
	}
	sums, err := p.Limiter.Calls.Holder.ReadSums(ctx, m.GetKeys())
	return &internalv1.ReadSumsResponse{Sums: toSums(sums)}, err
}

func toSum(s *outage.Sum) *internalv1.Unapplied {
	m := &internalv1.Unapplied{Node: s.Node, Region: s.Region, Serial: s.Serial, Units: s.Units, Charged: s.Charged, Overflowed: s.Overflowed}
	m.PausesLeases = s.PausesLeases
	if c := s.Charges; c != nil {
		m.Charges = &internalv1.HeldCharges{
			Writer:          c.Writer,
			Spent:           c.Counts.Spent,
			Returned:        c.Counts.Returned,
			EarlierSpent:    c.Earlier.Spent,
			EarlierReturned: c.Earlier.Returned,
		}
	}
	return m
}

func fromSum(m *internalv1.Charge) outage.Sum {
	u := m.GetUnapplied()
	s := outage.Sum{Key: m.GetKey(), Node: u.GetNode(), Region: u.GetRegion(), Serial: u.GetSerial()}
	s.Units = u.GetUnits()
	s.Charged = max(u.GetCharged(), u.GetUnits())
	s.Overflowed = u.GetOverflowed()
	s.PausesLeases = u.GetPausesLeases()

	if c := u.GetCharges(); c != nil {
		s.Charges = &outage.Charges{
			Writer:  c.GetWriter(),
			Counts:  quota.Counts{Spent: c.GetSpent(), Returned: c.GetReturned()},
			Earlier: quota.Counts{Spent: c.GetEarlierSpent(), Returned: c.GetEarlierReturned()},
		}
	}
	return s
}

func toSums(sums []outage.Sum) (messages []*internalv1.Charge) {
	for i := range sums {
		messages = append(messages, &internalv1.Charge{Key: sums[i].Key, Unapplied: toSum(&sums[i])})
	}
	return messages
}

func fromSums(messages []*internalv1.Charge) (sums []outage.Sum) {
	for _, m := range messages {
		sums = append(sums, fromSum(m))
	}
	return sums
}
