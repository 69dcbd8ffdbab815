package harness

import (
	"cmp"
	"net"
	"slices"
	"strconv"
)

// Host is the place where a server runs. The zero value is this machine's loopback interface.
type Host struct {
	ip    string
	enter []string // runs a command in the host's network namespace
}

// IP returns the address on which the host's servers listen.
func (h Host) IP() string { return cmp.Or(h.ip, "127.0.0.1") }

// Address returns IP:port.
func (h Host) Address(port int) string { return net.JoinHostPort(h.IP(), strconv.Itoa(port)) }

// Command returns the command line that runs args on the host.
func (h Host) Command(args ...string) []string { return slices.Concat(h.enter, args) }
