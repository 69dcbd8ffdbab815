package headers

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/clientip"
)

// Proxies are the networks of the proxies whose X-Forwarded-For is believed.
type Proxies []netip.Prefix

// ParseProxies reads networks in CIDR notation and single addresses.
func ParseProxies(list []string) (Proxies, error) {
	var proxies Proxies
	for _, text := range list {
		text = strings.TrimSpace(text)
		network, err := netip.ParsePrefix(text)
		if err != nil {
			ip, err := netip.ParseAddr(text)
			if err != nil {
				return nil, fmt.Errorf("%q must be an IP address or a network, for example 10.0.0.0/8", text)
			}
			network = netip.PrefixFrom(ip, ip.BitLen())
		}
		if network = network.Masked(); network.Addr().Is4In6() { // addresses are compared unmapped
			network = netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
		}
		proxies = append(proxies, network)
	}
	return proxies, nil
}

// Private holds the loopback and private networks.
var Private = Proxies{
	netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128"),
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("fc00::/7"),
	netip.MustParsePrefix("100.64.0.0/10"), // pods of some clouds
}

// maxHops bounds the work that a header can cause.
const maxHops = 16

// Client says whom to count by: the right-most address of the chain that is no
// trusted proxy, since everything left of it may be forged. peer is the other
// end of the connection, forwarded the lines of X-Forwarded-For. An IPv6 address
// stands for the IPv4 client that it carries, as behind NAT64, or else for its /64, which
// one host can use as a whole. The answer is empty when the peer has no address (a Unix socket).
func (p Proxies) Client(peer string, forwarded []string) string {
	client, ok := parse(peer)
	if !ok {
		return ""
	}
	rest := strings.Join(forwarded, ",")
	for hop := 0; len(forwarded) > 0 && hop < maxHops && p.Trust(client); hop++ {
		comma := strings.LastIndexByte(rest, ',')
		next, ok := parse(strings.Trim(rest[comma+1:], " \t"))
		if !ok {
			break
		}
		client = next
		if comma < 0 {
			break
		}
		rest = rest[:comma]
	}
	client = clientip.Unwrap(client)
	if client.Is6() {
		return netip.PrefixFrom(client, clientip.Bits).Masked().String()
	}
	return client.String()
}

// Trust says whether an address is one of the proxies.
func (p Proxies) Trust(ip netip.Addr) bool {
	return slices.ContainsFunc(p, func(n netip.Prefix) bool { return n.Contains(ip) })
}

// parse reads an address with or without a port, brackets and zone.
func parse(s string) (netip.Addr, bool) {
	ip, err := parseAddr(s)
	ip = ip.Unmap().WithZone("")
	return ip, err == nil && !ip.IsUnspecified()
}

func parseAddr(s string) (netip.Addr, error) {
	if strings.Contains(s, ":") { // spares a plain IPv4 address the allocation of an error
		if at, err := netip.ParseAddrPort(s); err == nil {
			return at.Addr(), nil
		}
	}
	return netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(s, "["), "]"))
}
