package allowance

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestACostFitsIfEveryRegionCouldSpendAsMuch(t *testing.T) {
	for regions := 1; regions <= 4; regions++ {
		for left := int64(-10); left <= 30; left++ {
			for cost := range int64(10) {
				require.Equal(t, left >= LeftNeeded(cost, regions), cost <= Of(left, 0, regions))

				for unagreed := range int64(10) {
					fits := (unagreed+cost)*int64(regions) <= left+unagreed
					require.Equal(t, fits, cost <= Of(left, unagreed, regions),
						"cost %d, left %d, unagreed %d, regions %d", cost, left, unagreed, regions)
				}
			}
		}
	}
}

func TestTheScriptsHaveTheSameThresholds(t *testing.T) {
	script, err := os.ReadFile("../../../lua/routine.lua")
	require.NoError(t, err)

	require.Contains(t, string(script), fmt.Sprintf("local SYNC_DIVISOR = %d\n", SyncDivisor))
	require.Contains(t, string(script), fmt.Sprintf("local UNCOMPARED_DIVISOR = %d\n", UncomparedDivisor))
}
