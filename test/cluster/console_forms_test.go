package cluster_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/weirhq/weir/cmd/weir/dev"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/test/testenv"
)

func TestConsoleLosesAndDoublesNoWork(t *testing.T) {
	t.Parallel()
	port := testenv.Port(t)
	start(t, &dev.Config{Out: io.Discard}, fmt.Sprintf("--port=%d", port), "--store-deadline=2s")
	eventually(t, port+1, map[string]string{}, allowed)
	b := openBrowser(t, "http://"+address(port), http.DefaultTransport)

	b.reloadANewKey()
	b.watchABlock()
	b.returnToADraft()
	b.pressEnterTwice()
	b.burstWithoutARegion()
	b.watchAPolicyChange()
	b.burstAgainstATighterPolicy()
}

func (b *browser) run(script string) chromedp.Action[chromedp.Void] {
	return chromedp.Evaluate[chromedp.Void](script)
}

// applyElsewhere changes a policy as a colleague would.
func (b *browser) applyElsewhere(policy string) {
	policies, err := quota.Parse([]byte(policy))
	require.NoError(b.t, err)
	objects, err := wire.JSON[[]*structpb.Struct](policies)
	require.NoError(b.t, err)
	_, err = weirv1connect.NewPolicyServiceClient(http.DefaultClient, b.server).Apply(b.t.Context(), &weirv1.ApplyRequest{Policies: objects})
	require.NoError(b.t, err)
}

func (b *browser) reloadANewKey() {
	b.open("customers/new")
	b.fill("[name=id]", "acme")
	b.follow("#sign-up button")
	b.follow("#continue")
	b.click("[data-form=add-key] summary")
	b.follow("[data-form=add-key] button")
	key := b.text("#new-key")

	_, err := chromedp.RunResponse(b.tab, chromedp.Reload())
	require.NoError(b.t, err)
	assert.Regexp(b.t, key+"|already sent", b.text("main"), "the second, if this machine has paused for a minute")
	b.open("customer?a.customer=acme")
	assert.Equal(b.t, 2, b.count("#keys code"), "one from the sign-up, and one added")
}

// watchABlock starts on the page of acme.
func (b *browser) watchABlock() {
	blocks := weirv1connect.NewBlockServiceClient(http.DefaultClient, b.server)
	b.click("[data-form=plan] summary")
	b.fill("[data-form=plan] [name=plan]", "half a na")

	_, err := blocks.SetBlock(b.t.Context(), &weirv1.SetBlockRequest{Attribute: "customer", Value: "acme"})
	require.NoError(b.t, err)
	b.await("[data-form=unblock] summary", "Unblock")
	assert.Equal(b.t, "half a na", b.text("[open] [name=plan]"))

	b.click("[data-form=unblock] summary")
	b.follow("[data-form=unblock] button")
	b.follow(".heading a[href*=audit]")
	assert.Equal(b.t, "delete block\ncreate block\nupdate customer\ncreate customer", b.text("td .badge"))
}

func (b *browser) returnToADraft() {
	leaveAndReturn := func() {
		b.follow("nav a[href$=history]")
		b.navigate(http.StatusOK, b.run("history.back()"))
	}
	b.open("policies/edit?id=api-pro")
	assert.Zero(b.t, b.count("#pause"), "a page that is not live does not say so")
	original := b.text("#yaml")

	mistyped := strings.Replace(original, "capacity: 50", "capacity: lots # "+markup, 1)
	b.fill("#yaml", mistyped)
	b.navigate(http.StatusBadRequest, clickOn("#review"))
	leaveAndReturn()
	assert.Equal(b.t, mistyped, b.text("#yaml"))
	assert.Equal(b.t, 1, b.count("#gutter .bad"))

	b.fill("#yaml", strings.Replace(original, "capacity: 50", "capacity: 60", 1))
	b.follow("#review")
	inTab(b, chromedp.SendKeys(chromedp.CSS("[name=message]"), "for a launch\t"))
	leaveAndReturn()
	assert.Equal(b.t, "Edit api-pro\ncapacity: 50\ncapacity: 60\nfor a launch", b.text("h1, del, ins, [name=message]"))
	assert.Contains(b.t, b.text("#yaml"), "capacity: 60")
	b.inspect("editor-restored")
}

// pressEnterTwice starts in a review.
func (b *browser) pressEnterTwice() {
	b.navigate(http.StatusOK, b.run(`document.querySelector("[name=apply]").click(); document.querySelector("[name=apply]").click()`))
	assert.Contains(b.t, b.text("main"), "Your change is applied")
	revision := b.text("h1")

	// The script cannot hold back a second press that comes after the answer.
	b.navigate(http.StatusOK, b.run("history.back()"))
	_, err := chromedp.RunResponse(b.tab, chromedp.SendKeys(chromedp.CSS("[name=message]"), "\r"))
	require.NoError(b.t, err)
	assert.Regexp(b.t, revision+"|Already sent", b.text("h1"))
	assert.NotContains(b.t, b.text("main"), "not applied")

	b.open("policies/edit")
	assert.Contains(b.t, b.text("#yaml"), "my-policy", "a new visit has no draft")
}

func (b *browser) watchAPolicyChange() {
	b.open("policy?id=search")
	assert.Equal(b.t, 1, b.count("#enforce"))
	b.applyElsewhere(`- { id: search, match: { route: GET /search }, key: customer, limit: 77/s, onStoreFailure: local }`)
	b.await("#definition", "capacity: 77")
	assert.NotContains(b.t, b.text("h1"), "shadow")
	assert.Zero(b.t, b.count("#enforce"))

	regions := weirv1connect.NewTopologyServiceClient(http.DefaultClient, b.server)
	b.open("regions")
	await(b.t, func(c *assert.CollectT) { assert.Equal(c, 3, b.count("[data-region]")) })
	b.click("[data-region=us-east] [data-form=drain] summary")
	b.fill("[data-region=us-east] [data-form=drain] [name=message]", "half a sen")
	await(b.t, func(c *assert.CollectT) {
		_, err := regions.DrainRegion(b.t.Context(), &weirv1.DrainRegionRequest{Name: "ap-south", RequestId: "drain"})
		assert.NoError(c, err)
	})
	b.await("[data-region=ap-south] summary", "Resume")
	assert.Equal(b.t, "half a sen", b.text("[data-region=us-east] [open] [name=message]"), "a live update leaves an open form alone")
	b.inspect("regions-draining")
}

func (b *browser) burstWithoutARegion() {
	b.open("")
	b.click("[value='stop-node eu-west']")
	b.await("#faults", "Start region")
	await(b.t, func(c *assert.CollectT) {
		b.click("[value=burst]")
		assert.Regexp(c, `\d+ of the admitted were overdrafts. eu-west did not answer`, b.text("#burst"))
	})
	b.click("#requests summary")
	assert.Contains(b.t, b.text("#requests"), "plan=pro, customer")
	b.inspect("overview-overdrafts")
	b.open("policies/edit")
	assert.Regexp(b.t, `(?s)match: \{ plan: pro \}.*key: \[customer\]`, b.text("#yaml"), "the template matches that traffic")

	b.open("")
	b.click("[value='start-node eu-west']")
	b.await("#stats", "3 of 3 up")
}

func (b *browser) burstAgainstATighterPolicy() {
	b.applyElsewhere(`- { id: tighter, match: { plan: pro }, key: customer, scope: regional, limit: 1/day, onStoreFailure: local }`)
	b.open("")
	await(b.t, func(c *assert.CollectT) {
		b.click("[value=burst]") // the nodes may not have the policy yet
		assert.Regexp(c, `tighter denied \d+. Allows a burst of 1 request`, b.text("#burst"))
		assert.NotContains(c, b.text("#burst"), "api-pro")
	})
	b.await("#stats", "Draining: ap-south")
	b.inspect("overview-draining")
}
