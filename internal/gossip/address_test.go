package gossip

import (
	"net"
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAHostWithOnlyLoopbackAdvertisesIt(t *testing.T) {
	defer func() { interfaceAddrs = net.InterfaceAddrs }()
	for other, want := range map[string]string{"::1": "127.0.0.1", "fe80::1": "127.0.0.1", "10.0.0.1": "", "203.0.113.1": ""} {
		interfaceAddrs = func() ([]net.Addr, error) {
			return []net.Addr{&net.IPNet{IP: net.IPv4(127, 0, 0, 1)}, &net.IPNet{IP: net.ParseIP(other)}}, nil
		}
		conf := memberlist.DefaultLANConfig()
		require.NoError(t, setAddresses(conf, ":7947", ""))
		assert.Equal(t, want, conf.AdvertiseAddr, other)
	}
}
