package main

import (
	"net/http"

	"github.com/spf13/pflag"

	"github.com/weirhq/weir/internal/credentials"
)

// connection holds the flags with which a command authenticates to servers.
type connection struct {
	token, tokenFile string
	tls              credentials.TLSFiles

	// http sends the token with every request and applies the TLS flags. It is set by open.
	http *http.Client
}

func (c *connection) register(f *pflag.FlagSet) {
	f.StringVar(&c.token, "token", "", "API token; prefer WEIR_TOKEN or --token-file")
	f.StringVar(&c.tokenFile, "token-file", "", "file that holds the API token")
	c.tls.Register(f)
}

// open reads the files that the flags name and creates the HTTP client.
func (c *connection) open() (err error) {
	if c.token, err = credentials.Value("token", c.token, c.tokenFile); err != nil {
		return err
	}
	tls, err := credentials.LoadTLS(c.tls)
	if err != nil {
		return err
	}
	c.http = &http.Client{Transport: credentials.NewTransport(tls, func() string { return c.token })}
	return nil
}
