package gossip

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/memberlist"
)

// setAddresses resolves host names, which memberlist would take for "all interfaces".
func setAddresses(conf *memberlist.Config, bind, advertise string) error {
	local, err := net.ResolveTCPAddr("tcp", bind)
	if err != nil || bind == "" {
		return errors.Join(fmt.Errorf("--gossip %q: write host:port with a host that resolves", bind), err)
	}
	conf.BindPort, conf.AdvertisePort = local.Port, local.Port
	if local.IP != nil {
		conf.BindAddr = local.IP.String()
	}
	if advertise == "" {
		if net.ParseIP(conf.BindAddr).IsUnspecified() && onlyLoopback() {
			conf.AdvertiseAddr = "127.0.0.1" // memberlist would look for a private address, and fail
		}
		return nil
	}
	if _, _, err := net.SplitHostPort(advertise); err != nil {
		advertise = net.JoinHostPort(strings.Trim(advertise, "[]"), strconv.Itoa(local.Port))
	}
	public, err := net.ResolveTCPAddr("tcp", advertise)
	switch {
	case err != nil:
		return fmt.Errorf("--gossip-advertise: %w", err)
	case local.Port == 0:
		return errors.New("--gossip-advertise needs a fixed port in --gossip")
	case public.IP == nil || public.IP.IsUnspecified() || public.Port == 0:
		return fmt.Errorf("--gossip-advertise %q: name a host and port that other members can reach", advertise)
	}
	conf.AdvertiseAddr, conf.AdvertisePort = public.IP.String(), public.Port
	return nil
}

// onlyLoopback reports whether this host has no address at which another could reach it.
func onlyLoopback() bool {
	addresses, err := interfaceAddrs()
	return err == nil && !slices.ContainsFunc(addresses, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.IsGlobalUnicast()
	})
}

// interfaceAddrs is replaced in tests.
var interfaceAddrs = net.InterfaceAddrs
