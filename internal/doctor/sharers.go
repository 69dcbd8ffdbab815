package doctor

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/quota"
)

// OtherClusters reports nodes with another cluster secret on the same Redis. If their database is a copy of
// this one, the installation's id cannot tell them apart. secrets has the primary one first.
func OtherClusters(clusters extra.Marks, secrets func() []string) Check {
	return func(ctx context.Context) (f Findings) {
		switch found, err := hasOthers(ctx, clusters, clusterMarks(secrets())); {
		case err != nil: // Redis and Scripts report why
		case found:
			f.fail("redis-clusters", "nodes with another cluster secret use this Redis, so their checks can count against these customers and be billed to them",
				"give each cluster its own Redis or database number with --redis, or correct --secret; on a copy of a database, such as staging, also run weir restore fork")
		default:
			f.pass("redis-clusters", "no other cluster uses this Redis")
		}
		return f
	}
}

// Source returns the marks of the nodes that have their policies from the same place as this one,
// its own first. It returns none before the node has policies.
type Source func() []string

// FromCoordinator is the Source of all nodes that follow a coordinator. Installation and OtherClusters tell those apart.
func FromCoordinator() []string { return []string{"coordinator"} }

// FromFiles is the Source of a node that runs from files, which has only its policies and its secret for an identity.
func FromFiles(index func() *quota.Index, secrets func() []string) Source {
	var digested *quota.Index
	var digest string
	return func() (marks []string) {
		current := index()
		if current == nil {
			return nil
		}
		if current != digested {
			digested = current
			digest = policiesMark(current.Set().Policies)
		}

		for _, cluster := range clusterMarks(secrets()) {
			marks = append(marks, cluster+" "+digest)
		}
		return marks
	}
}

// OtherSources warns of nodes on the same Redis whose policies come from elsewhere.
func OtherSources(sources extra.Marks, own Source) Check {
	return func(ctx context.Context) (f Findings) {
		switch found, err := hasOthers(ctx, sources, own()); {
		case err != nil: // Redis and Scripts report why
		case found:
			f.warn("redis-policies", "nodes with other policies or another secret use this Redis; policies with the same id share their counts, and the lower limit cuts the higher",
				"give each environment, such as staging, its own Redis or database number with --redis; within one, give all nodes the same --policies and --secret")
		default:
			f.pass("redis-policies", "no node with other policy files is known to use this Redis")
		}
		return f
	}
}

// hasOthers leaves the first of the accepted marks, and reports whether there is any besides them.
// A node that has no mark yet has nothing to compare.
func hasOthers(ctx context.Context, marks extra.Marks, accepted []string) (bool, error) {
	if len(accepted) == 0 {
		return false, nil
	}

	all, err := marks(ctx, accepted[0])
	return slices.ContainsFunc(all, func(mark string) bool { return !slices.Contains(accepted, mark) }), err
}

func clusterMarks(secrets []string) (marks []string) {
	if len(secrets) == 0 {
		secrets = []string{""}
	}
	for _, secret := range secrets {
		marks = append(marks, markOf("weir cluster mark "+secret))
	}
	return marks
}

func policiesMark(policies []quota.Policy) string {
	byID := slices.SortedFunc(slices.Values(policies), func(a, b quota.Policy) int { return strings.Compare(a.ID, b.ID) })
	text, _ := json.Marshal(byID) //nolint:errchkjson // valid policies always marshal
	return markOf(string(text))
}

// markOf tells texts apart. Its 24 bits are too few to single one out for a reader of Redis.
func markOf(text string) string { return keyhash.Of(text).Hex()[:6] }
