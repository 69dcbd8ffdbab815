package cluster_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

func TestAFillUndoesAMistypedLimitInAllRegions(t *testing.T) {
	t.Parallel()
	c, ctx := startConsole(t, migratedDatabase(t)), t.Context()
	c.awaitPage(t, c.nodes[1].url+"/metrics", `weir_regions{region="b"} 2`)
	service := weirv1connect.NewPolicyServiceClient(c.as(t, "editor"), c.coordinator)
	editor, ada := signedIn(t, c.client(t, ""), c.coordinator, c.tokens["editor"]), map[string]string{"user": "ada"}
	apply := func(capacity string) *weirv1.ApplyResponse {
		policies, err := quota.Parse([]byte(`
x-all: &all { key: user, borrowWait: 2s, onStoreFailure: closed }
policies:
  - { <<: *all, id: rate, capacity: ` + capacity + `, refillPerDay: 10 }
  - { <<: *all, id: log, algorithm: sliding-log, limit: 50/day }
  - { <<: *all, id: credits, algorithm: quota, limit: 90, period: lifetime }`))
		require.NoError(t, err)
		objects, err := wire.JSON[[]*structpb.Struct](policies)
		require.NoError(t, err)
		a, err := service.Apply(ctx, &weirv1.ApplyRequest{Policies: objects, Replace: true})
		require.NoError(t, err)
		return a
	}
	expect := func(revision, rate, log, credits int64) {
		t.Helper()
		for _, n := range c.nodes {
			await(t, func(collect *assert.CollectT) {
				a, err := weirv1connect.NewLimiterServiceClient(c.caller, n.url).Check(ctx, &weirv1.CheckRequest{Attributes: ada, Look: true})
				require.NoError(collect, err)
				got := map[string]int64{"revision": a.GetRevision()}
				for _, d := range a.GetDecisions() {
					got[d.GetPolicy()] = d.GetRemaining()
				}
				assert.Equal(collect, map[string]int64{"revision": revision, "rate": rate, "log": log, "credits": credits}, got)
			})
		}
	}
	spendTwo := func() { require.True(t, c.admits(t, 0, ada, 1) && c.admits(t, 1, ada, 1)) }

	apply("10000")
	expect(3, 10000, 50, 90)
	assert.Contains(t, strings.Join(apply("10").GetWarnings(), "\n"), "rate: this cuts the limit to a tenth or less")
	expect(4, 10, 50, 90)
	spendTwo()
	editor.post(http.StatusOK, "rollback?number=3", url.Values{"message": {"a typo"}, "base": {"4"}, "fill": {"on"}})
	expect(5, 10000, 48, 88)

	spendTwo()
	assert.Empty(t, apply("10000").GetChanges(), "an unchanged file")
	apply("20000")
	_, err := service.Rollback(ctx, &weirv1.RollbackRequest{Revision: 3})
	require.NoError(t, err)
	expect(7, 9998, 46, 86) // neither filled again, nor back on the keys that revision 3 had

	assert.Contains(t, editor.get("policy?id=log"), "policies/fill?id=log")
	assert.Contains(t, editor.get("policies/fill?id=log"), "Fill log for everyone")
	editor.post(http.StatusBadRequest, "policies/fill?id=credits", nil)
	editor.post(http.StatusOK, "policies/fill?id=log", nil)
	expect(8, 9998, 50, 86)
	_, err = service.Apply(ctx, &weirv1.ApplyRequest{Fill: []string{"rate"}})
	require.NoError(t, err)
	expect(9, 10000, 50, 86)
	assert.Contains(t, editor.get("audit?actor=editor&subject=rate"), "revision 9: fill rate")

	spendTwo()
	c.stopCoordinator()
	c.nodes[0].stop()
	other := c.nodes[1].flags
	seed := other[slices.IndexFunc(other, func(flag string) bool { return strings.HasPrefix(flag, "--gossip=") })]
	start(t, &nodeConfig{}, append(c.nodes[0].flags, strings.Replace(seed, "gossip", "join", 1))...)
	expect(9, 9998, 48, 84) // from the snapshot
}
