package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/directory"
)

func TestEachCustomerFieldReachesEveryPlace(t *testing.T) {
	t.Parallel()
	term := startTerminal(t)
	for _, f := range directory.Fields {
		id, value, unset := "with-"+f.Flag(), "Europe/Oslo", "" // which suits the strictest text, too
		if f.IsNumber {
			value, unset = strconv.Itoa(f.Max), "0"
		} else if f.Name == directory.FieldBillingYearStart {
			value = "03-15"
		}
		shown := fmt.Sprintf(`(?m)^%s +%s$`, strings.ReplaceAll(f.Flag(), "-", " "), value)
		term.ok(0, "customer set "+id)
		term.ok(0, fmt.Sprintf("customer set %s --%s=%s", id, f.Flag(), value))
		term.ok(0, "customer set "+id+" tier=1")
		assert.Regexp(t, shown, term.ok(0, "customer show "+id), "set or show drops %s", f.Name)
		assert.Contains(t, term.ok(0, "audit "+id), f.Name+" none -> "+value, "the audit log drops %s", f.Name)
		assert.Contains(t, term.lookUp("customer="+id), "<bdi>"+value+"</bdi>", "the console drops %s", f.Name)
		_, refusal := term.run(0, fmt.Sprintf("customer set %s %s=%s", id, f.Name, value))
		assert.Contains(t, refusal, "use --"+f.Flag())

		file := term.file(term.ok(0, "customer export "+id))
		term.ok(0, fmt.Sprintf("customer set %s --%s=%s", id, f.Flag(), unset))
		assert.NotRegexp(t, shown, term.ok(0, "customer show "+id), "set does not clear %s", f.Name)
		term.ok(0, "customer import "+file)
		assert.Regexp(t, shown, term.ok(0, "customer show "+id), "export or import drops %s", f.Name)
		term.ok(0, "customer import "+term.file(fmt.Sprintf("id,%s\n%s,", f.Name, id)))
		assert.NotRegexp(t, shown, term.ok(0, "customer show "+id), "an empty cell does not clear %s", f.Name)
	}
}

// file returns the path of a new file.
func (t terminal) file(content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
