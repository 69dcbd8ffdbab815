// Package clientip says which client an IP address stands for. The Python and TypeScript
// clients have the same rule; clients/testdata/vectors.json keeps the three alike.
package clientip

import (
	"encoding/binary"
	"net/netip"
	"strings"
)

// Bits is the length of the IPv6 prefix that stands for one client, since a host can use all of it.
const Bits = 64

var (
	nat64      = netip.MustParsePrefix("64:ff9b::/96")    // RFC 6052
	localNAT64 = netip.MustParsePrefix("64:ff9b:1::/48")  // RFC 8215
	translated = netip.MustParsePrefix("::ffff:0:0:0/96") // RFC 2765
	compatible = netip.MustParsePrefix("::/96")           // RFC 4291
	teredo     = netip.MustParsePrefix("2001::/32")       // RFC 4380
	sixToFour  = netip.MustParsePrefix("2002::/16")       // RFC 3056
)

// Unwrap returns the IPv4 client that an IPv6 address carries, or else the address without its zone.
// Do not use the result to decide whether a peer is a trusted proxy.
func Unwrap(address netip.Addr) netip.Addr {
	address = address.Unmap().WithZone("")
	if !address.Is6() {
		return address
	}
	b := address.As16()
	var carried [4]byte
	switch {
	case nat64.Contains(address), translated.Contains(address), compatible.Contains(address):
		carried = [4]byte(b[12:])
	case localNAT64.Contains(address) && binary.BigEndian.Uint32(b[8:]) == 0: // a /96; other lengths put the client elsewhere
		carried = [4]byte(b[12:])
	case teredo.Contains(address):
		carried = [4]byte{^b[12], ^b[13], ^b[14], ^b[15]}
	case sixToFour.Contains(address):
		carried = [4]byte(b[2:])
	}
	if carried[0] == 0 { // 0.0.0.0/8 has no clients, and ::1 is not 0.0.0.1
		return address
	}
	return netip.AddrFrom4(carried)
}

// Normalise masks a network. One that is written in IPv6 but names IPv4 clients becomes an IPv4 network.
func Normalise(network netip.Prefix) netip.Prefix {
	network = network.Masked()
	switch address := network.Addr(); {
	case network.IsSingleIP():
		address = Unwrap(address)
		return netip.PrefixFrom(address, address.BitLen())
	case address.Is4In6():
		return netip.PrefixFrom(address.Unmap(), network.Bits()-96)
	}
	return network
}

// IsVast reports whether a network is larger than most providers have: beyond an IPv4 /16 or an IPv6 /32.
func IsVast(network netip.Prefix) bool {
	if network.Addr().Is4() {
		return network.Bits() < 16
	}
	return network.Bits() < 32
}

// carrierNAT is the shared address space of RFC 6598, which clouds use for their own networks.
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

// IsPrivate reports whether a client that Parse has returned is not on the internet.
func IsPrivate(client netip.Prefix) bool {
	a := client.Addr() // ::1 arrives as ::/64
	return a.IsPrivate() || a.IsLoopback() || a.IsUnspecified() || a.IsLinkLocalUnicast() || carrierNAT.Contains(a)
}

// AsIPv4 returns the plain address of an IPv4 client that is written in IPv6 or with a port. Other values stay as they are.
func AsIPv4(value string) string {
	if !strings.Contains(value, ":") {
		return value
	}
	if client, ok := Parse(value); ok && client.Addr().Is4() && client.IsSingleIP() {
		return client.Addr().String()
	}
	return value
}

// Widen returns the network around a client, for example 2001:db8::/48. It returns the
// value as it is if that is no address, or if the length for its kind of address is 0.
func Widen(value string, ipv4Bits, ipv6Bits int) string {
	if ipv4Bits == 0 && ipv6Bits == 0 {
		return value
	}
	client, ok := Parse(value)
	bits := ipv6Bits
	if client.Addr().Is4() {
		bits = ipv4Bits
	}
	if !ok || bits == 0 {
		return value
	}
	return netip.PrefixFrom(client.Addr(), min(bits, client.Bits())).Masked().String()
}

// Parse reads a network, or an address with or without a port, as gateways count it: IPv6 by the IPv4 client that it carries, or else by its /64.
func Parse(text string) (netip.Prefix, bool) {
	var network netip.Prefix
	if strings.Contains(text, "/") {
		network, _ = netip.ParsePrefix(text)
	} else if address, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		network = netip.PrefixFrom(address, address.BitLen())
	} else if withPort, err := netip.ParseAddrPort(text); err == nil {
		network = netip.PrefixFrom(withPort.Addr(), withPort.Addr().BitLen())
	}
	network = Normalise(network)
	return netip.PrefixFrom(network.Addr(), min(network.Bits(), Bits)).Masked(), network.IsValid()
}
