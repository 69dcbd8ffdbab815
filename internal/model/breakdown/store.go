package breakdown

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// Store keeps the sheets of a coordinator.
type Store interface {
	// Add applies Sheet.Add for all reported sheets, or for none.
	Add(ctx context.Context, reported []*Sheet) error
	// Load returns the sheets of each account from a day on, oldest first.
	Load(ctx context.Context, accounts []string, from time.Time) (map[string][]Sheet, error)
	// Forget removes the sheets of accounts.
	Forget(ctx context.Context, accounts []string) error
	// Prune removes the days before one.
	Prune(ctx context.Context, before time.Time) error
}

// Memory is a Store for one process. Its zero value is empty.
type Memory struct {
	mu sync.Mutex
	// sheets holds each account's, oldest first.
	sheets map[string][]Sheet
}

// Add implements Store.
func (m *Memory) Add(_ context.Context, reported []*Sheet) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sheets == nil {
		m.sheets = map[string][]Sheet{}
	}

	for _, r := range reported {
		days := m.sheets[r.Account]
		i, known := slices.BinarySearchFunc(days, r.Day, func(s Sheet, day time.Time) int { return s.Day.Compare(day) })
		if !known {
			days = slices.Insert(days, i, Sheet{Account: r.Account, Day: r.Day})
		}
		days[i].Add(r)
		m.sheets[r.Account] = days
	}
	return nil
}

// Load implements Store.
func (m *Memory) Load(_ context.Context, accounts []string, from time.Time) (map[string][]Sheet, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	found := map[string][]Sheet{}
	for _, account := range accounts {
		for _, s := range m.sheets[account] {
			if !s.Day.Before(from) {
				s.Sums = slices.Clone(s.Sums)
				found[account] = append(found[account], s)
			}
		}
	}
	return found, nil
}

// Forget implements Store.
func (m *Memory) Forget(_ context.Context, accounts []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, account := range accounts {
		delete(m.sheets, account)
	}
	return nil
}

// Prune implements Store.
func (m *Memory) Prune(_ context.Context, before time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for account, days := range m.sheets {
		m.sheets[account] = slices.DeleteFunc(days, func(s Sheet) bool { return s.Day.Before(before) })
	}
	maps.DeleteFunc(m.sheets, func(_ string, days []Sheet) bool { return len(days) == 0 })
	return nil
}
