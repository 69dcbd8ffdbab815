package naming

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// Nodes returns a source that asks all live nodes but the one of the given name. client sends the cluster secret.
func Nodes(nodeURLs func() map[string]string, client *http.Client, except string) Source {
	return func(ctx context.Context, identifiers []string) (Meanings, error) {
		urls := maps.Clone(nodeURLs())
		delete(urls, except)
		return question{identifiers: identifiers}.askAll(ctx, urls, client)
	}
}

// RecentChecks returns a source of the values that checks have lately carried to some nodes.
func RecentChecks(nodeURLs func() map[string]string, client *http.Client) Source {
	return func(ctx context.Context, identifiers []string) (Meanings, error) {
		return question{identifiers: identifiers, checked: true}.askAll(ctx, nodeURLs(), client)
	}
}

// question is what a RecallRequest asks.
type question struct {
	identifiers []string
	checked     bool
}

func (q question) askAll(ctx context.Context, urls map[string]string, client *http.Client) (Meanings, error) {
	ctx, cancel := context.WithTimeout(ctx, wire.NodeWait)
	defer cancel()

	nodes := slices.Sorted(maps.Keys(urls))
	answers := make([][]*weirv1.RecallResponse, len(nodes))
	errs := make([]error, len(nodes))
	background.Parallel(nodes, func(i int, node string) {
		var err error
		answers[i], err = q.ask(ctx, weirv1connect.NewNameServiceClient(client, urls[node]))
		if err != nil {
			errs[i] = fmt.Errorf("node %s does not answer", node)
		}
	})

	found := Meanings{}
	for _, ofNode := range answers {
		for i, answer := range ofNode {
			for _, m := range answer.GetMeanings() {
				found.Add(q.identifiers[i], m.GetAttributes())
			}
		}
	}
	return found, errors.Join(errs...)
}

// ask returns an answer for each identifier.
func (q question) ask(ctx context.Context, node weirv1connect.NameServiceClient) ([]*weirv1.RecallResponse, error) {
	identifiers := q.identifiers
	if len(identifiers) == 0 {
		return nil, nil
	}

	r, err := node.Recall(ctx, &weirv1.RecallRequest{Identifier: identifiers[0], Others: identifiers[1:], Checked: q.checked})
	if err != nil {
		return nil, err
	}
	if len(r.GetOthers()) != len(identifiers)-1 {
		return nil, errors.New("the answer is incomplete")
	}
	return append([]*weirv1.RecallResponse{r}, r.GetOthers()...), nil
}
