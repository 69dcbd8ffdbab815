package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/test/harness"
)

const loginFloodName = "login guide, 100"

// playLoginFlood runs the login guide's policies and Go app. One address is locked out of an account
// and then floods it, while the owner logs in from another.
func playLoginFlood(ctx context.Context, out io.Writer, group *harness.Group, o *floodOptions, broken *brokenBounds) error {
	page, err := os.ReadFile("docs/guides/protect-a-login.md")
	if err != nil {
		return err
	}
	_, policies, _ := strings.Cut(string(page), "```yaml\n")
	policies, _, _ = strings.Cut(policies, "```")
	w, err := startWorldAt(ctx, group, o.weir, layout{policies: policies}, oneRegion(1))
	if err != nil {
		return err
	}
	port, err := group.Port()
	if err != nil {
		return err
	}
	addr := harness.Host{}.Address(port)
	app, err := group.Start(harness.Program{Name: "app", Args: []string{o.loginApp}, Env: []string{"WEIR=" + w.servers[0].URL, "LISTEN=" + addr}})
	if err != nil {
		return err
	}
	if err := app.AwaitListener(ctx, addr); err != nil {
		return err
	}

	guesser := senders{connections: 1, gap: 100 * time.Millisecond, from: oneAddress(2), request: loginWith("guess"), appStatus: http.StatusUnauthorized}
	locking, _, err := sendTogether(ctx, addr, time.Second, guesser)
	if err != nil {
		return err
	}
	guesser.connections = 100
	guesser.gap = 0
	owner := senders{connections: 1, gap: 200 * time.Millisecond, from: oneAddress(3), request: loginWith("demo"), appStatus: http.StatusOK}
	verdicts, _, err := sendTogether(ctx, addr, o.duration, guesser, owner)
	if err != nil {
		return err
	}
	scripts, err := w.scripts(ctx)
	if err != nil {
		return err
	}
	sent := locking[0].Checks + verdicts[0].Checks
	guesses := locking[0].Allowed + verdicts[0].Allowed
	logins := verdicts[1]
	refused := logins.Checks - logins.Allowed
	fmt.Fprint(out, "\n| app, connections | guesses: sent | guesses: verified | owner: logins | owner: refused | scripts per check |\n|---|--:|--:|--:|--:|--:|\n")
	fmt.Fprintf(out, "| %s | %d | %d | %d | %d | %.3f |\n", loginFloodName, sent, guesses, logins.Checks, refused, scripts/float64(sent+logins.Checks))
	broken.unless(guesses == allowedGuesses, loginFloodName, "%d guesses passed instead of %d", guesses, allowedGuesses)
	broken.unless(refused == 0, loginFloodName, "%d of the owner's logins were refused", refused)
	return nil
}

func loginWith(password string) func(_, _ int) string {
	form := "username=anna&password=" + password
	request := fmt.Sprintf("POST /login HTTP/1.1\r\nHost: app\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n\r\n%s", len(form), form)
	return func(_, _ int) string { return request }
}
