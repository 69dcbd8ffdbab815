//go:build interop

package clients_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/testenv/guide"
)

func TestInteropTrialsAndCaps(t *testing.T) {
	s, page := openShop(t), guide.Read(t, "../docs/guides/trials-and-caps.md")
	plans := filepath.Join(t.TempDir(), "plans.yaml")
	require.NoError(t, os.WriteFile(plans, []byte(s.page.Blocks(t, "yaml")[0]+page.Blocks(t, "yaml")[0]), 0o600))
	run(t, s.cluster.Command(t.Context(), "policy", "apply", "-f", plans))
	for framework, l := range map[string]language{"FastAPI": python, "Express": typescript} {
		t.Run(framework, func(t *testing.T) {
			app := s.page.Section(t, framework)
			code := app.Blocks(t, l.fence)[0]
			_, address := l.serve(t, app.Replace(code, code+page.Blocks(t, l.fence)[0]), s.env...)
			page.Section(t, "Try it").Replace("localhost:8000", address, "initech", framework).Run(t)
			s.testEnforcement(t, address, framework+"-2")
		})
	}
}

// testEnforcement shows that the app's API follows a cap, and a change whose time comes.
func (s shop) testEnforcement(t *testing.T, address, customer string) {
	t.Helper()
	key := strings.Trim(run(t, exec.CommandContext(t.Context(), "curl", "-s", "-X", "POST", address+"/trial/"+customer)), `"`)
	await := func(method, path, pattern string) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			out, _ := exec.CommandContext(t.Context(), "curl", "-si", "-X", method, "-H", "X-Api-Key: "+key, address+path).Output()
			assert.Regexp(c, "(?s)^HTTP/1.1 "+pattern, string(out))
		}, time.Minute, 100*time.Millisecond)
	}
	await("PUT", "/account/cap?calls=3", "204")
	await("GET", "/api/reports", `429.*"business";q=3;`)
	await("PUT", "/account/cap", "204")
	await("GET", "/api/reports", `200.*"business";q=100000;`)
	run(t, s.cluster.Command(t.Context(), "customer", "set", customer, "plan=closed", "--at", "1s"))
	await("GET", "/api/reports", `429.*"closed";q=0;`)
	await("GET", "/account", `200.*"plan":"closed"`)
}
