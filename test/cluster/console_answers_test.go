package cluster_test

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// billingDesk is a support desk with a quota by API key, two sizes of a plan, and credits.
type billingDesk struct {
	*supportDesk
	manager *visitor
}

func openBillingDesk(t *testing.T) *billingDesk {
	t.Helper()
	d := &billingDesk{supportDesk: openSupportDesk(t)}
	d.manager = signedIn(t, d.client(t, ""), d.coordinator, d.tokens["manager"])

	policies, err := quota.Parse([]byte(`x-quota: &quota { algorithm: quota, key: customer, period: month, onStoreFailure: local }
policies:
  - { <<: *quota, id: by-key, match: { plan: keyed }, key: apiKey, limit: 5 }
  - { <<: *quota, id: large, match: { plan: large }, meter: calls, limit: 5000 }
  - { <<: *quota, id: small, match: { plan: small }, meter: calls, limit: 1000 }
  - { <<: *quota, id: prepaid, match: { plan: prepaid }, limit: 5, overflow: credits }
  - { <<: *quota, id: credits, match: { plan: prepaid }, period: lifetime, limit: 0 }`))
	require.NoError(t, err)
	objects, err := wire.JSON[[]*structpb.Struct](policies)
	require.NoError(t, err)
	_, err = weirv1connect.NewPolicyServiceClient(d.as(t, "admin"), d.coordinator).Apply(t.Context(), &weirv1.ApplyRequest{Policies: objects})
	require.NoError(t, err)
	return d
}

// subscribe gives a customer a plan and keys, oldest first. It returns their page, once the node applies a policy to them.
func (d *billingDesk) subscribe(t *testing.T, id, plan, policy string, keys ...string) (page string) {
	t.Helper()
	customers := weirv1connect.NewCustomerServiceClient(d.as(t, "editor"), d.coordinator)
	_, err := customers.SetCustomer(t.Context(), &weirv1.SetCustomerRequest{Customer: &weirv1.CustomerEdit{Id: id, Attributes: map[string]string{"plan": plan}}})
	require.NoError(t, err)

	request := map[string]string{"customer": id}
	for _, key := range keys {
		_, err := customers.AddCustomerKey(t.Context(), &weirv1.AddCustomerKeyRequest{Id: id, ApiKey: key})
		require.NoError(t, err)
		request = withKey(key)
	}

	await(t, func(c *assert.CollectT) {
		a, err := weirv1connect.NewLimiterServiceClient(d.caller, d.nodes[0].url).Check(t.Context(), &weirv1.CheckRequest{Attributes: request, Look: true})
		require.NoError(c, err)
		assert.Contains(c, a.String(), `"`+policy+`"`)
	})
	return "customer?a.customer=" + id
}

func withKey(raw string) map[string]string {
	return map[string]string{"apiKey": headers.HashAPIKey(raw)}
}

// formOn returns a form of a page, and the address to which it is sent.
func formOn(t *testing.T, page, action string) (form, address string) {
	t.Helper()
	found := regexp.MustCompile(`(?s)action="/console/(customer/` + action + `\?.*?)".*?</form>`).FindStringSubmatch(page)
	require.NotNil(t, found, page)
	return found[0], html.UnescapeString(found[1])
}

func TestConsoleAnswersAboutCustomers(t *testing.T) {
	t.Parallel()
	d := openBillingDesk(t)
	d.judgeEachKey(t)
	d.nameARevokedKey(t)
	d.topUpAnUnhashedKey(t)
	d.spendCredits(t)
	d.waiveUsage(t)
	d.pasteAHeader(t)
	d.blockAllKeys(t)
}

func (d *billingDesk) judgeEachKey(t *testing.T) {
	page := d.subscribe(t, "duo", "keyed", "by-key", "older-key", "newer-key")
	older := keyhash.Digest("older-key")
	newer := keyhash.Digest("newer-key")
	require.True(t, d.admits(t, 0, withKey("older-key"), 5))

	shown := d.awaitText(t, page, newer+`</code></a>\s*<span class="badge dot good">Not limited<.*Limited by by-key, with the key `+older+`.*"Used">5<`)
	assert.NotContains(t, shown, keyhash.Of("older-key").Rehashed().String())
	d.awaitText(t, "customers?q=duo", "Spent <bdi>by-key.*5 of 5 <bdi>by-key</bdi>, key "+older)
	assert.Regexp(t, "(?s)Not limited right now, with the key "+newer+".*"+older+"</code></a> is limited by by-key",
		d.viewer.post(http.StatusOK, "customer", url.Values{"key": {"newer-key"}}))

	topUp := url.Values{"target": {"by-key"}, "grant": {"for-duo"}, "amount": {"3"}}
	d.manager.post(http.StatusBadRequest, "customer/grant?a.customer=duo", topUp) // names no key
	form, address := formOn(t, d.manager.get(page), "grant")
	assert.Contains(t, form, "For the API key <code>"+older)
	d.manager.post(http.StatusOK, address, topUp)
	assert.True(t, d.admits(t, 0, withKey("older-key"), 2))

	d.manager.post(http.StatusOK, "customer/block?a.customer=duo", url.Values{"id": {"duo"}, "key": {newer}, "for": {"ever"}})
	shown = d.awaitText(t, page, "Not limited right now, with the key "+older+".*"+newer+"</code></a> is blocked")
	assert.NotContains(t, shown, "Every request")
}

// nameARevokedKey continues with the key that judgeEachKey has blocked.
func (d *billingDesk) nameARevokedKey(t *testing.T) {
	name := keyhash.Digest("newer-key")
	stored := keyhash.Of("newer-key").Rehashed().String()
	d.manager.post(http.StatusOK, "customer/revoke-key?a.customer=duo", url.Values{"id": {"duo"}, "key": {name}, "after": {"0s"}})

	tags := regexp.MustCompile(`<[^>]*>`)
	for page, want := range map[string]string{
		"blocks":                     "duo apiKey=" + name + ` \(ended\)`,
		"audit?kind=block":           "duo " + name,
		"subject?a.apiKey=" + stored: "The key " + name + " of duo was revoked.*Block on apiKey " + name,
	} {
		text := tags.ReplaceAllString(d.viewer.get(page), "")
		assert.Regexp(t, "(?s)"+want, text, page)
		assert.NotContains(t, text, stored, page)
	}
	d.manager.post(http.StatusOK, "blocks/remove", url.Values{"attribute": {"apiKey"}, "value": {stored}})

	found := regexp.MustCompile(`id="block" href="/console/(.*?)"`).FindStringSubmatch(d.manager.post(http.StatusOK, "customer", url.Values{"key": {"newer-key"}}))
	require.NotNil(t, found)
	assert.Regexp(t, `(?s)value="apiKey=`+name+`"`, d.manager.get(html.UnescapeString(found[1])))
	assert.Contains(t, d.manager.post(http.StatusOK, "blocks", url.Values{"target": {"apiKey=" + name}, "for": {""}}), "When it is removed")
	await(t, func(c *assert.CollectT) { assert.False(c, d.admits(t, 0, withKey("newer-key"), 1)) })
	assert.Contains(t, d.manager.post(http.StatusOK, "blocks", url.Values{"target": {"apiKey=" + name}, "for": {"1h"}}), "to shorten it, unblock first")
}

// topUpAnUnhashedKey spends a key as it is, for customers of the directory and for a stranger.
func (d *billingDesk) topUpAnUnhashedKey(t *testing.T) {
	for key, open := range map[string]func() string{
		"solo-key":  func() string { return d.manager.get("customer?a.customer=solo") },
		"other-key": func() string { return d.manager.get("customer?a.customer=pair") },
		"strange-key": func() string {
			return d.manager.post(http.StatusOK, "customer", url.Values{"key": {"strange-key"}, "a.plan": {"keyed"}})
		},
	} {
		d.subscribe(t, "solo", "keyed", "by-key", "solo-key")
		d.subscribe(t, "pair", "keyed", "by-key", "idle-key", "other-key")
		open() // a look is no check
		request := map[string]string{"apiKey": key, "plan": "keyed"}
		require.True(t, d.admits(t, 0, request, 5))

		var page string
		await(t, func(c *assert.CollectT) {
			page = open()
			assert.Contains(c, page, "Limited by by-key", key)
		})
		assert.NotContains(t, page, key)
		assert.NotContains(t, page, "Some checks send", key)
		_, address := formOn(t, page, "grant")
		d.manager.post(http.StatusOK, address, url.Values{"target": {"by-key"}, "grant": {"for-" + key}, "amount": {"3"}})
		assert.True(t, d.admits(t, 0, request, 3), key)
	}

	// Behind a gateway, even a denied check allows a top-up of the hash.
	d.awaitText(t, "customer?a.customer=pair", `"Used">8<`)
	grant := &weirv1.GrantRequest{Id: "for-hash", Policy: "by-key", Attributes: withKey("other-key"), Amount: 1}
	usage := weirv1connect.NewUsageServiceClient(d.as(t, "manager"), d.coordinator)
	_, err := usage.Grant(t.Context(), grant)
	require.ErrorContains(t, err, "nothing was granted")
	require.False(t, d.admits(t, 0, withKey("other-key"), 6))
	_, err = usage.Grant(t.Context(), grant)
	require.NoError(t, err)
	assert.True(t, d.admits(t, 0, withKey("other-key"), 6))

	require.True(t, d.admits(t, 0, withKey("solo-key"), 1))
	page := d.awaitText(t, "customer?a.customer=solo", "Some checks send this API key unhashed.*<b>4</b> of 5")
	other := regexp.MustCompile(`id="other-form" href="/console/(.*?)"`).FindStringSubmatch(page)
	require.NotNil(t, other)
	d.awaitText(t, html.UnescapeString(other[1]), "Limited by by-key.*Some checks send this API key hashed")
}

func (d *billingDesk) spendCredits(t *testing.T) {
	page := d.subscribe(t, "thrifty", "prepaid", "prepaid")
	empty := d.awaitText(t, page, `id="limit-credits".*>Empty<.*Nothing is left here.*id="limit-prepaid".*>Admits<`)
	assert.NotContains(t, empty, "</b> of 0")
	require.True(t, d.admits(t, 0, map[string]string{"customer": "thrifty"}, 5))

	shown := d.awaitText(t, page, `id="limit-credits".*These credits do not renew.*A manager can top up.*id="limit-prepaid".*Requests pass again on 1 `)
	assert.NotContains(t, shown, "renews on")
	assert.Contains(t, d.manager.get(page), "through now. An editor or admin can raise the limit.")
	assert.NotContains(t, d.editor.get(page), "An editor or admin")
}

func (d *billingDesk) waiveUsage(t *testing.T) {
	page := d.subscribe(t, "lucky", "small", "small")
	require.True(t, d.admits(t, 0, map[string]string{"customer": "lucky"}, 850))
	d.awaitText(t, "customers?q=lucky", "<span>85%<")

	d.editor.post(http.StatusOK, "customer/reset?a.customer=lucky", url.Values{"target": {"small"}})
	d.awaitText(t, page, `"Waived">850<.*<span>0%<`)
	d.awaitText(t, "customers?q=lucky", "<span>0%<.*0 of 1,000")
}

func (d *billingDesk) pasteAHeader(t *testing.T) {
	d.act(http.StatusOK, "add-key", "apiKey", "Bearer pasted-key")
	d.manager.post(http.StatusOK, "customers/new", url.Values{"id": {"fresh"}, "keys": {"given"}, "key": {"bearer fresh-key"}})
	for text, id := range map[string]string{"pasted-key": "acme", "Bearer pasted-key": "acme", " Authorization: Bearer fresh-key ": "fresh"} {
		d.awaitText(t, d.search(t, "customers", text), "Customer <bdi>"+id)
		assert.Contains(t, d.viewer.post(http.StatusOK, "customer", url.Values{"key": {text}}), "Customer <bdi>"+id)
	}
	assert.Contains(t, d.viewer.post(http.StatusOK, "customer", url.Values{"other": {"Bearer pasted-key"}}), "Customer <bdi>acme")

	for _, text := range []string{"LUCKY", "lucky ", "Plan=Small "} {
		d.awaitText(t, d.search(t, "customers", text), "a.customer=lucky")
	}
	d.awaitText(t, "customer?a.customer=Lucky", "Did you mean .*a.customer=lucky")

	const unknown = "sk_live_unknown"
	failed := d.viewer.get(d.search(t, "customers", unknown))
	sealed := regexp.MustCompile(`name="search" value="(.*?)"`).FindStringSubmatch(failed)
	require.NotNil(t, sealed)
	for want, page := range map[string]string{
		"No customer matches":         failed,
		"The directory does not know": d.viewer.post(http.StatusOK, "customer", url.Values{"search": {sealed[1]}, "field": {"key"}}),
		"in its own field":            d.viewer.post(http.StatusBadRequest, "customer", url.Values{"search": {sealed[1]}, "field": {"other"}}),
		">plan=pro</textarea>":        d.viewer.post(http.StatusBadRequest, "customer", url.Values{"other": {"plan=pro\n" + unknown}}),
		"write a name and a value":    d.manager.post(http.StatusBadRequest, "blocks", url.Values{"target": {unknown}, "for": {"1h"}}),
	} {
		assert.Contains(t, page, want)
		assert.NotContains(t, page, unknown, want)
	}
}

// blockAllKeys has no policy that counts by API key, so that the page looks without one.
func (d *billingDesk) blockAllKeys(t *testing.T) {
	_, err := weirv1connect.NewPolicyServiceClient(d.as(t, "admin"), d.coordinator).Apply(t.Context(), &weirv1.ApplyRequest{Delete: []string{"by-key", "per-key"}})
	require.NoError(t, err)

	d.act(http.StatusOK, "block", "for", "ever", "key", keyhash.Digest(rawKey))
	d.awaitText(t, acmePage, "Not limited right now.*"+keyhash.Digest(rawKey)+"</code> is blocked")
	d.act(http.StatusOK, "block", "for", "ever", "key", keyhash.Digest("pasted-key"))
	d.awaitText(t, acmePage, "All API keys are blocked")
}

func TestConsoleBillsAndKeysInChromium(t *testing.T) {
	t.Parallel()
	d := openBillingDesk(t)
	b := openBrowser(t, d.coordinator, d.client(t, "").Transport)
	b.open("customers")
	b.signIn(http.StatusOK, d.tokens["admin"])
	d.topUpAfterADowngrade(t, b)
	d.watchAChangeOfPlan(t, b)
	d.blockALeakedKey(t, b)

	d.subscribe(t, strings.Repeat("a-long-id-", 12), "prepaid", "prepaid")
	inTab(b, chromedp.EmulateViewport(1100, 800))
	b.open("customers")
	assert.Zero(t, inTab(b, chromedp.Evaluate[int](`[...document.querySelectorAll("[data-label=Plan] bdi")].filter(e => e.getClientRects().length > 1).length`)))
	b.inspect("customers-long-id")
}

func (d *billingDesk) topUpAfterADowngrade(t *testing.T, b *browser) {
	request := map[string]string{"customer": "shrunk"}
	page := d.subscribe(t, "shrunk", "large", "large")
	require.True(t, d.admits(t, 0, request, 4000))
	d.subscribe(t, "shrunk", "small", "small")
	d.awaitText(t, page, "To review: billing by the plan gives an overage of 3,000")

	b.open(page)
	b.follow("[data-bill]")
	b.follow("[value=kept]")
	assert.Equal(t, "5,000\n1,000", b.text("[data-label=Included], [data-label=Planned]"))
	b.inspect("bill")
	b.open(page)
	assert.Regexp(t, `(?s)5,000 included.*Decided by admin`, b.text("[data-label=Overage]"))
	b.follow("[data-bill]")
	b.follow("[value=planned]")

	topUp := func(amount string) {
		b.click("[data-form=grant] summary")
		b.fill("[name=amount]", amount)
		b.follow("[data-form=grant] button")
	}
	b.open(page)
	b.click("[data-form=grant] summary")
	assert.Regexp(t, `(?s)a top-up of at least 3,001.*overage of 3,000`, b.text("[data-form=grant]"))
	b.inspect("customer-top-up")
	b.open(page)
	topUp("500")
	assert.False(t, d.admits(t, 0, request, 1))
	assert.Contains(t, b.text("#limit-small"), "by at least 2,501")
	topUp("2501")
	assert.True(t, d.admits(t, 0, request, 1))

	b.await("#limit-small", "4,001 requests in the last")
	b.open(page)
	b.click("[data-form=withdraw] summary")
	assert.Regexp(t, `(?s)already spent become overage.*500, for an overage of 500 \(admin`, b.text("[data-form=withdraw]"))
	inTab(b, chromedp.Evaluate[int](`document.querySelector("[name=topUp]").selectedIndex = 2`))
	b.inspect("customer-withdraw")
	b.follow("[data-form=withdraw] button")
	b.navigate(http.StatusOK, chromedp.Reload())
	assert.Equal(t, "2,501", b.text("[data-label=Top-ups]"))
	assert.Regexp(t, `^500\s`, b.text("[data-label=Overage]"))
	assert.Equal(t, 1, b.count("[name=topUp] option"))
}

func (d *billingDesk) watchAChangeOfPlan(t *testing.T, b *browser) {
	request := map[string]string{"customer": "mover"}
	page := d.subscribe(t, "mover", "large", "large")
	require.True(t, d.admits(t, 0, request, 1500))
	b.open(page)
	b.click("[data-form=grant] summary")

	d.subscribe(t, "mover", "small", "small")
	b.await("#limit-small", "by at least 501")
	assert.Equal(t, 1, b.count("[data-policy]"))

	b.click("[data-form=grant] summary")
	b.fill("[name=amount]", "77")
	d.manager.post(http.StatusOK, "customer/grant?a.customer=mover", url.Values{"target": {"small"}, "grant": {"elsewhere"}, "amount": {"100"}})
	b.await("[data-form=grant]", "a top-up of at least 401")
	assert.Equal(t, "77", b.text("[name=amount]"))

	b.open(page)
	b.click("[data-form=override] summary")
	b.inspect("customer-override-effects")
}

func (d *billingDesk) blockALeakedKey(t *testing.T, b *browser) {
	page := d.subscribe(t, "leaky", "keyed", "by-key", "leaked-key", "safe-key")
	require.True(t, d.admits(t, 0, withKey("safe-key"), 5))
	b.open(page)
	b.inspect("customer-keys")

	for key, end := range map[int]string{0: "until \\d", 2: "until it is removed"} {
		b.open(page)
		b.click("[data-form=block] summary")
		inTab(b, chromedp.Evaluate[int](fmt.Sprintf(`document.querySelector("[data-form=block] [name=key]").selectedIndex = %d`, key)))
		b.follow("[data-form=block] button")
		assert.Regexp(t, end, b.text("[data-block]"))
		b.click("[data-form=unblock] summary")
		b.follow("[data-form=unblock] button")
	}

	b.open("customer")
	b.fill("[name=key]", "leaked-key")
	b.follow("#lookup button")
	b.click("[data-form=block] summary")
	b.follow("[data-form=block] button")
	assert.Contains(t, b.text("[data-block=apiKey]"), "Block on apiKey "+keyhash.Digest("leaked-key"))
	assert.Contains(t, b.text("[data-block=apiKey]"), "until it is removed")
	b.await("#verdict", "Every request with this key is denied")
	assert.Zero(t, b.count("[data-block=customer]"))
	b.inspect("customer-leaked-key")
}
