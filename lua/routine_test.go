package lua_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/quota"
)

func quotaEntry(key string, limit, cost int64) quota.Entry {
	account := quota.Account{Key: key + "#quota:lifetime", Policy: "p", Limit: limit, Customer: []string{"acme"}}
	terms := quota.Terms{At: time.Now(), Plans: []quota.Plan{{Policy: "p", Amount: quota.Amount{Limit: limit}}}}
	charge := &quota.Charge{Account: account, Region: "a", Regions: 3, Terms: terms, Final: true, Cautious: true}
	charge.Wanted = mark.Wanted{Marks: true}
	return quota.Entry{Key: account.Key, Cost: float64(cost), Quota: charge}
}

func TestOnlyTheCheckAfterAMarkQueuesARecord(t *testing.T) {
	store, _ := standalone(t)
	reports, account := extra.Of(store).Reports, quotaEntry("rl:{k}:m", 1000, 1).Quota.Account
	check := func() mark.Charge {
		marks := take(t, store, quotaEntry("rl:{k}:m", 1000, 1)).Receipt.Marks
		require.Regexp(t, `^a@\d+$`, marks.Writer)
		marks.Writer = ""
		return marks
	}
	read := func() []report.Sent {
		c := reports.Read(t.Context(), []quota.Account{account})[0]
		require.NoError(t, c.Err)
		return []report.Sent{{Account: account, Version: c.Value.Version}}
	}
	assert.Equal(t, mark.Charge{Trust: mark.Fresh}, check(), "a new record")
	_, err := store.UpdateRecord(t.Context(), quota.Update{Account: account, Merge: quota.Record{Agreed: 1, Compared: true}})
	require.NoError(t, err)
	for _, by := range []report.Receiver{report.Ledger, report.Regions} {
		assert.Equal(t, []report.Result[bool]{{Value: false}}, reports.Mark(t.Context(), by, read()))
		assert.Equal(t, mark.Charge{Trust: mark.Compared, Routine: true}, check())
		sent := read()
		assert.Equal(t, mark.Charge{Trust: mark.Compared, Routine: true, Queued: true}, check())
		assert.Equal(t, []report.Result[bool]{{Value: true}}, reports.Mark(t.Context(), by, sent), "it has changed since")
		sent = read()
		sent[0].Version.Writer = "a@1"
		assert.Equal(t, []report.Result[bool]{{Value: true}}, reports.Mark(t.Context(), by, sent), "the mark of a former writer")
	}
}

func TestTheShortcutForABucketAndAQuotaAgreesWithTheRules(t *testing.T) {
	for seed := range uint64(4) {
		simtime.Test(t, func(t *testing.T) {
			redis, r := miniredis.NewMiniRedis(), rand.New(rand.NewPCG(seed, 0))
			store := testenv.ScriptsOn(t, redis)
			copies := []*regionCopy{newCopy(t, store, "short"), newCopy(t, store, "long")}
			limit, routine := int64(600), 0
			for step := range 80 {
				time.Sleep(time.Duration(r.ExpFloat64() * float64(time.Second)))
				tokens, units, event, early := float64(1+r.IntN(1+r.IntN(30))), r.Int64N(1+r.Int64N(60)), r.IntN(12), r.IntN(5) == 0
				if step == 65 {
					limit += 100*int64(2*(seed%2)) - 100
				}
				var answers [2][]quota.Result
				var stored [2]quota.Copy
				for i, c := range copies {
					record, check := quotaEntry(c.key, limit, units), &home.Check{Terms: c.terms}
					record.Quota.Force = seed == 3
					if early {
						record.Quota.Terms.At = time.Now().Add(-time.Minute)
					}
					if step == 20 {
						redis.HSet(record.Key, "h", "another life")
					}
					group, checks := []quota.Entry{c.entry(tokens), record}, []*home.Check{check, nil}
					if seed/2 == 1 {
						slices.Reverse(group)
						slices.Reverse(checks)
					}
					if i == 1 { // a third entry rules out the shortcut
						group, checks = append(group, quota.Entry{Key: "rl:{k}:free", Capacity: 1, Refill: 1}), append(checks, nil)
					}
					results, err := c.homes().Take(t.Context(), [][]quota.Entry{group}, checks)
					require.NoError(t, err)
					if check.Due {
						c.visit(home.Visit{Message: home.Message{Step: home.Win, Claim: c.visit(home.Visit{Message: home.Message{Step: home.Open}}).Claim}})
					}
					answers[i] = results[0][:2]
					stored[i], err = store.UpdateRecord(t.Context(), quota.Update{Account: record.Quota.Account})
					require.NoError(t, err)
					update := quota.Update{Account: record.Quota.Account, Merge: quota.Record{Compared: true}}
					switch event {
					case 0, 1, 2:
						update.Merge.Agreed, update.Synced = stored[i].Record.Total().Spent, stored[i].Version
					case 3, 4:
						update.Reported = stored[i].Version
					case 5:
						update.Return, update.Merge.Granted = 3, int64(step)
					}
					_, err = store.UpdateRecord(t.Context(), update)
					require.NoError(t, err)
				}
				for n, want := range answers[1] {
					got := answers[0][n]
					require.Equal(t, []any{want.OK, want.Receipt}, []any{got.OK, got.Receipt}, "step %d", step)
					require.InDeltaSlice(t, []float64{want.Left, want.Wait.Seconds()}, []float64{got.Left, got.Wait.Seconds()}, 0.003)
					if got.Receipt.Marks.Routine {
						routine++
					}
				}
				require.Equal(t, stored[1].Record, stored[0].Record, "step %d", step)
			}
			assert.Greater(t, routine, 30)
		})
	}
}

func TestARecordWithThousandsOfWritersIsRestored(t *testing.T) {
	store, _ := standalone(t)
	entry := quotaEntry("rl:{k}:m", 5000, 1)
	record := quota.Record{Writers: map[string]quota.Counts{}, Compared: true}
	for i := range 5000 {
		record.Writers["a@"+strconv.Itoa(i)] = quota.Counts{Spent: 1}
	}
	_, err := store.UpdateRecord(t.Context(), quota.Update{Account: entry.Quota.Account, Region: "a", Merge: record})
	require.NoError(t, err)
	assert.False(t, take(t, store, entry).OK)
	stored, err := store.UpdateRecord(t.Context(), quota.Update{Account: entry.Quota.Account, Region: "a"})
	require.NoError(t, err)
	assert.EqualValues(t, 5000, stored.Record.Used())
}
