package app

import (
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weirhq/weir/gateway"
	"github.com/weirhq/weir/headers"
)

// GatewayConfig is what a node knows about the reverse proxies that call it.
type GatewayConfig struct {
	TrustedProxies headers.Proxies
}

// Register adds the flags.
func (c *GatewayConfig) Register(f *pflag.FlagSet) {
	f.Var((*proxiesFlag)(&c.TrustedProxies), "trusted-proxies",
		"addresses or CIDR networks of the gateways that call forward auth and of the load balancers in front of them (default: gateways on private networks)")
}

func (c *GatewayConfig) forwardAuth(l gateway.Limiter) http.Handler {
	if len(c.TrustedProxies) == 0 {
		return gateway.PrivateForwardAuth(l)
	}
	return gateway.ForwardAuth(l, c.TrustedProxies)
}

// proxiesFlag is a repeatable, comma-separated list of networks.
type proxiesFlag headers.Proxies

func (p *proxiesFlag) Set(text string) error {
	if text == "" {
		return nil
	}
	more, err := headers.ParseProxies(strings.Split(text, ","))
	*p = append(*p, more...)
	return err
}

func (p *proxiesFlag) String() string {
	texts := make([]string, len(*p))
	for i, network := range *p {
		texts[i] = network.String()
	}
	return strings.Join(texts, ",")
}

func (*proxiesFlag) Type() string { return "networks" }
