package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/testenv"
	"github.com/weirhq/weir/internal/testenv/guide"
)

type webhookEvent struct {
	Type string
	Data map[string]any
}

func TestGuideSellAPIPlans(t *testing.T) {
	dir, port := guide.Build(t, "cmd/weir"), testenv.Port(t)
	address := func(i int) string { return "127.0.0.1:" + strconv.Itoa(port+i) }
	env := []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "WEIR_STORE_DEADLINE=5s", "WEIR_SERVER=http://" + address(0)}
	plans := filepath.Join(dir, "plans.yaml")
	receiver, events := receiveWebhooks(t, filepath.Join(dir, "webhook.secret"))
	local := []string{
		"\nweir dev --port 8080", "\nexec weir dev --port " + strconv.Itoa(port), "http://localhost:9000", receiver, "plans.yaml", plans,
		"localhost:8081", address(1), "localhost:8082", address(2), "localhost:8083", address(3),
	}
	page := guide.Read(t, "../../docs/guides/sell-api-plans.md").Replace(local...)
	dev := exec.CommandContext(t.Context(), "bash", "-c", page.Blocks(t, "sh")[0])
	dev.Dir, dev.Env = dir, env
	guide.Serve(t, dev, address(0))
	awaitPlan := func(plan string) {
		for i := 1; i <= 3; i++ {
			node := weirv1connect.NewLimiterServiceClient(http.DefaultClient, "http://"+address(i))
			require.Eventually(t, func() bool {
				r, _ := node.Check(t.Context(), &weirv1.CheckRequest{Look: true, Attributes: map[string]string{"plan": plan, "tenant": "probe"}})
				return len(r.GetDecisions()) == 1 && len(r.GetDecisions()[0].GetParts()) == 3
			}, time.Minute, 50*time.Millisecond, "each node must know the plan and all regions")
		}
	}

	require.NoError(t, os.WriteFile(plans, []byte(page.Blocks(t, "yaml")[0]), 0o600))
	page.Section(t, "Define the plans").Run(t, env...)
	awaitPlan("starter")
	page.Section(t, "Use up a quota").Run(t, env...)

	var want webhookEvent
	require.NoError(t, json.Unmarshal([]byte(page.Blocks(t, "json")[0]), &want))
	delete(want.Data, "threshold")
	require.Eventually(t, func() bool { return len(events) == 2 }, time.Minute, 50*time.Millisecond)
	first, second := <-events, <-events
	require.ElementsMatch(t, []any{80., 100.}, []any{first.Data["threshold"], second.Data["threshold"]})
	require.Equal(t, want.Type, second.Type)
	require.Subset(t, second.Data, want.Data)

	for _, heading := range []string{"Sell a top-up", "Read and bill the usage", "Upgrade a customer"} {
		page.Section(t, heading).Run(t, env...)
	}

	more := guide.Read(t, "testdata/usage.md").Replace(append(local, "HASHED", headers.HashAPIKey("sk_1"))...)
	more.Section(t, "Set up").Run(t, env...)
	awaitPlan("prepaid")
	more.Section(t, "Commands").Run(t, env...)
}

// receiveWebhooks verifies and decodes events as a billing system would.
func receiveWebhooks(t *testing.T, secretFile string) (url string, events chan webhookEvent) {
	t.Helper()
	events = make(chan webhookEvent, 100)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		secret, err := os.ReadFile(secretFile)
		assert.NoError(t, err)
		verifier, err := standardwebhooks.NewWebhook(strings.TrimSpace(string(secret)))
		assert.NoError(t, err)
		body, err := io.ReadAll(r.Body)
		assert.NoError(t, err)
		assert.NoError(t, verifier.Verify(body, r.Header))
		var event webhookEvent
		assert.NoError(t, json.Unmarshal(body, &event))
		events <- event
	}))
	t.Cleanup(server.Close)
	return server.URL, events
}
