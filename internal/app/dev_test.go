package app_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/app/dev"
	"github.com/weirhq/weir/internal/test/testenv"
)

func TestDevListensWhereItIsBound(t *testing.T) {
	require.ErrorContains(t, (&dev.Config{Bind: "localhost:80"}).Run(t.Context()), `--bind: "localhost:80" is no IP address`)

	host, port := "127.0.0.2", testenv.Port(t)
	if runtime.GOOS != "linux" { // other systems have one IPv4 loopback address
		host = "::1"
	}
	start(t, &dev.Config{Out: io.Discard}, fmt.Sprintf("--port=%d", port), "--bind="+host, "--store-deadline=5s")
	for i := range 3 {
		node := weirv1connect.NewLimiterServiceClient(http.DefaultClient, "http://"+net.JoinHostPort(host, strconv.Itoa(port+1+i)))
		require.Eventually(t, func() bool {
			a, err := node.Check(t.Context(), &weirv1.CheckRequest{Look: true, Attributes: map[string]string{"plan": "free", "apiKey": "first"}})
			return err == nil && len(a.GetDecisions()) > 0
		}, time.Minute, 50*time.Millisecond, "the node has the coordinator's policies")
	}
	_, err := new(net.Dialer).DialContext(t.Context(), "tcp", address(port))
	assert.Error(t, err, "the default address is not served")
}

func TestDevPlansGiveEachDirectoryCustomerTheirOwnLimit(t *testing.T) {
	port := testenv.Port(t)
	start(t, &dev.Config{Out: io.Discard}, fmt.Sprintf("--port=%d", port), "--store-deadline=5s")
	eventually(t, port+1, map[string]string{"plan": "free", "apiKey": "first"}, func(a *weirv1.CheckResponse) bool { return len(a.GetDecisions()) > 0 })
	customers := weirv1connect.NewCustomerServiceClient(http.DefaultClient, "http://"+address(port))
	node := weirv1connect.NewLimiterServiceClient(http.DefaultClient, "http://"+address(port+1))
	for plan, limit := range map[string]int64{"pro": 50, "trial": 500} {
		for _, id := range []string{plan + "-1", plan + "-2"} {
			_, err := customers.SetCustomer(t.Context(), &weirv1.SetCustomerRequest{Customer: &weirv1.CustomerEdit{Id: id, Attributes: map[string]string{"plan": plan}}})
			require.NoError(t, err)
			attributes := map[string]string{"customer": id}
			await(t, func(c *assert.CollectT) {
				look, err := node.Check(t.Context(), &weirv1.CheckRequest{Look: true, Attributes: attributes})
				require.NoError(c, err)
				require.Len(c, look.GetDecisions(), 1)
				assert.Equal(c, limit, look.GetDecisions()[0].GetRemaining(), id)
			})
			_, err = node.Check(t.Context(), &weirv1.CheckRequest{Attributes: attributes, Cost: new(int64(10))})
			require.NoError(t, err)
		}
	}
}
