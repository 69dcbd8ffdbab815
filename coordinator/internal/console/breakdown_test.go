package console

import (
	"encoding/csv"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/breakdown"
	subjects "github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/test/testenv/simtime"
)

const meteredPlans = `x-quota: &quota { algorithm: quota, key: customer, limit: 1000000/month, onStoreFailure: local }
policies:
- { <<: *quota, id: calls, match: { plan: pro }, timeZone: Asia/Tokyo, breakdown: [route, apiKey] }
- { <<: *quota, id: per-key, match: { plan: pro }, key: apiKey }
- { <<: *quota, id: basic, match: { plan: basic } }`

func (c testConsole) setCustomer(t *testing.T, id, plan string, keys ...string) {
	t.Helper()
	edit := &weirv1.CustomerEdit{Id: id, Attributes: map[string]string{"plan": plan}}
	for _, key := range keys {
		edit.Keys = append(edit.Keys, &weirv1.CustomerKey{Digest: keyhash.Digest(key)})
	}
	_, err := c.Customers.SetCustomer(t.Context(), &weirv1.SetCustomerRequest{Customer: edit})
	require.NoError(t, err)
}

// spend reports the usage of a period so far, and returns its account.
func (c testConsole) spend(t *testing.T, policy string, attributes map[string]string, used int64) quota.Account {
	t.Helper()
	index, err := c.Usage.Ledger.Index(t.Context())
	require.NoError(t, err)
	limit, _ := index.Limit(policy, attributes)
	account := limit.Account(attributes, time.Now())

	amount := quota.Amount{Limit: account.Limit}
	terms := quota.Terms{At: time.Now(), Zone: limit.Numbers.TimeZone, Plans: []quota.Plan{{Policy: policy, Amount: amount}}}
	record := quota.Record{Writers: map[string]quota.Counts{"eu@1": {Spent: used}}, Terms: terms, Included: &amount}
	_, err = c.Usage.Ledger.ReportUsage(t.Context(), []quota.Usage{{Account: account, Record: record}})
	require.NoError(t, err)
	return account
}

// useManyRoutes spends 1, 2 and 3 units with three keys on each of 60 routes, on two days. 7 more units have no breakdown.
func useManyRoutes(t *testing.T) testConsole {
	t.Helper()
	c := newConsole(t, &steadyNode{status: http.StatusOK})
	c.applyYAML(t, meteredPlans)
	c.setCustomer(t, "acme", "pro", "key-1", "key-2", "key-3")
	time.Sleep(2*day + 20*time.Hour) // it is 4 January in Tokyo

	account := c.spend(t, "calls", map[string]string{"customer": "acme"}, 2*60*6+7)
	for _, date := range []int{3, 4} {
		sheet := &breakdown.Sheet{Account: account.Key, Day: time.Date(2000, 1, date, 0, 0, 0, 0, time.UTC)}
		for route := range 60 {
			for key := range int64(3) {
				pairs := []string{fmt.Sprint("route=GET /v", route), "apiKey=" + keyhash.Digest(fmt.Sprint("key-", key+1))}
				sheet.Sums = append(sheet.Sums, breakdown.Sum{Values: subjects.Join(pairs), Units: key + 1})
			}
		}
		require.NoError(t, c.Usage.Ledger.ReportBreakdowns(t.Context(), []*breakdown.Sheet{sheet}))
	}
	return c
}

const january = "breakdown?meter=calls&period=month%3A2000-01&customer=acme"

func TestABreakdownOpensWithTheSumsOfEachAttribute(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := useManyRoutes(t)
		byKey := fmt.Sprintf("%s 360 50%% %s 240 33%% %s 120 17%% Remainder", keyhash.Digest("key-3"), keyhash.Digest("key-2"), keyhash.Digest("key-1"))

		page := c.words(t, january)
		assert.Regexp(t, "by route .* GET /v59 12 .* by apiKey .*"+byKey+" .* by combination", page)
		assert.Regexp(t, `Days In Asia/Tokyo Today, Tue 4 Jan 360 Yesterday, Mon 3 Jan 360 Remainder \D* 7 `, page)
		assert.Regexp(t, "Other Smaller ones 660 .*"+byKey, c.words(t, "customer?a.customer=acme"))
		assert.Equal(t, http.StatusBadRequest, get(t, c, january+"&day=monday").Code)
	})
}

func TestEachDownloadOfABreakdownEqualsItsTable(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := useManyRoutes(t)
		c.applyYAML(t, strings.Replace(meteredPlans, "[route, apiKey]", "[route]", 1))
		tables := regexp.MustCompile(`(?s)href="/console/(breakdown.csv.*?)".*?<tbody>(.*?)</tbody>`)
		shares := regexp.MustCompile(`(?s)<small>.*?</small>|<td class="whole">.*?</td>`)

		for _, page := range []string{january, january + "&day=2000-01-03"} {
			found := tables.FindAllStringSubmatch(get(t, c, page).Body.String(), -1)
			require.Len(t, found, 3)
			for _, table := range found {
				file, err := csv.NewReader(get(t, c, html.UnescapeString(table[1])).Body).ReadAll()
				require.NoError(t, err)

				var cells []string
				for _, row := range file[1:] {
					label := strings.NewReplacer("values", "", "other", "Other", "remainder", "Remainder").Replace(row[5])
					cells = slices.Concat(cells, []string{label}, row[8:], row[6:7])
				}
				assert.Equal(t, wordsOf(shares.ReplaceAllString(table[2], "")), wordsOf(strings.Join(cells, " ")), table[1])
			}
		}
	})
}

func TestPastPeriodsAndEndedKeysKeepTheirBreakdown(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := useManyRoutes(t)
		c.spend(t, "per-key", map[string]string{"apiKey": headers.HashAPIKey("key-3")}, 360)
		const linkToJanuary = `href="/console/breakdown?meter=calls&amp;period=month%3A2000-01&amp;customer=acme"`
		acme := func() string { return get(t, c, "customer?a.customer=acme").Body.String() }
		assert.NotContains(t, acme(), "Other usage")

		time.Sleep(31 * day)
		_, err := c.Usage.Grant(t.Context(), &weirv1.GrantRequest{Id: "order", Policy: "calls", Attributes: map[string]string{"customer": "acme"}, Amount: 5})
		require.NoError(t, err)
		assert.Contains(t, acme(), linkToJanuary)
		assert.Contains(t, acme(), "Where the usage of month:2000-01 went")

		_, err = c.Customers.RemoveCustomerKey(t.Context(), &weirv1.RemoveCustomerKeyRequest{Id: "acme", ApiKey: "key-3"})
		require.NoError(t, err)
		revoked := keyhash.Digest("key-3")
		assert.Contains(t, c.words(t, january), revoked+" ended 360 50% "+keyhash.Digest("key-2")+" 240")
		assert.Contains(t, wordsOf(acme()), "per-key Key "+revoked+" (ended) month:2000-01 360")

		for _, text := range []string{"key-3", revoked, keyhash.Of("key-3").Rehashed().String()} {
			page := c.words(t, strings.TrimPrefix(get(t, c, "customers?q="+text).Header().Get("Location"), Path))
			assert.Regexp(t, "The key "+revoked+" of acme was revoked .* month:2000-01 360", page, text)
		}

		_, err = c.Customers.GetCustomer(t.Context(), &weirv1.GetCustomerRequest{Id: revoked})
		require.ErrorContains(t, err, `customer "acme" had it`)

		c.setCustomer(t, "acme", "basic")
		assert.Contains(t, acme(), linkToJanuary)
		assert.Contains(t, wordsOf(acme()), "calls month:2000-01 727")
	})
}
