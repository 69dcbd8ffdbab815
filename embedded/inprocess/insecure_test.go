package inprocess_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/embedded/inprocess"
	"github.com/weirhq/weir/quota"
)

func TestANodeThatJoinsBeyondLoopbackNeedsASecret(t *testing.T) {
	t.Parallel()
	lone := alone(t, onePolicy)
	lone.Cluster.Listen = ":0"
	start(t, lone)

	joining := alone(t, onePolicy)
	joining.Region = "eu"
	joining.Cluster.Listen = ":0"
	joining.Cluster.Join = []string{lone.Cluster.Gossip}
	_, err := inprocess.Start(t.Context(), joining)
	require.ErrorIs(t, err, quota.ErrInvalid)
	assert.Regexp(t, `Cluster.Listen: other hosts .*Cluster.SecretFile.*Cluster.Insecure`, err.Error())

	joining.Cluster.Insecure = true
	start(t, joining)
}
