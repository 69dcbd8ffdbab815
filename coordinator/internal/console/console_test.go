package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirhq/weir/coordinator/internal/control"
	"github.com/weirhq/weir/coordinator/internal/fleet"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/member"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/test/testenv/simtime"
)

// steadyNode decides 100 checks a second and denies a tenth. It is also the transport that reaches it.
type steadyNode struct {
	weirv1connect.UnimplementedMonitorServiceHandler
	mu      sync.Mutex
	started time.Time
	status  int
	probed  time.Time
}

func (n *steadyNode) GetActivity(_ context.Context, r *weirv1.GetActivityRequest) (*weirv1.GetActivityResponse, error) {
	if r.GetProbe() {
		n.probed = time.Now()
	}
	ms := time.Since(n.started).Milliseconds()
	return &weirv1.GetActivityResponse{Started: timestamppb.New(n.started), Total: &weirv1.CheckCounts{Checks: ms / 10, Denied: ms / 100}}, nil
}

func (*steadyNode) LookUp(context.Context, *weirv1.LookUpRequest) (*weirv1.CheckResponse, error) {
	return &weirv1.CheckResponse{Allowed: new(true)}, nil
}

func (n *steadyNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := httptest.NewRecorder()
	if _, handler := weirv1connect.NewMonitorServiceHandler(n); n.status == http.StatusOK {
		handler.ServeHTTP(w, r)
	} else {
		w.WriteHeader(n.status)
	}
	return w.Result(), nil
}

// after lets time pass and then acts on the node, between two polls.
func (n *steadyNode) after(d time.Duration, do func()) {
	time.Sleep(d)
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	do()
}

// testConsole keeps the config, so that a test can reach the guard and the stores.
type testConsole struct {
	*Console
	Config
}

func newConsole(t *testing.T, n *steadyNode, changes ...func(*Config)) testConsole {
	t.Helper()
	secrets, err := credentials.LoadSecrets(credentials.SecretSource{Secret: "first"})
	require.NoError(t, err)
	view := member.NewView([]member.Member{{Name: "a/n1", Region: "a", URL: "http://node.invalid", Features: wire.Features()}})
	nodes := fleet.Fleet{View: func() *member.View { return view }, Client: &http.Client{Transport: n}}
	stores := control.New(control.Config{Rows: control.InMemory(), Fleet: nodes})
	config := Config{Guard: &auth.Guard{Secrets: secrets}, Findings: func() []*weirv1.Finding { return nil }}.With(stores)
	for _, change := range changes {
		change(&config)
	}
	c, err := New(config)
	require.NoError(t, err)
	return testConsole{c, config}
}

func get(t *testing.T, c testConsole, page string, cookies ...*http.Cookie) *httptest.ResponseRecorder {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, Path+page, nil)
	for _, cookie := range cookies {
		r.AddCookie(cookie)
	}
	c.Handler().ServeHTTP(w, r)
	return w
}

func TestTheChartStaysLevelThroughMissedPollsAndRestarts(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := &steadyNode{started: time.Now().Add(-time.Hour), status: http.StatusOK}
		c := newConsole(t, n)
		go c.Run(t.Context())
		n.after(30*time.Minute, func() { n.status = http.StatusServiceUnavailable })
		n.after(5*time.Minute, func() { n.status = http.StatusOK })
		n.after(time.Minute, func() { n.started = time.Now() })
		n.after(time.Minute+17*time.Second, func() { assert.Zero(t, n.probed, "nobody has opened the console") })
		for _, r := range liveRanges {
			bars := c.monitor.chart(r, time.Now()).Bars
			require.Len(t, bars, 60)
			for _, b := range bars {
				assert.InDelta(t, 90, b.Rate.Admitted(), 0.01)
				assert.InDelta(t, 10, b.Rate.Denied, 0.01)
			}
		}

		opened := time.Now()
		assert.Contains(t, get(t, c, "").Body.String(), "<b>90</b>")
		n.after(3*hotWindow, func() { assert.WithinDuration(t, opened.Add(hotWindow), n.probed, pollInterval) })
		_, sampled := c.monitor.hotKeys()
		assert.Zero(t, sampled)
	})
}

func TestAnEmptyClusterWithASilentNode(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newConsole(t, &steadyNode{status: http.StatusNotFound})
		assert.Contains(t, get(t, c, "hot-spots").Body.String(), "Sampling the nodes")
		go c.Run(t.Context())
		synctest.Wait()
		for page, want := range map[string]string{
			"":               "No answer from a/n1",
			"hot-spots":      "Node a/n1 does not answer",
			"customer?a.k=1": "ode a/n1",
			"customers":      "Who are you helping?",
			"overrides":      "No overrides",
			"policies":       "No policies yet",
			"history":        "No revisions yet",
			"audit":          "No entries match",
		} {
			assert.Contains(t, get(t, c, page).Body.String(), want)
		}
	})
}

func TestASessionSurvivesSecretRotationAndExpires(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newConsole(t, &steadyNode{})
		c.Guard.Tokens = c.Policies.Store
		token, err := c.Policies.Store.CreateToken(t.Context(), "", credentials.Token{Name: "ada", Role: credentials.Admin})
		require.NoError(t, err)
		form := url.Values{"token": {token}, "next": {"//elsewhere.invalid/console/"}}
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "https://weir.invalid/console/sign-in", strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		c.Handler().ServeHTTP(w, r)
		assert.Equal(t, Path, w.Header().Get("Location"))
		cookie, err := http.ParseSetCookie(w.Header().Get("Set-Cookie"))
		require.NoError(t, err)
		assert.Contains(t, cookie.Raw, "HttpOnly; Secure; SameSite=Lax")

		status := func(accept ...string) int {
			c.Guard.Secrets, err = credentials.LoadSecrets(credentials.SecretSource{Secret: "second", Accept: accept})
			require.NoError(t, err)
			return get(t, c, "history", cookie).Code
		}
		assert.Equal(t, http.StatusSeeOther, status())
		assert.Equal(t, http.StatusOK, status("first"))
		time.Sleep(sessionLifetime + time.Second)
		assert.Equal(t, http.StatusSeeOther, status("first"))
	})
}

func TestTheOverrideFormReadsNumbersAsFilesDo(t *testing.T) {
	submit := func(limit, refill string) (quota.Numbers, error) {
		form := url.Values{"limit": {limit}, "refill": {refill}, "per": {"minute"}}
		return submittedNumbers(&request{Request: &http.Request{Form: form, PostForm: form}}, &quota.Policy{}, nil)
	}
	n, err := submit("1,000", "10k")
	require.NoError(t, err)
	assert.Equal(t, quota.Numbers{Capacity: new(int64(1000)), RefillPerMinute: 10000}, n)
	for typed, want := range map[[2]string]string{
		{"10.000", "1"}: "limit: 10.000 is ambiguous", {"1", "10.000"}: "refill: 10.000 is ambiguous",
		{"many", "1"}: "limit: must be a whole number", {"", "1"}: "limit: ", {"1", "NaN"}: "refill: ",
	} {
		_, err := submit(typed[0], typed[1])
		assert.ErrorContains(t, err, want)
	}
}

// An override form that is submitted as it was shown must change nothing, including the numbers that it has no field for.
func TestEachAlgorithmInWordsAndInTheOverrideForm(t *testing.T) {
	for fields, want := range map[string]string{
		"key: [k], capacity: 1500, refillPerHour: 0.5, unit: tokens":                   "Allows a burst of 1,500 tokens, then 0.5 per hour, for each k.",
		"key: [a, b], algorithm: sliding-log, limit: 1, window: 15m":                   "Allows 1 request in any 15m for each a and b.",
		"algorithm: concurrency, limit: 4, lease: 5s, scope: regional":                 "Allows 4 requests at the same time for all callers together, in each region.",
		"algorithm: quota, limit: 9, period: month, resetDay: 5, timeZone: Asia/Tokyo": "Allows 9 requests per month for all callers together.",
		"key: [k], algorithm: quota, limit: 9, period: lifetime":                       "Allows 9 requests in total for each k.",
		"key: [k], algorithm: quota, limit: 0, period: lifetime":                       "Prepaid credits.",
		"unlimited: true": "Allows everything.",
	} {
		policies, err := quota.Parse([]byte("policies: [{id: p, onStoreFailure: open, " + fields + "}]"))
		require.NoError(t, err)
		p := &policies[0]
		assert.Equal(t, want, allowance(p))

		existing := &quota.Override{Numbers: &p.Numbers}
		form := defaultInputs(&card{Policy: p, Override: existing})
		numbers, err := submittedNumbers(&request{Request: &http.Request{Form: form, PostForm: form}}, p, existing)
		require.NoError(t, err)
		p.TimeZone, p.ResetDay = "", 0 // the store keeps them; naming them could undo a change on another plan
		assert.Equal(t, p.Numbers, numbers)
		expires, err := submittedExpiry(form.Get("expires"), existing)
		require.NoError(t, err)
		assert.Nil(t, expires)
	}
}
