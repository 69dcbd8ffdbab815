//go:build compat && quotas && customers

package compat

import (
	"net/http"
	"os/exec"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/middleware"
)

func TestManagerTokensThroughARollback(t *testing.T) {
	t.Parallel()
	if schema < homesSchema {
		managersNeedAnUpgradedCluster(t)
	} else {
		managersCrossVersions(t)
	}
}

// Each version accepts the manager tokens of the other.
func managersCrossVersions(t *testing.T) {
	c := newCluster(t)
	run(t, current, "migrate", "--postgres", c.Database)
	coordinators := []*server{c.coordinator(t, released, "old"), c.coordinator(t, current, "new")}
	for i, issuer := range coordinators {
		token := c.admin(t, released, issuer, "token create "+issuer.Name+" --role manager")
		manager, err := middleware.DialManager(middleware.DialConfig{URLs: []string{coordinators[1-i].URL}, Token: token})
		require.NoError(t, err)
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			_, err := manager.CreateCustomer(t.Context(), &weirv1.CreateCustomerRequest{Customer: &weirv1.CustomerEdit{Id: issuer.Name}})
			require.NoError(collect, err)
		}, time.Minute, 50*time.Millisecond)
		c.admin(t, released, issuer, "customer show "+issuer.Name)
	}
}

// A manager token waits for the last released process. After a rollback it grants nothing, and other tokens keep working.
func managersNeedAnUpgradedCluster(t *testing.T) {
	c, ctx := newCluster(t), t.Context()
	run(t, current, "migrate", "--postgres", c.Database)
	control := c.coordinator(t, current, "coordinator")
	c.applyQuotas(t, control)
	c.Env = append(c.Env, "WEIR_AUTH=required")
	old := c.node(t, released, "us-1", control)
	require.NoError(t, old.AwaitReady(ctx))
	require.Eventually(t, func() bool {
		status, _ := weirv1connect.NewStatusServiceClient(http.DefaultClient, control.URL, wire.WithToken(c.Token)).Status(ctx, &weirv1.StatusRequest{})
		return len(status.GetNodes()) == 1 && status.GetNodes()[0].GetAlive()
	}, time.Minute, 50*time.Millisecond)
	create := func() (string, error) {
		return harness.Output(exec.CommandContext(ctx, current, "token", "create", "shop", "--role", "manager", "--server", control.URL, "--token", c.Token))
	}
	_, err := create()
	require.ErrorContains(t, err, "node us/us-1")

	old.Stop()
	var token string
	require.Eventually(t, func() bool {
		token, err = create()
		return err == nil
	}, time.Minute, 100*time.Millisecond)

	control.Stop()
	control = c.coordinator(t, released, "coordinator")
	old = c.node(t, released, "us-1", control)
	for secret, want := range map[string]connect.Code{token: connect.CodePermissionDenied, c.Token: connect.CodeInvalidArgument} {
		require.Eventually(t, func() bool {
			_, err := weirv1connect.NewLimiterServiceClient(http.DefaultClient, old.URL, wire.WithToken(secret)).Check(ctx, &weirv1.CheckRequest{Cost: new(int64(-1))})
			return connect.CodeOf(err) == want
		}, time.Minute, 50*time.Millisecond, want)
	}
	manager, err := middleware.DialManager(middleware.DialConfig{URLs: []string{control.URL}, Token: token})
	require.NoError(t, err)
	_, err = manager.CreateCustomer(ctx, &weirv1.CreateCustomerRequest{Customer: &weirv1.CustomerEdit{Id: "acme"}})
	assert.Equal(t, connect.CodeUnimplemented, connect.CodeOf(err), err)
	_, err = manager.SetBlock(ctx, &weirv1.SetBlockRequest{Attribute: "customer", Value: "acme"})
	assert.Equal(t, connect.CodePermissionDenied, connect.CodeOf(err), err)
	assert.Regexp(t, `shop +manager`, c.admin(t, released, control, "token list"))
	c.admin(t, released, control, "token revoke shop")
}
