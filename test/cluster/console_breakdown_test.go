package cluster_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/weirhq/weir/cmd/weir/dev"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/test/testenv"
)

// make screenshot runs this test for the manual's picture.
func TestConsoleShowsABreakdown(t *testing.T) {
	t.Parallel()
	port := testenv.Port(t)
	start(t, &dev.Config{Out: io.Discard}, fmt.Sprintf("--port=%d", port), "--store-deadline=5s")
	eventually(t, port+1, map[string]string{}, allowed)
	b := openBrowser(t, "http://"+address(port), http.DefaultTransport)
	limiter := weirv1connect.NewLimiterServiceClient(http.DefaultClient, "http://"+address(port+1))

	policies, err := quota.Parse([]byte(`policies:
  - { id: studio, match: { plan: studio }, key: customer, algorithm: quota, meter: generation, unit: tokens, limit: 5000000/month,
      soft: true, breakdown: [route, apiKey, model], onStoreFailure: local }`))
	require.NoError(t, err)
	objects, err := wire.JSON[[]*structpb.Struct](policies)
	require.NoError(t, err)
	_, err = weirv1connect.NewPolicyServiceClient(http.DefaultClient, b.server).Apply(t.Context(), &weirv1.ApplyRequest{Policies: objects})
	require.NoError(t, err)
	_, err = weirv1connect.NewCustomerServiceClient(http.DefaultClient, b.server).SetCustomer(t.Context(), &weirv1.SetCustomerRequest{Customer: &weirv1.CustomerEdit{
		Id: "acorn", Name: new("Acorn Films"), Attributes: map[string]string{"plan": "studio"},
		Keys: []*weirv1.CustomerKey{{Digest: keyhash.Digest("live")}, {Digest: keyhash.Digest("batch")}},
	}})
	require.NoError(t, err)
	await(t, func(c *assert.CollectT) {
		a, _ := limiter.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"customer": "acorn"}, Look: true})
		assert.Contains(c, a.String(), "studio")
	})

	use := func(route, key, model string, tokens int64) {
		attributes := map[string]string{"route": route, "apiKey": headers.HashAPIKey(key), "model": model}
		_, err := limiter.Check(t.Context(), &weirv1.CheckRequest{Attributes: attributes, Costs: map[string]int64{"tokens": tokens}})
		require.NoError(t, err)
	}
	awaitPage := func(page, selector, pattern string) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			b.open(page)
			require.Positive(c, b.count(selector))
			assert.Regexp(c, pattern, b.text(selector))
			assert.NotContains(c, b.text(selector), "Remainder")
		}, 3*time.Minute, 500*time.Millisecond)
	}

	use("POST /v1/chat/completions", "batch", "large", 2_184_310)
	use("POST /v1/chat/completions", "live", "large", 612_455)
	use("POST /v1/chat/completions", "live", "small", 340_120)
	use("POST /v1/embeddings", "batch", "embed", 188_004)
	use("POST /v1/threads/4711/runs", "live", "small", 52_300)
	use("POST /v1/threads/4712/runs", "live", "small", 18_931)
	use("GET /v1/files/7/content", "live", "", 9_216)
	awaitPage("customer?a.customer=acorn", "[data-breakdown]", `(?s)\{id\}/runs\s+71,231.*9,216.*`+keyhash.Digest("live")+`\s+1,033,022.*small\s+411,351`)
	b.inspect("customer-breakdown")

	b.follow("[data-breakdown] a")
	assert.Contains(t, b.text(".heading"), "used 3,405,336 tokens")
	b.inspect("breakdown")
	if file := os.Getenv("WEIR_SCREENSHOT_BREAKDOWN"); file != "" {
		b.photograph(file, 1280, "light", 1)
	}

	// Callers choose the values.
	const markup = `<img src=x onerror=alert(1)>`
	use("GET /"+markup, "live", "=1+1"+markup, 5000)
	for i := range 5 {
		use("GET /", "live", fmt.Sprint("invented-", i), 10)
	}
	awaitPage("customer?a.customer=acorn", "[data-breakdown]", `(?s)GET /\{id\}.*=1\+1<img .*Other\s*Smaller ones\s+50`)
	b.follow("[data-breakdown] a")
	b.follow("#days a")
	assert.Contains(t, b.text("#breakdown"), "=1+1"+markup)
	assert.Zero(t, b.count("main img"))
	b.inspect("breakdown-day")

	v := &visitor{tb: t, client: http.DefaultClient, base: b.server + "/console/"}
	assert.Contains(t, v.get("breakdown.csv?meter=generation&customer=acorn"), ",'=1+1"+markup+"\n")
	assert.Contains(t, v.request(http.StatusNotFound, http.MethodGet, "breakdown?meter=generation&customer=nobody", nil), "usage of this customer is stored")
}
