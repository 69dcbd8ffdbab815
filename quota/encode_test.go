package quota

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestACoordinatorReadsEncodedFilesAsParseDoes(t *testing.T) {
	accepted := 0
	for _, limit := range []string{"limit: 5/s", "limit: 5/s, algorithm: sliding-log", "limit: 5, algorithm: concurrency", "limit: 5/month, algorithm: quota", "unlimited: true"} {
		for _, field := range policyFieldList {
			for _, empty := range []string{"false", "0", "0s", `""`, "[]", "{}", "null"} {
				text := "- { id: p, onStoreFailure: open, " + limit + ", " + field.Name + ": " + empty + " }"
				want, err := Parse([]byte(text))
				if err != nil {
					continue
				}
				accepted++

				objects, err := EncodeFiles([]File{{Text: text}})
				require.NoError(t, err, text)
				sent, err := json.Marshal(objects)
				require.NoError(t, err, text)
				var received []map[string]any
				require.NoError(t, json.Unmarshal(sent, &received))
				assert.Contains(t, received[0], field.Name, text)

				got, err := Decode(received)
				require.NoError(t, err, text)
				assert.Equal(t, want, got, text)
			}
		}
	}
	assert.Greater(t, accepted, 100)
}
