//go:build interop

package clients_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
)

const (
	djangoWSGI = "gunicorn shop.wsgi --threads 20 --bind 127.0.0.1:$PORT"
	djangoASGI = "uvicorn shop.asgi:application --port $PORT"
)

// serveDjango starts a new project with the user anna, after appending code to its files.
func serveDjango(t *testing.T, server, policies string, appended map[string]string) (address string) {
	t.Helper()
	node := startNodes(t, &harness.Cluster{Binary: buildWeir(t)}, 1, policies)[0]
	dir := t.TempDir()
	run(t, shell(t, dir, "django-admin startproject shop ."))
	for name, code := range appended {
		file := filepath.Join(dir, "shop", name)
		text := guide.Read(t, file) + guide.Page(code).Replace(`"localhost:8081"`, strconv.Quote(node.Addr)+", "+python.patient)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
	for _, command := range []string{"check --fail-level WARNING", "migrate", "createsuperuser --noinput --username anna --email a@example.com"} {
		run(t, shell(t, dir, "python manage.py "+command, "DJANGO_SUPERUSER_PASSWORD=demo"))
	}

	port := strconv.Itoa(testenv.Port(t))
	cmd := shell(t, dir, server, "HOME="+dir, "PORT="+port)
	app, err := testenv.Group(t).Start(harness.Program{Name: "app", Args: cmd.Args, Env: cmd.Env, Dir: dir, KillSignal: syscall.SIGTERM})
	require.NoError(t, err)
	require.NoError(t, app.AwaitListener(t.Context(), "127.0.0.1:"+port))
	return "127.0.0.1:" + port
}

func TestInteropDjangoSettings(t *testing.T) {
	t.Parallel()
	page := python.guide(t)
	address := serveDjango(t, djangoASGI, page.Blocks(t, "yaml")[0], map[string]string{
		"settings.py": page.Section(t, "Django").Blocks(t, "python")[0],
		"urls.py":     `from django.http import HttpResponse; urlpatterns = [path("reports", lambda _: HttpResponse())]`,
	})
	page.Section(t, "Try it").Replace("localhost:8000", address).Run(t)
}

func TestInteropDjangoAdmin(t *testing.T) {
	t.Parallel()
	page := guide.Read(t, "../docs/guides/protect-a-login.md")
	lockout := map[string]string{
		"settings.py": page.Section(t, "Django").Blocks(t, "python")[0],
		"urls.py":     `urlpatterns = [path("staff/", admin.site.urls)]`,
	}
	for name, c := range map[string]struct {
		server, form string
		appended     map[string]string
	}{
		"WSGI":         {djangoWSGI, "/staff/login/", lockout},
		"ASGI":         {djangoASGI, "/staff/login/", lockout},
		"older recipe": {djangoWSGI, "/admin/login/", map[string]string{"wsgi.py": string(guide.Read(t, "testdata/admin_wsgi.py"))}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			assertLockout(t, serveDjango(t, c.server, page.Blocks(t, "yaml")[0], c.appended)+c.form)
		})
	}
}

func assertLockout(t *testing.T, form string) {
	t.Helper()
	dir := t.TempDir()
	csrf := strings.Repeat("a", 32)
	post := "curl -s --no-progress-meter --max-time 120 -H Accept:text/html -b csrftoken=" + csrf + " -H X-CSRFToken:" + csrf + " "
	statuses := post + "-o /dev/null -w '%{http_code} ' "
	// The second request shares the connection, and so follows the refund.
	assert.Equal(t, "302 200", run(t, shell(t, dir, statuses+"-d 'username=anna&password=demo' "+form+" --next -s -o /dev/null -w '%{http_code}' "+form)))
	guesses := run(t, shell(t, dir, statuses+"--parallel --parallel-immediate -d 'username=anna&password=guess' '"+form+"?try=[1-60]'"))
	assert.Equal(t, 5, strings.Count(guesses, "200"), guesses)
	for _, spelling := range []string{"-d 'username=ben&username=+anna&password=demo' ", "-F username=ａnna -F password=demo "} {
		response := run(t, shell(t, dir, post+"-i "+spelling+form))
		assert.Regexp(t, `(?s)^HTTP/1.1 429.*text/html.*<p>Try again in (28|29|30) minutes`, response)
		assert.Regexp(t, `(?i)retry-after: 1[678]\d\d`, response)
	}
	assert.Equal(t, "200 ", curl(t, form), "the form itself is not limited")
}
