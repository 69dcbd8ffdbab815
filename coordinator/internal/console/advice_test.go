package console

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each message is looked up in its source file, so that a new wording cannot silently lose its advice.
// TestAPreviewWarnsAndNamesTheConsolesOwnButtons has the messages that are put together from parts.
func TestAdviceReplacesTheCommandsOfMessages(t *testing.T) {
	for _, c := range []struct{ file, message, end, want string }{
		{"policies/reach.go", "by mistake, run:\n  weir policy rollback ", "7", "by mistake, roll back to revision 7 under History"},
		{"policies/resize.go", "waiting, run:\n  weir reset --policy ", "p NAME=VALUE", `waiting, use "Reset" on their page`},
		{"policies/fill.go", "; weir policy list shows the ids", "", "; Policies lists the ids"},
		{"policies/review.go", "; see weir customer list --no-limit", "", `; choose "Without a limit" under Customers`},
		{"../../policystore/stranded.go", "; see weir override list ", "p", "; the policy's page lists them"},

		{"regions/drain.go", "; run weir region drain, and stop them first", "", "; drain it under Regions, and stop them first"},
		{"regions/drain.go", "restore it, or run weir region remove ", "eu", "restore it, or remove it under Regions"},
		{"findings/topology.go", "retirement, run:\n  weir region remove ", "eu west", "retirement, remove it under Regions"},
		{"findings/stops.go", "on purpose, run:\n  weir region drain ", "eu", "on purpose, drain it under Regions"},
		{"../../member/doctor/marker.go", "Then run:\n  weir region remove WRONG_NAME", "", "Then remove the region with the wrong name under Regions"},

		{"blocklist/editor.go", "; use --shorten to replace it", "", "; to shorten it, unblock first"},
		{"blocklist/editor.go", "weir block list shows all blocks", "", "it may have ended"},
		{"blocklist/targets.go", "; weir customer list shows the ids", "", "; search under Customers"},
		{"customers/store.go", "; see weir customer list", "", "; search under Customers"},
		{"customers/review.go", "all, run:\n  weir customer list --no-limit", "", `all, choose "Without a limit" under Customers`},
		{"customers/review.go", "id with weir customer list, or add the customer with weir customer set", "", "id under Customers, or add the customer there"},
		{"customers/change.go", "; see weir customer show", "", "; the customer's page lists the keys"},
		{"customers/guessable.go", "each, run:\n  weir customer key remove ID --api-key HASH", "", `each, use "Revoke a key" on the customer's page`},
		{"../../internal/naming/naming.go", "real value (--api-key KEY behind a gateway), or try", "", "real value or the API key, or try"},
		{"../../internal/naming/resolve.go", "tenant=acme, or --api-key KEY", "", "tenant=acme, enter an API key in its own field, or search under Customers"},

		{"bill/reading.go", "include too much; see weir usage include --dry-run", "", "include too much; see the bills to review"},
		{"bill/advice.go", "includes too much; to invoice ", "5, run weir usage include calls, or add --keep", "includes too much; see the bills to review"},
		{"bill/advice.go", ", run:\n  ", "weir usage include calls --period month:2027-01 --amount 5", `, follow "Change" beside that period on the customer's page, and include 5.`},
		{"bill/advice.go", ", run:\n  ", "weir usage include calls --period month:2027-01", ", open Bills to review."},
		{"../../policystore/overrides.go", "instead, use weir grant", "", `instead, use "Top up"`},
		{"policies/bills.go", "; see weir usage show", "", "; the customers' pages have the usage"},
	} {
		source, err := os.ReadFile("../" + c.file)
		require.NoError(t, err)

		literal := strings.Trim(strconv.Quote(c.message), `"`)
		assert.Positive(t, strings.Count(string(source), literal), "%s no longer says %q", c.file, c.message)
		assert.Equal(t, c.want, advice(c.message+c.end))
	}
}
