package main

import (
	"errors"
	"net/http"
	"strings"

	"github.com/spf13/pflag"
	"golang.org/x/net/http/httpguts"

	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/middleware"
)

// connection holds the flags with which a command authenticates to servers.
type connection struct {
	token, tokenFile string
	tls              credentials.TLSFiles

	// http sends the token with every request and applies the TLS flags. It is set by open.
	http         *http.Client
	certificates *credentials.TLS
}

func (c *connection) register(f *pflag.FlagSet) {
	f.StringVar(&c.token, "token", "", "API token; prefer WEIR_TOKEN or --token-file")
	f.StringVar(&c.tokenFile, "token-file", "", "file that holds the API token, or cluster secrets; the first line is sent")
	c.tls.Register(f)
}

// open reads the files that the flags name and creates the HTTP client.
func (c *connection) open() (err error) {
	if c.token, err = credentials.Value("token", c.token, c.tokenFile); err != nil {
		return err
	}
	if c.tokenFile != "" { // a file of cluster secrets has two lines during a rotation
		c.token, _, _ = strings.Cut(c.token, "\n")
	}
	c.token = strings.TrimSpace(c.token)
	if !httpguts.ValidHeaderFieldValue(c.token) {
		return errors.New("--token or WEIR_TOKEN must hold one token on one line")
	}

	if c.certificates, err = credentials.LoadTLS(c.tls); err != nil {
		return err
	}
	c.http = &http.Client{Transport: credentials.NewTransport(c.certificates, func() string { return c.token })}
	return nil
}

// dialConfig gives the middleware's client the same credentials.
func (c *connection) dialConfig(url string) middleware.DialConfig {
	config := middleware.DialConfig{URLs: []string{url}, Token: c.token}
	if strings.HasPrefix(url, "https://") {
		config.TLS = c.certificates.ClientConfig()
	}
	return config
}
