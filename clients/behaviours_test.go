//go:build interop

package clients_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// behaviour is a promise of the middleware, and a column of the manual's table of frameworks.
type behaviour struct {
	name, promise string
	test          func(*testing.T, *site)
	// exceptions are those that the test knows.
	exceptions []exception
}

// exception is a way in which a framework departs from a behaviour, as the manual words it.
type exception string

const (
	addsDefaults    exception = "The server can add `Content-Length`, or its default `Content-Type`, to a response that has none."
	noLength        exception = "A response that holds a slot is sent as a stream, without `Content-Length`."
	billsBroken     exception = "A stream that fails after its status is sent, but before its first byte, stays billed."
	billsUnfollowed exception = "Without a slot or `refund`, a stream that fails before its first byte stays billed."
	missesHangUp    exception = "An error is not billed to a caller who has hung up, unless the app has learnt of that."
	lateSlot        exception = "With the limiter inside the router, a response that declares its length can end [before its slot is free](design/clients.md#freeing-slots)."
	hidesAddress    exception = "`RateLimit` lists the limits by address only when they deny, because Next.js cannot combine the headers of `proxy.js` and a route."
)

var behaviours = []behaviour{
	{"Billed once", "A served request is charged once to each policy. A denied one reaches no handler, and is not billed.", testBilledOnce, nil},
	{"Same response", "The status, the body and the app's own headers are the same as without Weir.", testSameResponse, []exception{addsDefaults, noLength}},
	{"Billed by status", "Quotas follow their `bill`, also for a settled cost, and bill no replay. Rate limits stay charged.", func(t *testing.T, s *site) { testStatuses(t, s.plain) }, []exception{billsUnfollowed, missesHangUp}},
	{"Refunds", "`refund` gets the status that the caller gets, also for errors that the framework renders, and replaces the default of `bill`.", testRefunds, []exception{billsBroken}},
	{"Slots", "A slot is held while the handler or its stream works, and the end of the response waits for its release.", testSlots, []exception{lateSlot}},
	{"Hang-up", "A caller who hangs up earns no refund. The slot is freed when the work stops.", testHangUp, nil},
	{"Two stages", "A failed sign-in counts only toward the address. `RateLimit` lists the limits of both stages.", testStages, []exception{hidesAddress}},
}

func TestInteropBehaviours(t *testing.T) {
	t.Parallel()
	backend := startBackend(t, visitorPolicies, "198.18.0.0")
	// Its visitors have other addresses, because Next.js has the first node in its build.
	plainBackend := startBackend(t, statusPolicies, "198.19.0.0")

	// The apps take turns, because testSlots pauses their node.
	for _, f := range frameworks {
		t.Run(f.name, func(t *testing.T) {
			s := startSite(t, backend, plainBackend, f)
			for _, b := range behaviours {
				t.Run(b.name, func(t *testing.T) { b.test(t, s) })
			}

			for _, app := range []*site{s, s.plain} {
				app.assertNoLateChange(t)
				assert.NotRegexp(t, "weir:|WARN ", logOf(t, app.process), "a right set-up gets no warning")
			}
		})
	}
}

// exchange is a request, the results of its handler's steps of work, and the status to expect.
type exchange struct {
	method, path string
	steps        []step
	status       int
}

var (
	plain       = exchange{"GET", "/plain", []step{finish}, 200}
	replayed    = exchange{"GET", "/replayed", []step{finish}, 200}
	moved       = exchange{"GET", "/moved", []step{finish}, 307}
	missing     = exchange{"GET", "/missing", []step{finish}, 404}
	unavailable = exchange{"GET", "/unavailable", []step{finish}, 503}
	crash       = exchange{"GET", "/plain", []step{fail}, 500}
	streamed    = exchange{"GET", "/stream", []step{finish, yield("do"), yield("ne"), finish}, 200}

	// servedExchanges has each way in which a billed response can end.
	servedExchanges = map[string]exchange{
		"plain":        plain,
		"HEAD":         {"HEAD", "/plain", []step{finish}, 200},
		"no content":   {"GET", "/empty", []step{finish}, 204},
		"redirect":     moved,
		"error":        missing,
		"stream":       streamed,
		"sized stream": {"GET", "/sized", []step{finish, yield("do"), yield("ne")}, 200},
	}
)

var (
	billed   = charges{address: 1, rate: 1, bill: 1}
	unbilled = charges{address: 1, rate: 1}
	refunded = charges{address: 1}
)

func testBilledOnce(t *testing.T, s *site) {
	for name, e := range servedExchanges {
		t.Run(name, func(t *testing.T) {
			v := s.newVisitor(t)
			assert.Equal(t, e.status, v.play(t, s.limited, e).status)
			v.awaitCharges(t, billed)
		})
	}

	t.Run("denied", func(t *testing.T) {
		v := s.newVisitor(t)
		v.useUp(t, "user")

		v.assertDeniedBy(t, "rate")
		v.awaitCharges(t, s.withDenial(charges{rate: allowance}))
		assert.Zero(t, v.stepsBegun.Load())
	})
}

// withDenial adds a request that a limit by user has denied. With stages, it has passed the address's check.
func (s *site) withDenial(c charges) charges {
	if !s.unstaged {
		c.address++
	}
	return c
}

func testSameResponse(t *testing.T, s *site) {
	compare := func(name string, e exchange) {
		t.Run(name, func(t *testing.T) {
			want := s.newVisitor(t).play(t, s.bare, e)
			got := s.newVisitor(t).play(t, s.limited, e)

			for _, name := range []string{"Date", "RateLimit", "RateLimit-Policy"} {
				want.header.Del(name)
				got.header.Del(name)
			}
			for _, name := range []string{"Content-Length", "Content-Type"} {
				if s.has(addsDefaults) && want.header.Get(name) == "" {
					got.header.Del(name)
				}
			}
			if s.has(noLength) && want.body != "" && name != "crash" {
				want.header.Del("Content-Length")
			}

			assert.Equal(t, e.status, want.status)
			assert.Equal(t, want, got)
		})
	}

	for name, e := range servedExchanges {
		compare(name, e)
	}
	compare("refunded", unavailable)
	compare("crash", crash)
}

func testRefunds(t *testing.T, s *site) {
	for name, c := range map[string]struct {
		exchange
		login bool
		want  charges
	}{
		"login":               {plain, true, refunded},
		"login with redirect": {moved, true, refunded},
		"failed login":        {missing, true, billed},
		"error that it keeps": {unavailable, true, billed},
		"server error":        {unavailable, false, unbilled},
		"crash":               {crash, false, unbilled},
		"replay":              {replayed, false, unbilled},
	} {
		t.Run(name, func(t *testing.T) {
			v := s.newVisitor(t)
			if c.login {
				v.header.Set("X-Login", "1")
			}

			assert.Equal(t, c.status, v.play(t, s.limited, c.exchange).status)
			v.awaitCharges(t, c.want)
		})
	}

	t.Run("stream fails before its first byte", func(t *testing.T) {
		want := unbilled
		if s.has(billsBroken) {
			want = billed
		}

		v := s.newVisitor(t)
		v.send(t, s.limited, streamed)
		v.work(t, finish, fail)
		v.awaitCharges(t, want)
	})

	t.Run("stream fails later", func(t *testing.T) {
		v := s.newVisitor(t)
		beginStream(t, v)
		v.work(t, fail)
		v.awaitCharges(t, billed)
	})
}

// beginStream returns once the visitor has read the first chunk of a stream.
func beginStream(t *testing.T, v *visitor) *call {
	t.Helper()
	c := v.send(t, v.site.limited, streamed)
	v.work(t, finish, yield("do"))

	_, err := io.CopyN(io.Discard, c.readHead(t).Body, 2) //nolint:bodyclose // the test closes the connection
	require.NoError(t, err)
	return c
}

func testSlots(t *testing.T, s *site) {
	for name, e := range servedExchanges {
		t.Run(name, func(t *testing.T) {
			v := s.newVisitor(t)
			c := v.send(t, s.limited, e)
			last := len(e.steps) - 1
			v.work(t, e.steps[:last]...)
			v.awaitSteps(t, len(e.steps))
			v.assertDeniedBy(t, "slot")

			if s.has(lateSlot) && e.path == "/sized" {
				v.work(t, e.steps[last])
				c.read(t)
				assert.EqualValues(t, 1, v.charges(t).slot)
				v.work(t, finish)
			} else {
				assertWaitsForRelease(t, v, c, e.steps[last])
			}

			v.awaitCharges(t, s.withDenial(billed))
		})
	}
}

// assertWaitsForRelease ends a call's work while the node hangs. The response must then wait for
// the middleware's bound of 50 ms, to which a busy machine can only add.
func assertWaitsForRelease(t *testing.T, v *visitor, c *call, last step) {
	t.Helper()
	v.site.node.Pause()
	defer v.site.node.Resume()

	began := time.Now()
	v.work(t, last)
	v.workOn(finish)
	c.read(t)
	assert.Greater(t, time.Since(began), 25*time.Millisecond)
}

func testHangUp(t *testing.T, s *site) {
	// The work goes on for as long as the app asks for it, so only the hang-up can end a stream.
	endless := func(w http.ResponseWriter) {
		time.Sleep(5 * time.Millisecond)
		yield("more")(w)
	}

	for name, c := range map[string]struct {
		exchange
		login bool
	}{
		"during a failed login": {missing, true},
		"before a response":     {plain, false},
		"before a stream":       {streamed, false},
	} {
		t.Run(name, func(t *testing.T) {
			v := s.newVisitor(t)
			if c.login {
				v.header.Set("X-Login", "1")
			}

			abandoned := v.send(t, s.limited, c.exchange)
			v.awaitSteps(t, 1)
			abandoned.hangUp()
			v.assertDeniedBy(t, "slot")

			v.workOn(endless)
			v.awaitCharges(t, s.withDenial(billed))
		})
	}

	t.Run("during a stream", func(t *testing.T) {
		v := s.newVisitor(t)
		beginStream(t, v).hangUp()

		v.workOn(endless)
		v.awaitCharges(t, billed)
	})
}

func testStages(t *testing.T, s *site) {
	assertLists := func(t *testing.T, got answer, want ...string) {
		t.Helper()
		if !s.has(hidesAddress) {
			want = append(want, "address")
		}

		assert.ElementsMatch(t, want, got.policies("RateLimit"))
		assert.Equal(t, got.policies("RateLimit"), got.policies("RateLimit-Policy"))
	}

	t.Run("served", func(t *testing.T) {
		for _, e := range []exchange{plain, streamed, unavailable} {
			assertLists(t, s.newVisitor(t).play(t, s.limited, e), "slot", "rate", "bill")
		}
	})

	t.Run("not signed in", func(t *testing.T) {
		v := s.newVisitor(t)
		v.header.Del("X-User")

		got := v.send(t, s.limited, plain).read(t)
		assert.Equal(t, http.StatusUnauthorized, got.status)
		assertLists(t, got)
		v.awaitCharges(t, charges{address: 1})
	})

	t.Run("a forged address", func(t *testing.T) {
		v := s.newVisitor(t)
		v.header["X_Forwarded_For"] = []string{"203.0.113.1"}
		v.header["X.Forwarded.For"] = []string{"203.0.113.2"}

		assert.Equal(t, http.StatusOK, v.play(t, s.limited, plain).status)
		v.awaitCharges(t, billed)
	})

	t.Run("the plan denies", func(t *testing.T) {
		v := s.newVisitor(t)
		v.useUp(t, "user")
		assertLists(t, v.assertDeniedBy(t, "rate"), "slot", "rate", "bill")
	})

	t.Run("the address denies", func(t *testing.T) {
		v := s.newVisitor(t)
		v.useUp(t, "ip")

		assert.Equal(t, []string{"address"}, v.assertDeniedBy(t, "address").policies("RateLimit"))
		v.awaitCharges(t, charges{address: allowance})
		assert.Zero(t, v.stepsBegun.Load())
	})
}
