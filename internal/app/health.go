package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/weirhq/weir/internal/app/member"
	"github.com/weirhq/weir/internal/credentials"
)

const (
	healthTimeout  = 4 * time.Second
	maxReasonBytes = 1 << 10
)

// HealthConfig is weir health. Its flags have the names of a server's, so that one environment configures both.
type HealthConfig struct {
	listen, bind string
	// adminListen and app are set for weir proxy.
	adminListen, app string
	tls              credentials.TLSFiles
}

// Register adds the flags.
func (c *HealthConfig) Register(f *pflag.FlagSet) {
	f.StringVar(&c.listen, "listen", ":8081", "address of the server's HTTP listener; a coordinator's default is :8080")
	f.StringVar(&c.bind, "bind", "127.0.0.1", "IP address to ask if --listen names no host")
	f.StringVar(&c.adminListen, "admin-listen", "", "address of weir proxy's own endpoints, to ask instead of --listen")
	f.StringVar(&c.app, "app", "", "URL of weir proxy's app; if it is set, --admin-listen defaults to "+defaultAdminListen)
	f.StringVar(&c.tls.Cert, "tls-cert", "", "PEM file with a client certificate, for a server with --tls-client-auth required")
	f.StringVar(&c.tls.Key, "tls-key", "", "PEM file with the private key of --tls-cert")
}

// Check returns the state of a healthy server, or why it is not healthy.
func (c *HealthConfig) Check(ctx context.Context) (state string, err error) {
	address, err := c.address()
	if err != nil {
		return "", err
	}
	certificates, err := credentials.LoadTLS(c.tls)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	answer, err := askReadiness(ctx, address, certificates.ClientConfig())
	if err != nil {
		return "", fmt.Errorf("%w; check that the server is running. Give this command its --listen (--admin-listen for a proxy). "+
			"If it requires client certificates, give its --tls-cert and --tls-key too", err)
	}
	defer answer.Body.Close()
	switch {
	case answer.StatusCode == http.StatusOK:
		return "ready", nil
	case answer.Header.Get(member.NoPoliciesHeader) != "":
		return "ready for its first policies", nil
	case answer.StatusCode != http.StatusServiceUnavailable:
		return "", fmt.Errorf("%s answers %s; set --listen to the HTTP listener of a node or coordinator", address, answer.Status)
	}
	reason, _ := io.ReadAll(io.LimitReader(answer.Body, maxReasonBytes)) // the status has decided
	return "", fmt.Errorf("not ready: %s", strings.TrimSpace(string(reason)))
}

func (c *HealthConfig) address() (string, error) {
	if err := CheckBind(c.bind); err != nil {
		return "", err
	}
	if c.adminListen != "" || c.app != "" {
		address, err := bindAddress("admin-listen", cmp.Or(c.adminListen, defaultAdminListen), c.bind)
		return OnThisHost(address), err
	}
	address, err := bindAddress("listen", c.listen, c.bind)
	return OnThisHost(address), err
}

// askReadiness tries TLS first, because a server logs a failed handshake but not a malformed request. It uses no proxy.
func askReadiness(ctx context.Context, address string, config *tls.Config) (*http.Response, error) {
	// A certificate seldom names the loopback address, and the request carries no secret.
	config.InsecureSkipVerify = true
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	get := func(scheme string) (*http.Response, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+address+"/readyz", http.NoBody)
		if err != nil {
			return nil, err
		}
		return client.Do(request)
	}
	answer, err := get("https://")
	if errors.Is(err, http.ErrSchemeMismatch) {
		return get("http://")
	}
	return answer, err
}
