package customers_test

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/control/calendar"
	"github.com/weirhq/weir/internal/control/customers"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

func TestALostCalendarStartsAtOnceHoweverItIsSet(t *testing.T) {
	t.Parallel()
	before, b := inMemory(t), inPostgres(t)
	b.policies.ProtectUsage(struct {
		policystore.Usage
		calendar.UseReader
	}{b.ledger, b}, func() error { return nil })
	_, err := b.ledger.Checkpointed(t.Context(), "eu", []time.Time{time.Now()}, func() error { return nil }) // one that the database lacks
	require.NoError(t, err)
	onDay := func(id string, day int) directory.Edit {
		return directory.Edit{ID: id, Details: directory.Details{BillingDay: day}}
	}
	for id, set := range map[string]func(id string){
		"edit":   func(id string) { b.set(t, onDay(id, 28)) },
		"import": func(id string) { b.load(t, false, onDay(id, 28)) },
		"large-import": func(id string) {
			edits := []directory.Edit{onDay(id, 28)}
			for i := range 101 {
				b.report(t, b.account(t, "free", customer(strconv.Itoa(i)), time.Now()))
				edits = append(edits, onDay(strconv.Itoa(i), 28))
			}
			b.load(t, false, edits...)
			assert.Equal(t, 1, b.account(t, "free", customer("0"), time.Now().Add(-time.Hour)).Start.Day(), "usage of the stored calendar")
		},
		"override": func(id string) {
			require.NoError(t, b.policies.SetOverride(t.Context(), quota.Override{Policy: "pro", Key: []string{id}, Numbers: &quota.Numbers{ResetDay: 28}}))
		},
		"another-day-first": func(id string) {
			b.set(t, onDay(id, 15))
			assert.NotEqual(t, 15, b.account(t, "free", customer(id), time.Now()).Start.Day())
			b.set(t, onDay(id, 28))
		},
	} {
		at := time.Now()
		before.set(t, onDay(id, 28))
		used := before.account(t, "free", customer(id), at)
		b.report(t, used)
		set(id)
		assert.Equal(t, used, b.account(t, "free", customer(id), at), id)
	}
}

func TestALargeImportAfterARestoreIsNotUndone(t *testing.T) {
	t.Parallel()
	b, edits := inMemory(t), make([]directory.Edit, 1001)
	for i := range edits {
		edits[i].ID = strconv.Itoa(i)
	}
	_, err := b.Import(t.Context(), importOf(false, customers.MaxBatch, edits))
	require.NoError(t, err)
	later, err := b.Traces(t.Context(), b.audit(t))
	require.NoError(t, err)
	empty := customers.Earlier{
		Pages: func(func([]directory.Record, error) bool) {},
		Later: func(context.Context) ([]*customers.Trace, error) { return slices.Collect(maps.Values(later)), nil },
	}
	_, err = b.Reapply(t.Context(), empty, ops)
	require.ErrorIs(t, err, customers.ErrUntraced)
	_, err = b.Get(t.Context(), "1000")
	assert.NoError(t, err)
}
