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
	services, err := os.ReadFile("../../../proto/README.md")
	require.NoError(t, err)

	for procedure, rule := range rules {
		public := strings.HasPrefix(procedure, "/weir.") && !rule.members
		if public && !strings.Contains(string(page)+string(services), "`"+path.Base(procedure)+"`") {
			t.Errorf("neither docs/api.md nor proto/README.md mentions %s", procedure)
		}
	}
}

// docs/api.md sends its readers to this list for the path of a method.
func TestTheListOfServicesGivesEachPackage(t *testing.T) {
	services, err := os.ReadFile("../../../proto/README.md")
	require.NoError(t, err)

	for procedure := range rules {
		service, inApp := strings.CutPrefix(path.Dir(procedure), "/weir.app.v1.")
		if inApp {
			require.Regexp(t, `\[`+service+`\]\S+, in .weir\.app\.v1.`, string(services))
		}
	}
}
