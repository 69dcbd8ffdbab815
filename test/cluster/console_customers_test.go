package cluster_test

import (
	"encoding/csv"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

const (
	acmePage = "customer?a.customer=acme"
	acmeName = "=Acme " + markup
)

// supportDesk is a cluster whose directory holds acme, on plan free with rawKey, and 30 others.
type supportDesk struct {
	*consoleCluster
	viewer, editor *visitor
}

func openSupportDesk(t *testing.T) *supportDesk {
	t.Helper()
	c := &consoleCluster{secured: startSecured(t, migratedDatabase(t))}
	policies, err := quota.Parse([]byte(`policies:
  - { id: monthly, match: { plan: free }, key: [customer], algorithm: quota, limit: 5, period: month, borrowWait: 2s, onStoreFailure: closed }
  - { id: per-key, match: { plan: pro }, key: [apiKey], scope: regional, capacity: 30, refillPerDay: 1, onStoreFailure: closed }
  - { id: partners, match: { plan: partner }, key: [customer], unlimited: true, onStoreFailure: open }
  - { id: trial, match: { plan: trial }, key: [customer], capacity: 30, refillPerDay: 1, shadow: true, onStoreFailure: open }`))
	require.NoError(t, err)
	objects, err := wire.JSON[[]*structpb.Struct](policies)
	require.NoError(t, err)
	_, err = weirv1connect.NewPolicyServiceClient(c.as(t, "admin"), c.coordinator).Apply(t.Context(), &weirv1.ApplyRequest{Policies: objects, Replace: true})
	require.NoError(t, err)
	for i := range 31 {
		edit := &weirv1.CustomerEdit{Id: fmt.Sprintf("other-%02d", i), Attributes: map[string]string{"plan": "free"}}
		if i == 0 {
			edit.Id, edit.Name, edit.Keys = "acme", new(acmeName), []*weirv1.CustomerKey{{Digest: "sha256:" + headers.HashAPIKey(rawKey)}}
		}
		_, err := weirv1connect.NewCustomerServiceClient(c.as(t, "editor"), c.coordinator).SetCustomer(t.Context(), &weirv1.SetCustomerRequest{Customer: edit})
		require.NoError(t, err)
	}
	older := httptest.NewServer(http.NotFoundHandler()) // a coordinator without the service
	t.Cleanup(older.Close)
	mixed := *c.secured
	mixed.coordinator = older.URL + "," + c.coordinator
	c.caller, c.nodes = c.as(t, "caller"), []*securedNode{mixed.startNode(t, "a", "--report-interval=100ms")}
	as := func(role string) *visitor { return signedIn(t, c.client(t, ""), c.coordinator, c.tokens[role]) }
	return &supportDesk{c, as("viewer"), as("editor")}
}

// awaitText returns the first version of a page that matches a pattern.
func (d *supportDesk) awaitText(t *testing.T, page, pattern string) (text string) {
	t.Helper()
	await(t, func(c *assert.CollectT) {
		text = d.viewer.get(page)
		assert.Regexp(c, "(?s)"+pattern, text)
	})
	assert.NotContains(t, text, markup)
	assert.NotContains(t, text, rawKey)
	assert.NotContains(t, text, "<form method=\"post\" action=\"/console/customer/", "a viewer has no actions")
	return text
}

func (d *supportDesk) act(status int, action string, form ...string) string {
	values := url.Values{"id": {"acme"}}
	for i := 0; i < len(form); i += 2 {
		values.Set(form[i], form[i+1])
	}
	return d.editor.post(status, "customer/"+action+"?a.customer=acme", values)
}

func (d *supportDesk) download(t *testing.T, file string) [][]string {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(d.viewer.get(file), "\ufeff"))).ReadAll()
	require.NoError(t, err)
	return rows
}

func nextPage(t *testing.T, page string) string {
	t.Helper()
	found := regexp.MustCompile(`rel="next" href="/console/([^"]+)"`).FindStringSubmatch(page)
	require.NotNil(t, found)
	return html.UnescapeString(found[1])
}

func TestConsoleCustomers(t *testing.T) {
	t.Parallel()
	d := openSupportDesk(t)
	d.findCustomers(t)
	d.explainDenials(t)
	d.changePlans(t)
	d.searchOverrides(t)
	d.signUp(t)
	d.purgeDenials(t)
}

func (d *supportDesk) findCustomers(t *testing.T) {
	first := d.awaitText(t, "customers", `31 in all.*=Acme &#34;&gt;.*other-24`)
	d.awaitText(t, nextPage(t, first), `other-25.*other-30`)
	assert.NotContains(t, d.awaitText(t, "customers?q=aCME", "a.customer=acme"), "other-")
	d.awaitText(t, "customers?q=nobody", "No customer matches")
	d.awaitText(t, d.search(t, "customers", rawKey), "<h1><bdi>=Acme")
	assert.Contains(t, d.viewer.get(d.search(t, "customers", rawKey+"-mistyped")), "No customer matches")
	d.awaitText(t, nextPage(t, d.awaitText(t, d.search(t, "customers", "plan=FREE"), "other-24")), `value="plan=FREE".*other-30`)
	d.viewer.request(http.StatusBadRequest, http.MethodGet, "customers?search=damaged", nil)
	for _, page := range []string{"policies", "policy?id=trial"} {
		assert.NotRegexp(t, `(?i)shares|regions share`, d.awaitText(t, page, "trial"), "there is one region")
	}
	digest := "sha256:" + headers.HashAPIKey(rawKey)
	for _, identifier := range []string{digest, "sha256:" + headers.HashAPIKey(headers.HashAPIKey(rawKey))} {
		d.awaitText(t, "customers?q="+identifier, "<h1><bdi>=Acme.*"+digest)
	}
	assert.Contains(t, d.viewer.post(http.StatusOK, "customer", url.Values{"key": {rawKey}, "a.plan": {"pro"}}), `data-policy="monthly"`)
	assert.Contains(t, d.viewer.post(http.StatusOK, "customer", url.Values{"key": {"invented"}}), "The directory does not know")

	rows := d.download(t, "customers.csv")
	require.Len(t, rows, 32)
	assert.Subset(t, rows[1], []string{"acme", "'" + acmeName, digest, "free"})
}

func (d *supportDesk) explainDenials(t *testing.T) {
	acme := map[string]string{"apiKey": headers.HashAPIKey(rawKey)}
	require.True(t, d.admits(t, 0, acme, 5))
	await(t, func(c *assert.CollectT) { // a node samples checks only after it has learned that a console is open
		d.admits(t, 0, map[string]string{"customer": "sampled", "plan": "free"}, 1)
		assert.Contains(c, d.viewer.get("hot-spots"), "a.customer=sampled")
	})
	for range 3 {
		require.False(t, d.admits(t, 0, acme, 1))
	}
	require.False(t, d.admits(t, 0, map[string]string{"customer": "stranger", "plan": "free"}, 6))
	d.awaitText(t, acmePage, `Limited by monthly.*About 3 denied.*monthly</a> <span class="muted">limit reached`)
	assert.Contains(t, d.act(http.StatusOK, "grant", "target", "monthly", "grant", "g1", "amount", "10"), "The top-up is added")
	require.True(t, d.admits(t, 0, acme, 1))
	d.awaitText(t, "customers?q=acme", `Recently denied.*6 of 15 <bdi>monthly.*"Denied since yesterday">3<`)

	assert.Contains(t, d.act(http.StatusBadRequest, "block", "for", "a while", "message", "my reason"), `value="my reason"`)
	d.act(http.StatusOK, "block", "for", "1h", "message", markup)
	d.awaitText(t, acmePage, `This customer is blocked.*Block on customer`)
	d.awaitText(t, "customers?q=acme", "Blocked until")
	require.False(t, d.admits(t, 0, acme, 1))
	d.awaitText(t, acmePage, `About 4 denied.*<td>Blocked</td>`) // looks count nothing
	d.act(http.StatusOK, "unblock", "attribute", "customer", "value", "acme")
	d.act(http.StatusOK, "block", "for", "ever", "key", "sha256:"+acme["apiKey"])
	value := regexp.MustCompile(`Block on apiKey <bdi>(.*?)</bdi>`).FindStringSubmatch(d.awaitText(t, acmePage, `This apiKey is blocked.*Block on apiKey`))[1]
	assert.Equal(t, "sha256:"+acme["apiKey"], value, "the block has the name that the user chose")
	d.awaitText(t, acmePage, value+`</code>(</a>)?\s*<span class="badge dot bad">Blocked<`)
	d.awaitText(t, "customers?q=acme", "1 blocked")
	d.awaitText(t, "blocks", "apiKey="+value)
	d.awaitText(t, "audit?kind=block", value)
	d.act(http.StatusOK, "unblock", "attribute", "apiKey", "value", value)
	d.awaitText(t, acmePage, `Passing now, but denied in the last minute`)

	await(t, func(c *assert.CollectT) {
		d.admits(t, 0, acme, 100)
		assert.Regexp(c, `(?s)id="denied".*<bdi>=Acme.*id="busiest"`, d.viewer.get("hot-spots"))
	})
}

func (d *supportDesk) changePlans(t *testing.T) {
	for _, step := range []struct{ plan, want string }{
		{"por", `alert warn"><h2>No policy matches.*No policy matches plan=&#34;por&#34;`},
		{"trial", `alert warn"><h2>No enforced policy matches`},
		{"partner", `alert good"><h2>Not limited.*Allows everything`},
		{"pro", `<b>30</b> of 30`},
	} {
		d.act(http.StatusOK, "plan", "plan", step.plan)
		d.awaitText(t, acmePage, step.want)
	}
	require.True(t, d.admits(t, 0, map[string]string{"apiKey": headers.HashAPIKey(rawKey)}, 7))
	d.awaitText(t, acmePage+"&policy=monthly", `Not limited.*Does not apply.*<b>23</b> of 30`)
	d.awaitText(t, "customer?a.tenant=x&a.customer=ghost&a.plan=por&policy=monthly", `alert warn"><h2>No enforced policy matches`)
	saved := d.act(http.StatusOK, "override", "target", "monthly", "limit", "9", "expires", "1h")
	assert.Regexp(t, `The override is saved.*monthly does not match this caller`, saved)
	d.act(http.StatusOK, "override", "target", "monthly", "limit", "9", "expires", "1h", "endsOn", "2100-03-04")
	d.awaitText(t, acmePage+"&policy=monthly", `<strong>Override</strong> by editor, until 4 Mar 2100, 00:00 UTC`)
	d.act(http.StatusOK, "override", "target", "monthly", "limit", "9", "expires", "period-end")
	d.awaitText(t, acmePage+"&policy=monthly", `<strong>Override</strong> by editor, until \d+ \w+ 20\d\d, `)
	d.act(http.StatusOK, "remove", "target", "monthly")
	d.act(http.StatusNotFound, "plan", "id", "ghost", "plan", "pro")
}

// search submits a search form, and returns the page that it leads to. No address on the way may hold the text.
func (d *supportDesk) search(t *testing.T, form, text string) (page string) {
	t.Helper()
	client := *d.viewer.client
	client.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		assert.NotContains(t, r.URL.String(), url.QueryEscape(text))
		assert.NotContains(t, r.URL.String(), headers.HashAPIKey(text))
		page = strings.TrimPrefix(r.URL.RequestURI(), "/console/")
		return nil
	}
	watched := *d.viewer
	watched.client = &client
	assert.NotRegexp(t, `href="[^"]*`+regexp.QuoteMeta(url.QueryEscape(text)), watched.post(http.StatusOK, form, url.Values{"q": {text}}))
	return page
}

func (d *supportDesk) signUp(t *testing.T) {
	manager := signedIn(t, d.client(t, ""), d.coordinator, d.tokens["manager"])
	submit := func(status int, changes ...string) string {
		form := url.Values{"id": {"bo"}, "name": {markup}, "plan": {"pro"}, "attributes": {"email = Bo@example.com\r\n"}, "keys": {"generate"}}
		for i := 0; i < len(changes); i += 2 {
			form.Set(changes[i], changes[i+1])
		}
		page := manager.post(status, "customers/new", form)
		assert.NotContains(t, page, markup)
		return page
	}
	shownKey := func(page string) string {
		found := regexp.MustCompile(`id="new-key">([^<]+)<`).FindStringSubmatch(page)
		require.NotNil(t, found, page)
		return found[1]
	}
	for _, action := range []string{"customers/new", "customer/add-key", "customer/revoke-key"} {
		d.viewer.post(http.StatusForbidden, action, url.Values{"id": {"acme"}})
	}
	assert.Regexp(t, `(?s)already exists.*Bo@example.com`, submit(http.StatusConflict, "id", "acme"))
	assert.Contains(t, submit(http.StatusBadRequest, "attributes", "plan=free"), "is given twice")
	assert.NotContains(t, submit(http.StatusBadRequest, "key", "key-of-bo"), "key-of-bo")
	first := shownKey(submit(http.StatusOK))
	d.awaitText(t, d.search(t, "customers", first), "Customer <bdi>bo<")
	d.awaitText(t, d.search(t, "customers", "bo@EXAMPLE"), "email</bdi>: <bdi>Bo@example.com")

	assert.Contains(t, submit(http.StatusOK, "id", "cy", "plan", "gold", "keys", "given", "key", "key-of-cy"), "The customer is added")
	assert.NotContains(t, d.awaitText(t, "customers?no-limit", `1 without a limit.*a.customer=cy.*No limit`), "a.customer=bo")
	assert.Len(t, d.download(t, "customers.csv?no-limit"), 2)

	byKey := strings.TrimPrefix(d.search(t, "customers", first), "customer")
	act := func(status int, action string, form url.Values) string {
		form.Set("id", "bo")
		return manager.post(status, "customer/"+action+byKey, form)
	}
	second := shownKey(act(http.StatusOK, "add-key", url.Values{}))
	assert.Contains(t, act(http.StatusOK, "add-key", url.Values{"apiKey": {"key-of-bo"}}), "The key is added")
	assert.NotContains(t, act(http.StatusConflict, "add-key", url.Values{"apiKey": {"key-of-cy"}}), "key-of-cy")
	act(http.StatusBadRequest, "revoke-key", url.Values{"after": {"0s"}})
	assert.Contains(t, act(http.StatusOK, "revoke-key", url.Values{"key": {"sha256:" + headers.HashAPIKey(second)}, "after": {"1d"}}), "<small>Ends ")
	assert.Contains(t, d.editor.get("customer"+byKey), "a new key will not have it")
	d.editor.post(http.StatusOK, "customer/override"+byKey, url.Values{"target": {"per-key"}, "unlimited": {"on"}, "expires": {"never"}})
	assert.Regexp(t, "(?s)do not get its override.*Customer <bdi>bo<", act(http.StatusOK, "revoke-key", url.Values{"key": {"sha256:" + headers.HashAPIKey(first)}, "after": {"0s"}}))
	d.awaitText(t, d.search(t, "customers", first), "was revoked or has expired")
	d.awaitText(t, d.search(t, "customers", second), "Customer <bdi>bo<")
}

func (d *supportDesk) searchOverrides(t *testing.T) {
	set := func(policy, key string, numbers map[string]any) {
		o := &weirv1.Override{Policy: policy, Key: []string{key}, Message: "=1+1"}
		o.Numbers, _ = structpb.NewStruct(numbers)
		_, err := weirv1connect.NewPolicyServiceClient(d.as(t, "editor"), d.coordinator).SetOverride(t.Context(), &weirv1.SetOverrideRequest{Override: o})
		require.NoError(t, err)
	}
	set("monthly", "acme", map[string]any{"limit": 77})
	set("per-key", rawKey, map[string]any{"unlimited": true})
	for i := range 25 {
		set("per-key", fmt.Sprint(rawKey, "-", i), map[string]any{"unlimited": true})
	}
	digest := "sha256:" + headers.HashAPIKey(rawKey)
	second := d.awaitText(t, nextPage(t, d.awaitText(t, "policy?id=per-key", "=Acme")), "First page")
	assert.Equal(t, 1, strings.Count(second, "Allows everything"))
	for _, search := range []string{"q=cm", "q=customer%3Dacme&policy=monthly", "q=" + digest + "&policy=monthly"} {
		d.awaitText(t, "overrides?"+search, "=Acme.*Allows 77")
	}
	d.awaitText(t, "overrides?q="+digest, "=Acme.*Allows everything")
	assert.Contains(t, d.viewer.get(d.search(t, "overrides", rawKey)), "Allows everything")
	d.awaitText(t, "overrides?q="+rawKey[:7], "No override matches")

	rows := d.download(t, "overrides.csv")
	require.Len(t, rows, 28)
	assert.Equal(t, []string{"monthly", "acme", `{"limit":77}`, "", "editor", "'=1+1"}, rows[1])
	assert.Contains(t, rows, []string{"per-key", digest, `{"unlimited":true}`, "", "editor", "'=1+1"})
}

func (d *supportDesk) purgeDenials(t *testing.T) {
	list := func(customer string) ([]*weirv1.DenialCount, error) {
		a, err := weirv1connect.NewDenialServiceClient(d.as(t, "viewer"), d.coordinator).ListDenials(t.Context(), &weirv1.ListDenialsRequest{Customer: customer})
		return a.GetCounts(), err
	}
	// A node reports denials and usage when it stops.
	d.nodes[0].stop()
	d.nodes = []*securedNode{d.startNode(t, "a")}
	require.False(t, d.admits(t, 0, map[string]string{"customer": "other-01"}, 6))
	require.True(t, d.admits(t, 0, map[string]string{"customer": "other-02"}, 5))
	d.nodes[0].stop()
	d.awaitText(t, "customers?q=other-02", "Spent <bdi>monthly")
	counts, err := list("other-01")
	require.NoError(t, err)
	require.Len(t, counts, 1)
	d.awaitText(t, acmePage+"&policy=monthly", `6 requests in the last 30 days`)
	assert.Equal(t, []string{"monthly", "acme"}, d.download(t, "usage.csv?meter=monthly&customer=acme&daily=on&anyway=true")[1][:2])
	assert.Contains(t, d.viewer.request(http.StatusBadRequest, http.MethodGet, "usage.csv?period=December", nil), "is not a period label")

	customers := weirv1connect.NewCustomerServiceClient(d.as(t, "admin"), d.coordinator)
	_, err = customers.DeleteCustomer(t.Context(), &weirv1.DeleteCustomerRequest{Id: "other-01"})
	require.NoError(t, err)
	kept, err := list("other-01")
	require.NoError(t, err)
	assert.Len(t, kept, 1)
	_, err = customers.DeleteCustomer(t.Context(), &weirv1.DeleteCustomerRequest{Id: "other-01", Purge: true})
	require.NoError(t, err)
	_, err = list("other-01")
	assert.Equal(t, connect.CodeNotFound, connect.CodeOf(err))
}
