package usage

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/weirhq/weir/quota"
)

// holdBack delays an event's first delivery. A report can contain a tentative charge,
// which the node returns and reports again within about 2 s.
const holdBack = 5 * time.Second

// Event is a threshold event in the outbox.
type Event struct {
	// ID is derived from the entry, the threshold and the terms, so each combination fires once.
	ID string
	// Key of the entry.
	Key     string
	Payload Payload
	// Attempts counts the deliveries tried.
	Attempts int
	Due      time.Time
	// Finished events were delivered or abandoned.
	Finished bool
}

// Payload is the body of a webhook.
type Payload struct {
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Data      Crossing  `json:"data"`
}

// Crossing describes a customer who reached a threshold.
type Crossing struct {
	// Threshold is the value of notifyAt: a percentage of the limit plus grants.
	Threshold int `json:"threshold"`
	// Denied reports that the quota has denied a check.
	Denied bool `json:"denied"`
	// Shadow reports that the policy is not enforced.
	Shadow bool `json:"shadow"`
	Summary
}

// reached reports whether the usage is at the threshold. A denial counts as 100 %,
// since large costs may never add up to the limit exactly.
func (c Crossing) reached() bool {
	if c.Limit == nil {
		return false
	}
	allowance, percent := *c.Limit+c.Granted, int64(c.Threshold)
	units := allowance/100*percent + (allowance%100*percent+99)/100 // rounded up, without overflow
	return c.Used-c.Waived >= max(1, units) || c.Denied && c.Threshold == 100
}

// addEvents queues an event for each threshold that the entries are at or above. The
// outbox ignores those it has, so a repeated report makes up for a failed call.
func (l *Ledger) addEvents(ctx context.Context, set quota.Set, entries map[string]Entry) error {
	if l.webhook == nil {
		return nil
	}
	var events []Event
	now := time.Now().UTC()
	for key, e := range entries {
		p := set.Policy(e.Account.Policy)
		if p == nil {
			continue
		}
		summary := e.Summary(now)
		for _, threshold := range p.NotifyAt {
			c := Crossing{Threshold: threshold, Denied: e.Denied, Shadow: p.Shadow, Summary: summary}
			if c.reached() {
				events = append(events, Event{
					ID: eventID(e, threshold), Key: key, Due: now.Add(holdBack),
					Payload: Payload{Type: "quota.threshold_reached", Timestamp: now, Data: c},
				})
			}
		}
	}
	if len(events) == 0 {
		return nil
	}
	return l.store.AddEvents(ctx, events)
}

func eventID(e Entry, threshold int) string {
	sum := sha256.Sum256(fmt.Appendln(nil, e.Account.Key, threshold, e.Account.Limit+e.Record.Granted, e.Record.Waived))
	return fmt.Sprintf("evt_%x", sum[:16])
}

// confirm updates an event with the stored usage, and reports whether it still holds.
func (l *Ledger) confirm(ctx context.Context, event *Event) (bool, error) {
	entries, err := l.store.Load(ctx, []string{event.Key})
	if err != nil {
		return false, err
	}
	e, c := entries[event.Key], &event.Payload.Data
	if !e.Account.Unlimited && eventID(e, c.Threshold) == event.ID {
		c.Summary, c.Denied = e.Summary(time.Now()), e.Denied
		return c.reached(), nil
	}
	// A later grant or upgrade does not undo a crossing under the earlier terms.
	earlier := *c
	earlier.Used = e.Record.Used()
	return earlier.reached(), nil
}

// withdraw deletes an event that no longer holds. It then reads the entry again,
// because the event may have masked a real crossing reported in the meantime.
func (l *Ledger) withdraw(ctx context.Context, event Event) error {
	set, err := l.policies.Newest(ctx)
	if err != nil {
		return err
	}
	if err := l.store.DeleteEvent(ctx, event.ID); err != nil {
		return err
	}
	entries, err := l.store.Load(ctx, []string{event.Key})
	if err != nil {
		return err
	}
	return l.addEvents(ctx, set, entries)
}
