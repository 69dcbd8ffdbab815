package wire_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/wire"
)

func TestTheNodesCountsBecomeOneRowPerSubject(t *testing.T) {
	node := func(denied int64) []*weirv1.HotSubject {
		return []*weirv1.HotSubject{
			{Subject: []string{"acme"}, Checks: 10, Denied: denied, Policies: []*weirv1.HotPolicy{{Id: "burst"}, {Id: "monthly", Denied: denied > 0}}},
			{Subject: []string{"globex"}, Checks: 3, ShadowDenied: 2, Policies: []*weirv1.HotPolicy{{Id: "trial", Shadow: true, Denied: true}}},
		}
	}
	var rows []string
	for _, s := range wire.SumSubjects(append(node(0), node(4)...)) {
		rows = append(rows, fmt.Sprint(s.GetSubject(), " ", wire.DescribePolicies(s), " ", s.GetChecks(), s.GetDenied(), s.GetShadowDenied()))
	}
	assert.Equal(t, []string{"[acme] monthly, burst 20 4 0", "[globex] trial (shadow) 6 0 4"}, rows)
}
