package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	entry "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
)

// ask sends one request of a customer, and says whether it passes.
type ask func(ctx context.Context, customer string) (bool, error)

// Check makes it a chaos.Node.
func (a ask) Check(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	ok, err := a(ctx, r.GetAttributes()["customer"])
	return &weirv1.CheckResponse{Allowed: &ok}, err
}

func envoy(c *grpc.ClientConn) ask {
	return func(ctx context.Context, customer string) (bool, error) {
		r, err := ratelimit.NewRateLimitServiceClient(c).ShouldRateLimit(ctx, &ratelimit.RateLimitRequest{
			Domain: "bench", Descriptors: []*entry.RateLimitDescriptor{{Entries: []*entry.RateLimitDescriptor_Entry{{Key: "customer", Value: customer}}}},
		})
		return r.GetOverallCode() == ratelimit.RateLimitResponse_OK, err
	}
}

// gubernator writes and reads its messages by hand: its module would bring a hundred others.
func gubernator(c *grpc.ClientConn, behaviour uint64) ask {
	return func(ctx context.Context, customer string) (bool, error) {
		limit := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), "bench")
		limit = protowire.AppendString(protowire.AppendTag(limit, 2, protowire.BytesType), customer)
		// hits, limit, duration in ms, algorithm (token bucket), behaviour
		for i, v := range []uint64{1, dayLimit, 86_400_000, 0, behaviour} {
			limit = protowire.AppendVarint(protowire.AppendTag(limit, protowire.Number(3+i), protowire.VarintType), v)
		}
		var request, reply emptypb.Empty // what they do not know, they carry along
		request.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), limit))
		if err := c.Invoke(ctx, "/pb.gubernator.V1/GetRateLimits", &request, &reply); err != nil {
			return false, err
		}
		answer, _ := protowire.ConsumeBytes(reply.ProtoReflect().GetUnknown()[1:])
		field, _, _ := protowire.ConsumeTag(answer)
		if field > 2 { // 1 is the status, if it is over the limit, and 2 the limit
			return false, errors.New(string(answer))
		}
		return field == 2, nil
	}
}

// grpcNode is called as Envoy calls it, over one connection.
// With a connection for each check in flight, a crowd would measure the caller's sockets.
type grpcNode struct{ *grpc.ClientConn }

func (n grpcNode) Check(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	var answer weirv1.CheckResponse
	if err := n.Invoke(ctx, weirv1connect.LimiterServiceCheckProcedure, r, &answer); err != nil {
		return nil, err // the answer can be filled in although the call has timed out
	}
	return &answer, nil
}

type deadlineAnnouncer struct{ client *http.Client }

func (a deadlineAnnouncer) Do(r *http.Request) (*http.Response, error) {
	r.Header.Set("Connect-Timeout-Ms", "20")
	return a.client.Do(r) //nolint:gosec // it calls the nodes that this program started
}

func withDeadlines(regions [][]chaos.Node) [][]chaos.Node {
	hurried := make([][]chaos.Node, len(regions))
	for i, nodes := range regions {
		for _, node := range nodes {
			hurried[i] = append(hurried[i], withDeadline{node})
		}
	}
	return hurried
}

type withDeadline struct{ chaos.Node }

func (n withDeadline) Check(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	return n.Node.Check(ctx, r)
}

// dial opens a gRPC connection until the trial ends.
func dial(t *lab.Trial, addr string, options ...grpc.DialOption) *grpc.ClientConn {
	c, err := grpc.NewClient(addr, append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	t.Must(err)
	context.AfterFunc(t.Ctx, func() { _ = c.Close() })
	return c
}

func dialGRPC(c *lab.Cluster) [][]chaos.Node {
	timeout := grpc.WithDefaultServiceConfig(`{"methodConfig": [{"name": [{}], "timeout": "5s"}]}`)
	return c.Dial(func(n lab.Node) chaos.Node { return grpcNode{dial(c.Trial, n.GRPC, timeout)} })
}

// announcingDeadlines returns clients that announce a deadline of 20 ms but wait for late answers, so that no admission goes unseen.
func announcingDeadlines(c *lab.Cluster) [][]chaos.Node {
	client := deadlineAnnouncer{lab.NewClient()}
	return c.Dial(func(n lab.Node) chaos.Node { return weirv1connect.NewLimiterServiceClient(client, n.URL) })
}

// fetch sends a request with one header, and returns the status and the body of the answer.
func fetch(client *http.Client, request *http.Request, header, value string) (status int, body []byte, err error) {
	request.Header.Set(header, value)
	res, err := client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	return res.StatusCode, body, err
}
