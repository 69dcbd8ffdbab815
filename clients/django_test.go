//go:build interop

package clients_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
)

// TestInteropDjangoAdmin adds the login guide's lines to the wsgi.py of a new project.
func TestInteropDjangoAdmin(t *testing.T) {
	t.Parallel()
	page := python.onPlainNode(t, buildWeir(t), guide.Read(t, "../docs/guides/protect-a-login.md"))
	dir := t.TempDir()
	for _, command := range []string{"django-admin startproject shop .", "python manage.py migrate", "python manage.py createsuperuser --noinput --username anna --email a@example.com"} {
		run(t, shell(t, dir, command, "DJANGO_SUPERUSER_PASSWORD=demo"))
	}
	wsgi := filepath.Join(dir, "shop/wsgi.py")
	require.NoError(t, os.WriteFile(wsgi, []byte(string(guide.Read(t, wsgi))+page.Section(t, "Django's admin").Blocks(t, "python")[0]), 0o600))
	address := testenv.Address(t)
	cmd := shell(t, dir, "gunicorn shop.wsgi --threads 20 --bind "+address, "HOME="+dir)
	app, err := testenv.Group(t).Start(harness.Program{Name: "app", Args: cmd.Args, Env: cmd.Env, Dir: dir, KillSignal: syscall.SIGTERM})
	require.NoError(t, err)
	require.NoError(t, app.AwaitListener(t.Context(), address))

	form := address + "/admin/login/"
	csrf := strings.Repeat("a", 32)
	post := "curl -s --no-progress-meter --max-time 120 -b csrftoken=" + csrf + " -H X-CSRFToken:" + csrf + " "
	statuses := post + "-o /dev/null -w '%{http_code} ' "
	// The second request shares the connection, and so follows the refund.
	assert.Equal(t, "302 200", run(t, shell(t, dir, statuses+"-d 'username=anna&password=demo' "+form+" --next -s -o /dev/null -w '%{http_code}' "+form)))
	guesses := run(t, shell(t, dir, statuses+"--parallel --parallel-immediate -d 'username=anna&password=guess' '"+form+"?try=[1-20]'"))
	assert.Equal(t, 5, strings.Count(guesses, "200"), guesses)
	for _, spelling := range []string{"-d 'username=ben&username=+anna&password=demo' ", "-F username=ａnna -F password=demo "} {
		assert.Regexp(t, `(?is)^HTTP/1.1 429.*retry-after: 1[678]\d\d.*text/html.*<p>Try again in (28|29|30) minutes`, run(t, shell(t, dir, post+"-i "+spelling+form)))
	}
	assert.Equal(t, "200 ", curl(t, form), "the form itself is not limited")
}
