// Login limits failed password attempts by address and by account. See docs/guides/protect-a-login.md.
package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/middleware"
)

func main() {
	slog.Error("stopped", "error", run())
	os.Exit(1) //nolint:forbidigo // main ends its process
}

func run() error {
	node, err := middleware.DialNodes(middleware.DialConfig{
		URLs:  strings.Split(os.Getenv("WEIR"), ","),
		Token: os.Getenv("WEIR_TOKEN"),
	})
	if err != nil {
		return fmt.Errorf("WEIR: %w", err)
	}
	server := http.Server{Addr: cmp.Or(os.Getenv("LISTEN"), "localhost:8000"), Handler: service(node), ReadHeaderTimeout: 10 * time.Second}
	return server.ListenAndServe()
}

func service(node middleware.Node) http.Handler {
	limiter := middleware.New(middleware.Config{
		Node: node,
		Attributes: func(r *http.Request) map[string]string {
			return map[string]string{"action": "login", "username": username(r)}
		},
		Closed: func(map[string]string) bool { return true },
		Refund: func(_ *http.Request, status int) middleware.Portion {
			if status == http.StatusOK {
				return middleware.RefundAll
			}
			return middleware.RefundNothing
		},
		Render: func(w http.ResponseWriter, _ *http.Request, p headers.Problem) { http.Error(w, p.Detail, p.Status) },
	})
	mux := http.NewServeMux()
	mux.Handle("POST /login", http.MaxBytesHandler(limiter.HTTP(http.HandlerFunc(login)), 4<<10))
	return mux
}

// username is the one spelling that both the limiter and the account lookup use.
func username(r *http.Request) string {
	return strings.ToLower(strings.TrimSpace(r.PostFormValue("username")))
}

func login(w http.ResponseWriter, r *http.Request) {
	if !verify(username(r), r.PostFormValue("password")) {
		http.Error(w, "wrong username or password", http.StatusUnauthorized)
		return
	}
	fmt.Fprintln(w, "welcome")
}

// verify stands in for a real account store.
func verify(username, password string) bool { return username != "" && password == "demo" }
