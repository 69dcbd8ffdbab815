package gateway_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/testenv"
	"github.com/weirhq/weir/internal/testenv/guide"
)

// TestReverseProxyGuide applies the guide's edits to the shipped files, and runs them against real nodes.
func TestReverseProxyGuide(t *testing.T) {
	if testing.Short() {
		t.Skip("make quick installs no proxies")
	}
	page, bin, app := guide.Read(t, "../docs/guides/reverse-proxies.md"), guide.Build(t, "cmd/weir"), newEchoApp(t)
	const token = "0123456789abcdef"
	eachProxy(t, func(t *testing.T, file string) {
		edited := func(section guide.Page) string { return patient.Replace(section.Patch(t, file, shipped(t, file))) }
		start := func(t *testing.T, section guide.Page, node string) proxy {
			return startProxy(t, file, strings.NewReplacer("weir:8081", node, "app:3000", app.address).Replace(edited(section)), "WEIR_TOKEN="+token)
		}
		for _, heading := range []string{"Free and pro plans", "Users, tenants and costs"} {
			t.Run(heading, func(t *testing.T) {
				section := page.Section(t, heading)
				node := guide.Node(t, bin, section.Blocks(t, "yaml")[0])
				p := start(t, section, node)
				section.Replace("weir:8081", node, "localhost", p.address).Run(t, "PATH="+bin+":"+os.Getenv("PATH"))
			})
		}
		t.Run("Protect a login", func(t *testing.T) {
			section := guide.Read(t, "../docs/guides/protect-a-login.md").Section(t, "At the gateway only")
			addresses := strings.NewReplacer("weir:8081", guide.Node(t, bin, section.Blocks(t, "yaml")[0]), "app:3000", app.address)
			p := startProxy(t, file, addresses.Replace(patient.Replace(shipped(t, file))))
			section.Replace("localhost", p.address).Run(t)
			assert.Equal(t, 200, p.post(t, "/items").status, "other routes stay open")
		})
		t.Run("TLS and tokens behind a load balancer", func(t *testing.T) {
			ca, tokens := testenv.NewCA(t), filepath.Join(t.TempDir(), "tokens")
			cert, key := ca.Issue(t, time.Now().AddDate(0, 6, 0), "weir.internal")
			require.NoError(t, os.WriteFile(tokens, []byte("gateway caller "+token+"\n"), 0o600))
			flags := append(strings.Fields(page.Section(t, "Behind a load balancer").Blocks(t, "text")[0]),
				"--tls-cert", cert, "--tls-key", key, "--auth", "required", "--secret", token+token, "--static-tokens", tokens)
			node := guide.Node(t, bin, `policies: [{ id: address, key: [ip], capacity: 1, refillPerDay: 1, onStoreFailure: local }]`, flags...)
			p := start(t, page.Section(t, "TLS and tokens").Replace("/etc/weir/ca.pem", ca.File, "CALLER_TOKEN", token), node)
			for i, want := range []int{200, 200, 429, 429} {
				r := p.post(t, "/", fmt.Sprintf("X-Forwarded-For: 198.51.100.%d, 10.0.0.7", i%2), "Weir-Token: mine")
				assert.Equal(t, want, r.status)
				assert.Empty(t, r.header.Get("Saw-Weir-Headers"), "the token must not reach the app")
			}
		})
		t.Run("Fail closed", func(t *testing.T) {
			s := newSite(t, file, edited(page.Section(t, "Fail closed")))
			s.enforce(t, hourly)
			assert.Equal(t, 200, s.post(t, "/").status)
			s.answer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { headers.Unavailable("").Write(w) }))
			assert.GreaterOrEqual(t, s.post(t, "/").status, 500)
			s.weir.Close()
			assert.GreaterOrEqual(t, s.post(t, "/").status, 500)
			assert.EqualValues(t, 1, s.app.calls.Load())
		})
	})
}
