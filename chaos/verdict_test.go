package chaos_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withoutServers is a scenario whose driver prints $1 and exits with $2.
const withoutServers = `. chaos/scenario.sh
printed=$1 status=$2
heading() { title=$1; }
play() { cat >/dev/null; printf %s "$printed" >&2; exit "$status"; }
keep_logs() { echo /logs; }
at_exit 'echo cleanup'

begin "A fault"
phase 5 2 before
end
echo bills
exit $broken`

func TestAFailedScenarioEndsWithItsVerdict(t *testing.T) {
	dir := t.TempDir()
	for _, folder := range []string{"chaos", "scripts"} {
		require.NoError(t, os.CopyFS(filepath.Join(dir, folder), os.DirFS("../"+folder)))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "chaos/regions.sh"), []byte(". chaos/verdict.sh"), 0o600))

	const failed = "bills\ncleanup\n\nLogs: /logs\n\nVerdict: fault.sh failed.\n"
	for name, c := range map[string]struct{ printed, status, want string }{
		"passed": {"table\n", "0", "table\nbills\ncleanup\n"},
		"broken": {
			"answers\n- Broken: before: slow.\nlab: a bound was broken\n", "1",
			"answers\n- Broken: before: slow.\n" + failed + "- Broken: A fault: before: slow.\n",
		},
		"crashed": {
			"lab: error\n", "1",
			"lab: error\n- Broken: the traffic driver failed.\n" + failed + "- Broken: A fault: the traffic driver failed.\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "bash", "-c", withoutServers, "fault.sh", c.printed, c.status)
			cmd.Dir = dir
			cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "CHAOS_ON=processes"}
			out, err := cmd.CombinedOutput()

			assert.Equal(t, c.want, string(out))
			assert.Equal(t, c.status == "0", err == nil, "%v", err)
		})
	}
}
