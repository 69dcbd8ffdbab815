package usage_test

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/coordinator/internal/usage"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

func daysAgo(n int) time.Time { return time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -n) }

func sheetOf(u quota.Usage, day time.Time, route string, units int64) *breakdown.Sheet {
	values := subject.Join([]string{subject.Pair("route", route), "model="})
	return &breakdown.Sheet{Account: u.Account.Key, Day: day, Sums: []breakdown.Sum{{Values: values, Units: units}}}
}

func (f *fixture) exportBreakdown(r usage.ExportRequest) (file string, warnings []string) {
	var text strings.Builder
	r.Breakdown = true
	warnings, err := f.ExportFile(f.tb.Context(), &text, r)
	require.NoError(f.tb, err)
	return text.String(), warnings
}

func (f *fixture) storedSheets(of ...quota.Usage) (n int) {
	for _, u := range of {
		sheets, err := f.store.Breakdowns().Load(f.tb.Context(), []string{u.Account.Key}, time.Time{})
		require.NoError(f.tb, err)
		n += len(sheets[u.Account.Key])
	}
	return n
}

func testConcurrentBreakdowns(t *testing.T, f *fixture) {
	const nodes = 4
	const reports = 5
	var used []quota.Usage
	for i := range 30 {
		used = append(used, f.spent("pro", fmt.Sprint("concurrent", i), 2*nodes*reports))
	}
	f.report(used...)

	var all sync.WaitGroup
	for node := range nodes {
		var sheets []*breakdown.Sheet
		for _, u := range slices.Concat(used, used) {
			sheets = append(sheets, sheetOf(u, daysAgo(1), "GET /", 1))
		}
		if node%2 == 0 {
			slices.Reverse(sheets)
		}
		all.Go(func() {
			for range reports {
				assert.NoError(t, f.ReportBreakdowns(t.Context(), sheets))
			}
		})
	}
	all.Wait()

	file, warnings := f.exportBreakdown(usage.ExportRequest{Format: usage.CSV})
	assert.Equal(t, len(used), strings.Count(file, ",values,40,false\n"))
	assert.NotContains(t, file, "remainder")
	assert.Contains(t, strings.Join(warnings, "\n"), "no quota of this export has a breakdown")
}

func testBreakdownExport(t *testing.T, f *fixture) {
	const formula = "=cmd|' /C calc'!A0,\"<b>\n"
	policies, err := quota.Parse([]byte(strings.Replace(plans, "id: pro,", "id: pro, breakdown: [route, model],", 1)))
	require.NoError(t, err)
	_, err = f.policies.Apply(t.Context(), policystore.Change{Policies: policies})
	require.NoError(t, err)

	u := f.spent("pro", "exported", 10)
	f.report(u)
	yesterday := daysAgo(1)
	split := sheetOf(u, yesterday, "", 9)
	split.Sums[0].Values = subject.Join([]string{"route=", subject.Pair("model", formula)})
	folded := &breakdown.Sheet{Account: u.Account.Key, Day: yesterday, Other: 4}
	require.NoError(t, f.ReportBreakdowns(t.Context(), []*breakdown.Sheet{split, folded}))

	file, _ := f.exportBreakdown(usage.ExportRequest{Format: usage.CSV, Daily: true})
	rows, err := csv.NewReader(strings.NewReader(file)).ReadAll()
	require.NoError(t, err)
	period := u.Account.Period
	day := yesterday.Format(time.DateOnly)
	assert.Equal(t, [][]string{
		{"meter", "customer", "period", "day", "unit", "kind", "used", "final", "by.route", "by.model"},
		{"calls", "exported", period, day, "", "values", "9", "false", "", "'" + formula},
		{"calls", "exported", period, day, "", "other", "4", "false", "", ""},
		{"calls", "exported", period, "", "", "remainder", "-3", "false", "", ""},
	}, rows)

	file, _ = f.exportBreakdown(usage.ExportRequest{Format: usage.JSON})
	var objects []struct{ Values map[string]string }
	require.NoError(t, json.Unmarshal([]byte(file), &objects))
	assert.Equal(t, map[string]string{"route": "", "model": formula}, objects[0].Values)

	quota.Set{Policies: policies}.Policy("pro").Breakdown = []string{"route"}
	_, err = f.policies.Apply(t.Context(), policystore.Change{Policies: policies})
	require.NoError(t, err)
	file, _ = f.exportBreakdown(usage.ExportRequest{Format: usage.CSV})
	assert.Regexp(t, `by.route,by.model\n.*,values,9,false,,"'=cmd`, file, "the stored days have the dropped attribute")

	_, err = f.ExportFile(t.Context(), &strings.Builder{}, usage.ExportRequest{Format: usage.CSV, Breakdown: true, Review: true})
	require.ErrorContains(t, err, "cannot be combined with breakdown")
	require.ErrorContains(t, f.ReportBreakdowns(t.Context(), []*breakdown.Sheet{sheetOf(u, daysAgo(-5), "", 1)}), "sheets[0].day")
}

// Release 0.13.0 stored and reports paths with segments that a node now hides.
func testBreakdownOfFormerRoutes(t *testing.T, f *fixture) {
	policies, err := quota.Parse([]byte(plans))
	require.NoError(t, err)
	pro := quota.Set{Policies: policies}.Policy("pro")
	pro.Breakdown = []string{"route"}
	pro.MatchAny = quota.Conditions{"route": {"/*", "GET /2010-04-01/{name}.pdf"}}
	u := f.spent("pro", "former", 255)
	f.report(u)
	_, err = f.policies.Apply(t.Context(), policystore.Change{Policies: policies})
	require.NoError(t, err)

	digest := keyhash.Digest("GET /secret")
	var sheets []*breakdown.Sheet
	for i, route := range []string{
		"GET /invite/ZGVQvve-I5onQWNP_LOtBQ", "GET /invite/{id}", "GET /users/anna.schmidt", "GET /search/hiv test",
		"HEAD /2010-04-01/{name}.pdf", "GET /of/{deleted}/pattern", "POST /shop.v1.Orders/List", digest,
	} {
		sheets = append(sheets, sheetOf(u, daysAgo(1), route, 1<<i))
	}
	require.NoError(t, f.ReportBreakdowns(t.Context(), sheets))

	for _, daily := range []bool{false, true} {
		file, _ := f.exportBreakdown(usage.ExportRequest{Format: usage.JSON, Daily: daily})
		var rows []struct {
			Values map[string]string
			Used   int64
		}
		require.NoError(t, json.Unmarshal([]byte(file), &rows))

		used := map[string]int64{}
		for _, row := range rows {
			used[row.Values["route"]] = row.Used
		}
		assert.Equal(t, map[string]int64{
			"GET /invite/{id}": 3, "GET /users/{id}": 4, "GET /search/{id}": 8,
			"HEAD /2010-04-01/{name}.pdf": 16, "GET /of/{deleted}/pattern": 32, "POST /shop.v1.Orders/List": 64, digest: 128,
		}, used)
	}
}

func testBreakdownRetention(t *testing.T, f *fixture) {
	credits := f.spent("credits", "retained", 7)
	deleted := f.spent("pro", "deleted", 1)
	f.now = month(time.January)
	expired := f.spent("pro", "expired", 1)
	f.report(credits, deleted, expired)
	require.NoError(t, f.ReportBreakdowns(t.Context(), []*breakdown.Sheet{
		sheetOf(credits, daysAgo(breakdown.Days+1), "old", 3), sheetOf(credits, daysAgo(breakdown.Days-1), "recent", 4),
		sheetOf(deleted, daysAgo(0), "", 1), sheetOf(expired, daysAgo(0), "", 1),
	}))

	file, _ := f.exportBreakdown(usage.ExportRequest{Filter: usage.Filter{Meter: "credits"}, Format: usage.CSV})
	assert.Regexp(t, ",values,4,false\n.*,remainder,3,false\n$", file)

	require.NoError(t, f.store.Breakdowns().Prune(t.Context(), breakdown.FirstDay(time.Now())))
	require.NoError(t, f.store.Prune(t.Context(), month(time.March)))
	require.NoError(t, f.store.Delete(t.Context(), []string{deleted.Account.Key}))
	assert.Equal(t, 1, f.storedSheets(credits))
	assert.Zero(t, f.storedSheets(deleted, expired))
}
