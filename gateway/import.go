package gateway

import (
	"github.com/weirhq/weir/internal/model/envoyrules"
	"github.com/weirhq/weir/quota"
)

// Import is ImportFiles for one file.
func Import(data []byte) ([]quota.Policy, []string, error) {
	return ImportFiles([]quota.File{{Name: "configuration", Text: string(data)}})
}

// ImportFiles converts configurations of envoyproxy/ratelimit, plain or in ConfigMaps, to policies
// for EnvoyOptions.Register. It also returns notes on what behaves differently. Fixed windows become
// token buckets with the same numbers, which refill steadily instead of all at once.
// The command weir policy import-envoy instead makes quotas of windows of a day or longer.
func ImportFiles(files []quota.File) ([]quota.Policy, []string, error) {
	return envoyrules.Import(files, envoyrules.Buckets)
}
