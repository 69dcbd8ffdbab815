//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/modelserver"
)

func TestAReleasedNodeLetsNoUnknownKeyReachAModel(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	control := c.coordinator(t, released, "coordinator")
	c.admin(t, released, control, "policy apply -f "+policyFile(t, `
- { id: tokens, key: apiKey, algorithm: quota, unit: tokens, limit: 1000, period: lifetime, onStoreFailure: closed }`))
	node := c.node(t, released, "us", control)
	awaitRevision(t, 1, node)

	const output = 200
	app := httptest.NewServer(&modelserver.Server{Tokens: output})
	defer app.Close()

	for allowed, want := range map[bool]struct{ status, used int }{false: {http.StatusServiceUnavailable, 0}, true: {http.StatusOK, modelserver.Input + output}} {
		address := testenv.Address(t)
		proxy := testenv.StartProcess(t, exec.CommandContext(t.Context(), current, "proxy", "--meter-tokens", fmt.Sprint("--allow-unknown-keys=", allowed),
			"--listen", address, "--admin-listen", "127.0.0.1:0", "--app", app.URL, "--node", node.URL, "--shutdown-delay", "0s"), address)

		key := fmt.Sprint("invented-", allowed)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/v1/chat/completions", strings.NewReader(`{"stream":true}`))
		require.NoError(t, err)
		r.Header.Set("X-Api-Key", key)
		res, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		require.NoError(t, res.Write(&strings.Builder{}))
		require.NoError(t, res.Body.Close())
		assert.Equal(t, want.status, res.StatusCode)

		proxy.Stop()
		assert.Equal(t, !allowed, strings.Contains(proxy.Output(t), "upgrade the nodes"))
		look, err := node.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"apiKey": headers.HashAPIKey(key)}, Look: true})
		require.NoError(t, err)
		assert.EqualValues(t, 1000-want.used, look.GetDecisions()[0].GetRemaining())
	}
}
