package wire

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// Quoting keeps valid JSON valid, and leaves nothing more to quote.
func FuzzQuoteAttributes(f *testing.F) {
	f.Add([]byte(`{"checks":[{"attributes":{"a": -1.50e3 ,"b":false,"c":"x"},"cost":2}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		quoted, _ := quoteAttributes(text)
		if json.Valid(text) {
			require.True(t, json.Valid(quoted), "%s", quoted)
			_, changed := quoteAttributes(quoted)
			require.False(t, changed)
		}
	})
}
