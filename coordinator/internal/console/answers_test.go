package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/coordinator/internal/customers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/member"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/test/testenv/simtime"
)

func (c testConsole) post(t *testing.T, page string, fields ...string) (status int, words string) {
	t.Helper()
	form := url.Values{}
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	w := sendForm(t.Context(), c.Console, page, form)
	return w.Code, wordsOf(w.Body.String())
}

func TestAnUnhashedKeyThatNoNodeRemembersGetsNoVerdict(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newConsole(t, &steadyNode{status: http.StatusOK})
		c.applyYAML(t, meteredPlans)
		c.setCustomer(t, "acme", "pro", "raw-key")
		c.spend(t, "per-key", map[string]string{"apiKey": "raw-key"}, 1_000_000)

		page := get(t, c, "customer?a.customer=acme").Body.String()
		assert.Regexp(t, "cannot see the limits of the API key .* per-key .* month:\\S+ 1,000,000", wordsOf(page))
		assert.NotContains(t, page, `id="actions-per-key"`)
		assert.Contains(t, page, `id="actions-calls"`)
		assert.Contains(t, c.words(t, "customers"), "Spent per-key")

		status, words := c.post(t, "customer/grant?a.customer=acme", "target", "per-key", "grant", "order", "amount", "5")
		assert.Equal(t, http.StatusBadRequest, status)
		assert.Contains(t, words, "Checks send this API key unhashed")

		hashed := map[string]string{"apiKey": headers.HashAPIKey("raw-key")}
		grant := &weirv1.GrantRequest{Id: "order", Policy: "per-key", Attributes: hashed, Amount: 5}
		_, err := c.Usage.Grant(t.Context(), grant)
		require.ErrorContains(t, err, "nothing was granted")

		override := quota.Override{Policy: "per-key", Key: []string{hashed["apiKey"]}, Numbers: &quota.Numbers{Unlimited: true}}
		warnings, err := c.Policies.Editor.SetOverride(t.Context(), override, 0)
		require.NoError(t, err)
		assert.Contains(t, strings.Join(warnings, "\n"), "an override for its hash has no effect")

		c.spend(t, "per-key", hashed, 1)
		_, err = c.Usage.Grant(t.Context(), grant)
		require.NoError(t, err, "the checks have moved behind a gateway")
		assert.Contains(t, c.words(t, "customer?a.customer=acme"), "Some checks send this API key unhashed")
	})
}

func TestTheAuditLogFindsADeletedCustomer(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newConsole(t, &steadyNode{status: http.StatusOK})
		c.applyYAML(t, meteredPlans)
		for _, id := range []string{"acme", "bolt"} {
			c.setCustomer(t, id, "pro", id+"-key")
			page := "?a.customer=" + id
			c.post(t, "customer/grant"+page, "target", "per-key", "grant", id, "amount", "5", "message", "top-up-"+id)
			c.post(t, "customer/override"+page, "target", "per-key", "limit", "7", "expires", "never", "message", "override-"+id)
			c.post(t, "customer/block"+page, "id", id, "key", keyhash.Digest(id+"-key"), "message", "block-"+id)
		}
		_, err := c.Customers.Store.Delete(t.Context(), "acme", false, customers.Author{})
		require.NoError(t, err)

		key := keyhash.Of("acme-key")
		for _, subject := range []string{"acme", "ACME", "customer=acme", key.String(), "apiKey=" + key.String(), "apiKey=acme-key", key.Rehashed().String()} {
			page := c.words(t, "audit?subject="+url.QueryEscape(subject))
			assert.Regexp(t, "block-acme .*override-acme .*top-up-acme", page, subject)
			assert.NotContains(t, page, "bolt", subject)
		}
		assert.Regexp(t, "block-bolt .*override-bolt .*top-up-bolt", c.words(t, "audit?subject=customer%3Dbolt"))
	})
}

func TestTheOverridesOfADeletedPolicyKeepTheirNames(t *testing.T) {
	c := newConsole(t, &steadyNode{status: http.StatusOK})
	c.applyYAML(t, `policies:
- { id: old, key: [customer, email, phone], limit: 5/s, onStoreFailure: open }
- { id: other, key: email, secret: [email], limit: 5/s, onStoreFailure: open }`)
	c.setCustomer(t, "acme", "pro")
	o := quota.Override{Policy: "old", Key: []string{"acme", "ann@example.com", "555-0100"}, Numbers: &quota.Numbers{Unlimited: true}}
	require.NoError(t, c.Policies.Store.SetOverride(t.Context(), o))
	_, err := c.Policies.Store.Apply(t.Context(), policystore.Change{Delete: []string{"old", "other"}})
	require.NoError(t, err)
	c.applyYAML(t, `- { id: new, key: phone, secret: [phone], limit: 5/s, onStoreFailure: open }`)

	shown := []string{"acme", keyhash.Digest("ann@example.com"), keyhash.Digest("555-0100")}
	assert.Contains(t, c.words(t, "overrides"), strings.Join(shown, " · "))
	assert.Regexp(t, strings.Join(shown, ".*"), get(t, c, "overrides.csv").Body.String())
	listed, _, err := c.Policies.Editor.ListOverrides(t.Context(), policystore.OverrideQuery{}, false)
	require.NoError(t, err)
	assert.Equal(t, shown, listed[0].Key)
	assert.NotContains(t, c.words(t, "audit"), "earlier policy")
}

func TestWithoutAnyRegionNoShareMoves(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		members := []member.Member{{Name: "a/n1", Region: "a", URL: "http://a.invalid"}, {Name: "b/n1", Region: "b", URL: "http://b.invalid"}}
		n := &steadyNode{status: http.StatusOK}
		c := newConsole(t, n, func(c *Config) {
			c.Fleet.View = func() *member.View {
				n.mu.Lock()
				defer n.mu.Unlock()
				return member.NewView(members)
			}
		})
		go c.Run(t.Context())

		n.after(time.Minute, func() { members = members[:1] })
		assert.Contains(t, c.words(t, ""), "Region b is down. Its share of each limit moves")
		n.after(time.Minute, func() { members = nil })
		assert.Contains(t, c.words(t, ""), "Region a is down. Region b is down. No region is up, so no check is answered.")
	})
}

func TestAChangeOfALimitTellsItsEffectOnTheBillFirst(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newConsole(t, &steadyNode{status: http.StatusOK})
		c.applyYAML(t, `x-quota: &quota { algorithm: quota, key: customer, meter: calls, period: month, soft: true, onStoreFailure: local }
policies:
- { <<: *quota, id: small, match: { plan: small }, limit: 100 }
- { <<: *quota, id: pro, match: { plan: pro }, limit: 1000 }`)
		c.setCustomer(t, "acme", "pro")
		c.spend(t, "pro", map[string]string{"customer": "acme"}, 1234)

		page := c.words(t, "customer?a.customer=acme")
		const erased = `erases up to all of the overage of 234 on calls\. `
		assert.Regexp(t, erased+`A downgrade to below 1,234, [^.]* marks the bill for review\. A change from period-end [^.]*\. Change plan`, page)
		assert.Regexp(t, erased+`If [^.]* \(1,234 so far\) applies, the bill is marked for review\. [^.]* raise that expires [^.]*\. [^.]*\. Save override`, page)

		_, words := c.post(t, "customer/plan?a.customer=acme", "id", "acme", "plan", "small")
		assert.Regexp(t, `needs a review\..* choose "Keep" under Bills to review\..* choose "Bill by the plan" under Bills to review\.`, words)
		assert.NotContains(t, words, "weir ")

		c.setCustomer(t, "acme", "pro")
		_, words = c.post(t, "policies/edit", "base", "1", "yaml",
			`- { id: pro, match: { plan: pro }, algorithm: quota, key: customer, meter: calls, limit: 2000/month, soft: true, onStoreFailure: local }`)
		assert.Regexp(t, `erases an overage of 234.* use "Change plan" on their page`, words)
		assert.NotContains(t, words, "weir ")
	})
}

func TestMistakesInFormsAreCalledMistakes(t *testing.T) {
	c := newConsole(t, &steadyNode{status: http.StatusOK}, func(c *Config) { c.Denials.History.Retention = time.Hour })
	c.applyYAML(t, `- { id: p, key: customer, limit: 1000/7d, onStoreFailure: open }`)
	c.applyYAML(t, `- { id: p, key: customer, limit: "2000/7d, burst 50", onStoreFailure: open }`)

	t.Run("a rollback without a reason", func(t *testing.T) {
		status, words := c.post(t, "rollback?number=1", "base", "2", "message", "  ")
		assert.Equal(t, http.StatusBadRequest, status)
		assert.Contains(t, words, "message: say why")
	})
	t.Run("since after until", func(t *testing.T) {
		w := get(t, c, "denials?since=1h&until=2h")
		assert.Equal(t, http.StatusBadRequest, w.Code)
		assert.Contains(t, w.Body.String(), "until: must be after since")
		assert.NotContains(t, w.Body.String(), "unavailable")
	})
	t.Run("a misspelt field", func(t *testing.T) {
		_, words := c.post(t, "policies/edit", "base", "2", "yaml", `- { id: p, capacty: 5 }`)
		assert.Regexp(t, `Did you mean capacity\?( |$)`, words)
	})
	t.Run("a rate without an even refill", func(t *testing.T) {
		for page, want := range map[string]string{"policy?id=p": "limit: 2000/7d, burst 50", "revision?number=2": "limit: 1000/7d", "audit": "142.86 285.71"} {
			assert.Contains(t, c.words(t, page), want)
			assert.NotRegexp(t, `\.\d{4}`, c.words(t, page), page)
		}
	})
}
