package headers

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
)

// Proxies are the networks of the proxies whose X-Forwarded-For is believed.
type Proxies []netip.Prefix

// Private are the networks that nobody on the Internet can send from.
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
// stands for its /64, which one host can use as a whole. The answer is empty
// when the peer has no address (a Unix socket).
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
	if client.Is6() {
		return netip.PrefixFrom(client, 64).Masked().String()
	}
	return client.String()
}

// Trust says whether an address is one of the proxies.
func (p Proxies) Trust(ip netip.Addr) bool {
	return slices.ContainsFunc(p, func(n netip.Prefix) bool { return n.Contains(ip) })
}

// parse reads an address with or without a port, brackets and zone.
func parse(s string) (netip.Addr, bool) {
	at, err := netip.ParseAddrPort(s)
	ip := at.Addr()
	if err != nil {
		ip, err = netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(s, "["), "]"))
	}
	ip = ip.Unmap().WithZone("")
	return ip, err == nil && !ip.IsUnspecified()
}

// Attributes are what a check needs to know of an HTTP request: route, as in
// "POST /auth/login", ip, and apiKey where there is one. The key stands in
// X-API-Key or is the bearer token; the attribute holds the first 16 hex digits
// of its SHA-256, so that the secret itself goes no further. known are attributes
// that somebody trustworthy adds.
func Attributes(method, uri string, h http.Header, client string, known map[string]string) map[string]string {
	// Another spelling of the same path must not be another route, nor one of the same key another key.
	uri, _, _ = strings.Cut(uri, "#")
	if u, err := url.ParseRequestURI(uri); err == nil {
		uri = path.Clean(u.Path)
	}
	a := map[string]string{"route": method + " " + uri, "ip": client}
	auth := h.Get("Authorization")
	if key := cmp.Or(h.Get("X-Api-Key"), auth[strings.LastIndexAny(auth, " \t")+1:]); key != "" {
		a["apiKey"] = HashAPIKey(key)
	}
	maps.Copy(a, known)
	Fit(a)
	return a
}

// HashAPIKey returns the apiKey attribute that gateways and the middleware send for
// a raw key: the first 16 hex digits of its SHA-256.
func HashAPIKey(raw string) string {
	sum := sha256.Sum256([]byte(raw))
	return hex.EncodeToString(sum[:8])
}

// maxValue is below what a node refuses.
const maxValue = 1 << 10

// Fit cuts and mends values that a node would refuse. Without an answer many let
// a request pass, so nobody may bring that about by what he sends.
func Fit(attributes map[string]string) {
	for name, v := range attributes {
		attributes[name] = strings.ToValidUTF8(v[:min(len(v), maxValue)], "?")
	}
}
