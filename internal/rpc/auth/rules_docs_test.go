package auth

import (
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPIReferenceNamesEveryPublicMethod(t *testing.T) {
	page, err := os.ReadFile("../../../docs/api.md")
	require.NoError(t, err)
	for procedure, rule := range rules {
		public := strings.HasPrefix(procedure, "/weir.") && !rule.members
		if public && !strings.Contains(string(page), "`"+path.Base(procedure)+"`") {
			t.Errorf("docs/api.md does not mention %s", procedure)
		}
	}
}
