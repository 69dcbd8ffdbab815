package control_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/types/known/structpb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/control"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/memory"
)

func TestBoundsOfChanges(t *testing.T) {
	store := policystore.New(memory.New())
	_, err := control.Policies{Store: store}.Apply(t.Context(), &weirv1.ApplyRequest{Policies: make([]*structpb.Struct, 50_001)})
	assert.ErrorContains(t, err, "at most 50000")
	for _, entries := range []string{"[" + strings.Repeat("{},", 100) + "{}]", `[{"key":[` + strings.Repeat(`"",`, 10_000) + `""]}]`} {
		_, err = control.Access{Store: store}.RecordAudit(t.Context(), &weirv1.RecordAuditRequest{Entries: []byte(entries)})
		assert.ErrorContains(t, err, "at most 100 ")
	}
}
