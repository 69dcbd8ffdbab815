package app

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheURLSizesThePool(t *testing.T) {
	const url = "postgres://127.0.0.1/weir?pool_max_conns=" // a pool connects only when it is used
	p, err := (&Database{url: url + "16"}).openPools(t.Context())
	require.NoError(t, err)
	defer p.close()
	require.EqualValues(t, 16, p.work.Stat().MaxConns())

	_, err = (&Database{url: url + "1"}).openPools(t.Context())
	require.ErrorContains(t, err, "pool_max_conns: must be at least 2")
}
