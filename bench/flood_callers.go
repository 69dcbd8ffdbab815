package main

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
)

// floodTraffic is what the callers and the app saw.
type floodTraffic struct {
	// sent counts the flooder's answered requests, and checks those of all callers.
	sent, checks int
	// The app counts what passed of the flood, the guesses, and the billable requests of all customers.
	passed, guesses, billable int
	honest, guesser, flooder  senderResult
	took                      time.Duration
}

func (r floodTraffic) refused() int { return r.honest.Checks - r.honest.Allowed }

// warmUp sends a second of ordinary traffic that no policy counts. Each nginx worker then has a TLS session with each node.
func warmUp(t *lab.Trial, gateway string) {
	visitors := senders{connections: 200, gap: time.Second, from: oneAddress(4), appStatus: http.StatusOK, request: func(_, _ int) string {
		return "GET / HTTP/1.1\r\nHost: app\r\nUser-Agent: visitor\r\n\r\n"
	}}
	sendTogether(t, gateway, time.Second, visitors)
}

// send starts the gateway and its app, and plays the flooder, 40 honest customers and a password guesser.
func (f flood) send(t *lab.Trial, startGateway func(*countingApp) string, nodes []lab.Node, duration time.Duration) floodTraffic {
	app := startCountingApp()
	defer app.Close()
	addr := startGateway(app)
	items := func(agent, apiKey string) string {
		return "GET /items HTTP/1.1\r\nHost: app\r\nUser-Agent: " + agent + "\r\nX-Api-Key: " + apiKey + "\r\n\r\n"
	}
	flooder := senders{connections: f.connections, from: oneAddress(2), appStatus: http.StatusOK, request: func(connection, n int) string {
		if f.inventedKeys {
			return items("flooder", fmt.Sprint("invented-", connection, "-", n))
		}
		return items("flooder", "flooder")
	}}
	honest := senders{
		connections: 40, gap: time.Second, appStatus: http.StatusOK,
		from:    func(customer int) net.IP { return net.IPv4(127, 0, 1, byte(1+customer)) },
		request: func(customer, _ int) string { return items("honest", fmt.Sprint("customer-", customer)) },
	}
	guesser := senders{connections: 20, gap: time.Second, from: oneAddress(3), appStatus: http.StatusOK, request: func(_, _ int) string {
		return "POST /login HTTP/1.1\r\nHost: app\r\nUser-Agent: guesser\r\nContent-Length: 0\r\n\r\n"
	}}

	if f.warmedUp {
		warmUp(t, addr)
	}
	if f.nodeHangs {
		defer nodes[0].Resume()
		defer time.AfterFunc(duration/3, nodes[0].Pause).Stop()
	}
	verdicts, took := sendTogether(t, addr, duration, honest, guesser, flooder)
	r := floodTraffic{honest: verdicts[0], sent: verdicts[2].Checks - verdicts[2].Failed, passed: app.reachedBy("flooder"), guesses: app.reachedBy("guesser"), took: took}
	r.guesser = verdicts[1]
	r.flooder = verdicts[2]
	r.billable = r.passed + app.reachedBy("honest")
	for _, v := range verdicts {
		r.checks += v.Checks - v.Failed
	}
	t.Expect(r.honest.Checks > 0, "the machine was too busy to send an honest request; use a longer -duration")
	return r
}

const loginFloodName = "login guide, 100"

// playLoginFlood runs the login guide's policies and Go app. One address is locked out of an account
// and then floods it, while the owner logs in from another.
func playLoginFlood(t *lab.Trial, weir, app string, duration time.Duration) {
	_, policies, _ := strings.Cut(t.Read("docs/guides/protect-a-login.md"), "```yaml\n")
	policies, _, _ = strings.Cut(policies, "```")
	c := lab.Start(t, weir, lab.Layout{Regions: 1, Nodes: 1, Policies: policies})
	addr := startServer(t, "app", func(addr string) []string { return []string{"env", "WEIR=" + c.Nodes[0].URL, "LISTEN=" + addr, app} })

	guesser := senders{connections: 1, gap: 100 * time.Millisecond, from: oneAddress(2), request: loginWith("guess"), appStatus: http.StatusUnauthorized}
	locking, _ := sendTogether(t, addr, time.Second, guesser)
	guesser.connections = 100
	guesser.gap = 0
	owner := senders{connections: 1, gap: 200 * time.Millisecond, from: oneAddress(3), request: loginWith("demo"), appStatus: http.StatusOK}
	verdicts, _ := sendTogether(t, addr, duration, guesser, owner)
	sent := locking[0].Checks + verdicts[0].Checks
	guesses := locking[0].Allowed + verdicts[0].Allowed
	logins := verdicts[1]
	refused := logins.Checks - logins.Allowed
	row := t.Table("app, connections", "guesses: sent|%d", "guesses: verified|%d", "owner: logins|%d", "owner: refused|%d", "scripts per check|%.3f")
	row(loginFloodName, sent, guesses, logins.Checks, refused, scripts(c)/float64(sent+logins.Checks))

	guessed := traceLimit("guesser", allowedGuesses, slices.Concat(locking[0].answers, verdicts[0].answers))
	t.BoundFor(guessed, guesses == allowedGuesses, loginFloodName, "%d guesses passed instead of %d", guesses, allowedGuesses)
	t.BoundFor(logins.traceRefused("owner"), refused == 0, loginFloodName, "%d of the owner's logins were refused", refused)
}

func loginWith(password string) func(_, _ int) string {
	form := "username=anna&password=" + password
	request := fmt.Sprintf("POST /login HTTP/1.1\r\nHost: app\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n\r\n%s", len(form), form)
	return func(_, _ int) string { return request }
}
