package app

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheURLSizesThePool(t *testing.T) {
	const url = "postgres://127.0.0.1/weir?pool_max_conns=" // a pool connects only when it is used
	for asked, size := range map[string]int32{"16": 16, "1": 2} {
		p, err := (&Database{url: url + asked}).openPools(t.Context())
		require.NoError(t, err)
		require.Equal(t, size, p.work.Stat().MaxConns())
		p.close()
	}
}
