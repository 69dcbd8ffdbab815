//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/harness"
)

// keyPolicies has a policy of each kind whose keys or matches differ from release 0.11.0.
const keyPolicies = `
- { id: calls, match: { policy: calls }, key: authorization, algorithm: quota, limit: 5/month, resetDay: %[1]d, soft: true, onStoreFailure: open }
- { id: pages, match: { policy: pages }, key: route, algorithm: quota, limit: 10/month, resetDay: %[1]d, onStoreFailure: closed }
- { id: credits, match: { policy: credits }, key: ip, algorithm: quota, limit: 0, period: lifetime, onStoreFailure: closed }
- { id: report, match: { policy: report, route: GET /report }, key: customer, algorithm: sliding-log, limit: 3/day, onStoreFailure: closed }
- { id: address, match: { policy: address }, key: ip, algorithm: sliding-log, limit: 5/day, onStoreFailure: closed }
- { id: api, match: { policy: api }, key: apiKey, algorithm: sliding-log, limit: 1/day, onStoreFailure: closed }`

// latePolicy is added after the upgrade, so its period has the new keys.
const latePolicy = `
- { id: late, match: { policy: late }, key: [authorization, ip, route], algorithm: quota, limit: 10/month, resetDay: %d, onStoreFailure: closed%s }`

// afterRollback is the changelog's last step.
const afterRollback = `
DELETE FROM overrides WHERE key::text ~ 'sha256:[0-9a-f]{16}/[0-9a-f]{16}';
UPDATE revisions SET keying = '';`

const (
	blockedAddress = "2001:db8:f::1"
	bearerToken    = "Bearer-of-acme"
	rawAPIKey      = "sk_live_of_acme"
	includedFor    = 8 // by the override of bearerToken
)

// keyedSite is an installation with keyPolicies, steady traffic on calls, and a billing system.
type keyedSite struct {
	*cluster
	control    *server
	database   *pgx.Conn
	policies   string
	resetDay   int // far from today
	billingURL string
	state      string
	invoiced   int // the overage that awaitInvoice last saw

	mu    sync.Mutex
	nodes []*server
	calls int
	// invoices has the overage that the billing system holds for each customer and period.
	invoices map[string]int
}

func TestNewKeysStartAndRollBackWithoutASecondLimitOrBill(t *testing.T) {
	t.Parallel()
	s := startKeyedSite(t)
	stopTraffic := s.startTraffic(t)
	s.spendTwice(t)

	s.addNewServers(t)
	s.stopOldNode(t)
	s.requireNoStoredSecret(t)
	s.rollBack(t)

	stopTraffic()
	s.awaitInvoice(t, func(overage int) bool { return overage == s.calls-includedFor })
}

// spendTwice takes 2 from each limit that must outlast the upgrade, and sends an invoice.
func (s *keyedSite) spendTwice(t *testing.T) {
	t.Helper()
	require.Equal(t, 2, passes(t, 2, "pages", "route", "GET /Docs", s.nodes...))
	require.Equal(t, 2, passes(t, 2, "credits", "ip", "2001:db8:c::1", s.nodes...))
	require.Equal(t, 2, passes(t, 2, "api", "apiKey", rawAPIKey, s.nodes...))

	before := s.invoiced
	s.awaitInvoice(t, func(overage int) bool { return overage > before })
}

func (s *keyedSite) addNewServers(t *testing.T) {
	t.Helper()
	run(t, current, "migrate", "--postgres", s.Database)
	s.replaceCoordinator(t, current)
	fresh := s.node(t, current, "eu-2", s.control)
	awaitRevision(t, 1, fresh)
	s.route(s.nodes[0], fresh)
	require.Never(t, func() bool { return revisionOf(t, fresh) != 1 }, 35*time.Second, 100*time.Millisecond, "the coordinator looks every 30 s")

	assert.Equal(t, 5, passes(t, 20, "address", "ip", "2001:db8:a::1", s.nodes...))
	assert.Equal(t, 5, passes(t, 20, "address", "ip", "::ffff:192.0.2.1", s.nodes...))
	assert.Equal(t, 10, passes(t, 10, "report", "route", "HEAD /report", s.nodes...))
	s.spendTwice(t)
}

func (s *keyedSite) stopOldNode(t *testing.T) {
	t.Helper()
	old := s.nodes[0]
	fresh := s.nodes[1]
	s.route(fresh)
	old.Stop()
	require.Eventually(t, func() bool { return revisionOf(t, fresh) == 2 }, 2*time.Minute, 100*time.Millisecond)

	network := 0
	for i := range 20 {
		network += passes(t, 1, "address", "ip", fmt.Sprintf("2001:db8:b::%x", i+1), fresh)
	}
	assert.Equal(t, 5, network)
	assert.Equal(t, 5, passes(t, 3, "address", "ip", "192.0.2.2", fresh)+passes(t, 10, "address", "ip", "::ffff:192.0.2.2", fresh))
	assert.Zero(t, passes(t, 1, "address", "ip", blockedAddress, fresh))
	assert.Equal(t, 3, passes(t, 2, "report", "route", "HEAD /report", fresh)+passes(t, 10, "report", "route", "GET /Report", fresh))

	s.spendTwice(t)
	assert.Contains(t, s.admin(t, current, s.control, "usage show calls authorization="+bearerToken), "month:")
}

func (s *keyedSite) requireNoStoredSecret(t *testing.T) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		snapshot, err := os.ReadFile(s.snapshot("eu-2"))
		require.NoError(c, err)
		var overrides string
		require.NoError(c, s.database.QueryRow(t.Context(), `SELECT string_agg(o::text, ' ') FROM overrides o`).Scan(&overrides))

		for _, stored := range []string{string(snapshot), overrides} {
			assert.Contains(c, stored, "sha256:")
			assert.NotContains(c, stored, rawAPIKey)
			assert.NotContains(c, stored, bearerToken)
		}
	}, time.Minute, time.Second)
}

// rollBack follows the changelog's steps.
func (s *keyedSite) rollBack(t *testing.T) {
	t.Helper()
	fresh := s.nodes[0]
	useLate := func(checks int) int {
		request := map[string]string{"policy": "late", "authorization": bearerToken, "ip": "2001:db8:d::1", "route": "GET /Docs"}
		return admitted(t, checks, request, s.nodes...)
	}
	s.admin(t, current, s.control, "policy apply -f "+policyFile(t, s.policies+fmt.Sprintf(latePolicy, s.resetDay, "")))
	awaitRevision(t, 3, fresh)
	require.Equal(t, 2, useLate(2))

	spelledOut := ", secret: [authorization], ipv6Prefix: 64, ignoreRouteCase: true"
	s.admin(t, current, s.control, "policy apply -f "+policyFile(t, s.policies+fmt.Sprintf(latePolicy, s.resetDay, spelledOut)))
	s.replaceCoordinator(t, released)
	s.setOverrides(t)

	old := s.node(t, released, "eu-1", s.control)
	awaitRevision(t, 4, old, fresh)
	s.route(old, fresh)
	s.spendTwice(t)
	require.Equal(t, 2, useLate(2))
	assert.Equal(t, 5, passes(t, 20, "address", "ip", "2001:db8:e::1", s.nodes...))

	s.route(old)
	fresh.Stop()
	_, err := s.database.Exec(t.Context(), afterRollback)
	require.NoError(t, err)
	s.route(old, s.node(t, released, "eu-2", s.control))
	awaitRevision(t, 4, s.nodes...)

	assert.Equal(t, 2, passes(t, 20, "pages", "route", "GET /Docs", s.nodes...), "the rest of the month")
	assert.Equal(t, 3, passes(t, 20, "credits", "ip", "2001:db8:c::1", s.nodes...), "the rest of the balance")
	assert.Equal(t, 4, passes(t, 20, "api", "apiKey", rawAPIKey, s.nodes...), "the rest of the override")
	assert.Equal(t, 6, useLate(20))
	assert.Equal(t, 2, strings.Count(s.admin(t, released, s.control, "override list"), "limit="))

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var rows []struct {
			Customer []string
			Used     int
		}
		require.NoError(c, json.Unmarshal([]byte(s.admin(t, released, s.control, "usage export late --format json")), &rows))
		require.Len(c, rows, 1)
		assert.Equal(c, 10, rows[0].Used)
		assert.NotContains(c, rows[0].Customer, bearerToken)
	}, time.Minute, time.Second)
}

func (s *keyedSite) replaceCoordinator(t *testing.T, binary string) {
	t.Helper()
	s.control.Stop()
	s.control = s.coordinator(t, binary, s.control.Name)
}

func (s *keyedSite) setOverrides(t *testing.T) {
	t.Helper()
	s.admin(t, released, s.control, fmt.Sprintf("override set calls authorization=%s -n limit=%d", bearerToken, includedFor))
	s.admin(t, released, s.control, "override set api apiKey="+rawAPIKey+" -n limit=12/day")
}

func startKeyedSite(t *testing.T) *keyedSite {
	t.Helper()
	s := &keyedSite{cluster: newCluster(t), state: t.TempDir(), invoices: map[string]int{}}
	s.control = s.coordinator(t, released, "coordinator-1")
	s.resetDay = (time.Now().UTC().Day()+14)%28 + 1
	s.policies = fmt.Sprintf(keyPolicies, s.resetDay)
	s.admin(t, released, s.control, "policy apply -f "+policyFile(t, s.policies))
	s.setOverrides(t)

	var err error
	s.database, err = pgx.Connect(t.Context(), s.Database)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.database.Close(context.Background()) })

	s.route(s.node(t, released, "eu-1", s.control))
	awaitRevision(t, 1, s.nodes...)
	s.admin(t, released, s.control, "grant credits ip=2001:db8:c::1 --amount 11 --id order-1")
	s.admin(t, released, s.control, "block ip="+blockedAddress+" --for 1d -m abuse")

	billing := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var sent struct {
			Customer, Period string
			Overage          int
		}
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&sent))
		s.mu.Lock()
		defer s.mu.Unlock()
		s.invoices[sent.Customer+" "+sent.Period] = sent.Overage
	}))
	t.Cleanup(billing.Close)
	s.billingURL = billing.URL
	return s
}

// route sends the traffic to these nodes from now on.
func (s *keyedSite) route(nodes ...*server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes = nodes
}

func (s *keyedSite) startTraffic(t *testing.T) (stop func()) {
	t.Helper()
	call := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		node := s.nodes[s.calls%len(s.nodes)]
		res, err := node.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"policy": "calls", "authorization": bearerToken}})
		if assert.NoError(t, err, node.Name) && assert.True(t, res.GetAllowed()) {
			s.calls++
		}
	}

	done := make(chan struct{})
	var traffic sync.WaitGroup
	traffic.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); ; call() {
			select {
			case <-tick:
			case <-done:
				return
			}
		}
	})

	stop = sync.OnceFunc(func() {
		close(done)
		traffic.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// awaitInvoice runs the invoice job until the billing system has the wanted overage, in the only row that it has ever been sent.
func (s *keyedSite) awaitInvoice(t *testing.T, wanted func(overage int) bool) {
	t.Helper()
	bin := t.TempDir()
	require.NoError(t, os.Symlink(current, filepath.Join(bin, "weir")))

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		job := exec.CommandContext(t.Context(), "bash", "../../../examples/invoice/send-usage.sh")
		job.Env = []string{
			"PATH=" + bin + ":" + os.Getenv("PATH"), "WEIR_SERVER=" + s.control.URL, "WEIR_TOKEN=" + s.Token, "BILLING_URL=" + s.billingURL, "STATE_DIR=" + s.state,
		}
		require.NoError(c, harness.Run(job, io.Discard))

		s.mu.Lock()
		defer s.mu.Unlock()
		require.Len(c, s.invoices, 1)
		for name, overage := range s.invoices {
			assert.True(c, strings.HasPrefix(name, bearerToken+" "), name)
			s.invoiced = overage
			assert.True(c, wanted(overage), "an overage of %d after %d calls", overage, s.calls)
		}
	}, 3*time.Minute, time.Second)
}

// passes sends checks for one of keyPolicies to the nodes in turn, and counts those that pass.
func passes(t *testing.T, checks int, policy, attribute, value string, nodes ...*server) (passed int) {
	t.Helper()
	for i := range checks {
		attributes := customer(policy, "acme")
		attributes[attribute] = value
		res, err := nodes[i%len(nodes)].Check(t.Context(), &weirv1.CheckRequest{Attributes: attributes})
		require.NoError(t, err)
		if res.GetAllowed() {
			passed++
		}
	}
	return passed
}

func revisionOf(t *testing.T, node *server) int64 {
	t.Helper()
	res, _ := node.Check(t.Context(), &weirv1.CheckRequest{})
	return res.GetRevision()
}
