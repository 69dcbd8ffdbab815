package sites

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
)

// compareWithProxy runs the bare site with weir proxy as its upstream.
func (st *stage) compareWithProxy(t *testing.T, bin string, whileUp, whileDown []step) {
	// The proxy trusts the gateway's address, which is also the client's here.
	node := guide.StartNode(t, bin, strings.ReplaceAll(policies, "[apiKey, ip]", "[apiKey]"))
	proxy, err := testenv.Group(t).Start(harness.Program{Name: "proxy", Args: []string{
		filepath.Join(bin, "weir"), "proxy", "--listen", st.address(proxyPort), "--admin-listen", st.address(proxyAdminPort),
		"--app", "http://" + st.backends.addresses["app:3000"], "--node", node.URL,
		"--trusted-proxies", "127.0.0.1", "--key-header", "X-Api-Key",
	}})
	require.NoError(t, err)
	require.NoError(t, proxy.AwaitURL(t.Context(), "http://"+st.address(proxyAdminPort)+"/readyz"))
	st.start(t, false, map[string]string{"app:3000": st.address(proxyPort)})

	// Like any further hop, the proxy has its own connection and adds itself to X-Forwarded-For.
	r := rules{ignored: slices.Concat(ignoredHeaders, []string{"Connection", "X-Forwarded-For"})}
	st.compare(t, behindProxy(whileUp), r)
	node.Kill()
	st.compare(t, behindProxy(whileDown), r)
}

// behindProxy changes the expectations for a limit that sees all of the app's requests, as the app gets them, and no others.
func behindProxy(steps []step) (changed []step) {
	for _, s := range steps {
		s.policy = ""
		switch {
		case !s.reachesHTTPApp(), s.kind == byUser:
			s.want = unchanged
		case s.kind == other:
			s.want = unchangedOrDenied
		}
		changed = append(changed, s)
	}
	return changed
}
