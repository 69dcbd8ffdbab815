package finish

import (
	"context"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/nodeapi"
)

// ownNodes are the packages of the nodes that run in their client's process. A client that imported them would link a whole node.
var ownNodes = []string{"github.com/weirhq/weir/embedded", "github.com/weirhq/weir/embedded/inprocess", "github.com/weirhq/weir/internal/app"}

// InProcess returns the Finish of one of Weir's own nodes inside a service, or nil.
// A program's wrapper may inherit the method, but its own Release, Settle and Refund must not be skipped.
func InProcess(node Node) func(context.Context, *weirv1.FinishRequest) (*weirv1.FinishResponse, error) {
	finisher, ok := node.(nodeapi.Finisher)
	if !ok || !slices.Contains(ownNodes, packageOf(reflect.TypeOf(node))) {
		return nil
	}

	return func(ctx context.Context, batch *weirv1.FinishRequest) (*weirv1.FinishResponse, error) {
		encoded, err := proto.Marshal(batch) // a client's batch holds its checks as bytes
		if err != nil {
			return nil, err
		}
		decoded := &weirv1.FinishRequest{}
		if err := proto.Unmarshal(encoded, decoded); err != nil {
			return nil, err
		}
		return finisher.Finish(ctx, decoded)
	}
}

func packageOf(t reflect.Type) string {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.PkgPath()
}
