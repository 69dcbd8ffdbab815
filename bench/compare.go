package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"time"

	entry "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/harness/wan"
)

const (
	// dayLimit of each customer. Nothing worth mentioning refills during a burst.
	dayLimit = 100
	// calm customers send one request each, within ten seconds.
	calm = 20_000
	// hasty customers come one after the other, and send each region twice their limit within a second.
	hasty = 12
	// hurried customers have Envoy's default deadline.
	hurried = 6
	// betweenBursts is the pause of a customer who has used half of the limit, and then sends such a burst.
	betweenBursts = 500 * time.Millisecond
)

// compare prints what one system does for its customers. It has a server in each of
// three regions, which speaks Envoy's protocol, or gubernator's with a behaviour (a number).
func compare(ctx context.Context, out io.Writer, name, protocol string, servers, pids []string) error {
	var nodes [][]chaos.Node
	for _, server := range servers {
		c, err := grpc.NewClient(server, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		node := envoy(c)
		if behaviour, err := strconv.ParseUint(protocol, 10, 8); err == nil {
			node = gubernator(c, behaviour)
		}
		nodes = append(nodes, []chaos.Node{node})
	}
	play := func(c chaos.Customers, customer string) []chaos.Answer {
		return slices.Concat(c.Play(ctx, nodes, map[string]string{"customer": customer})...)
	}
	c := chaos.Customers{Count: calm, Rounds: 1, Every: 10 * time.Second, Burst: 1, Regions: thirds}
	play(c, "first") // all open their connections
	before, err := cpu(pids...)
	if err != nil {
		return err
	}
	usual := chaos.Count(play(c, "calm"))
	after, err := cpu(pids...)
	if err != nil {
		return err
	}
	var inOne, inAll, later []chaos.Answer
	for i := range hasty {
		c = chaos.Customers{Count: 1, Rounds: 2 * dayLimit, Every: time.Second / 2 / dayLimit, Burst: 1, Regions: []int{i % 3}}
		inOne = append(inOne, play(c, fmt.Sprint("one", i))...)
		first := c
		first.Rounds = dayLimit / 2
		play(first, fmt.Sprint("again", i))
		time.Sleep(betweenBursts)
		later = append(later, play(c, fmt.Sprint("again", i))...)
		c.Rounds, c.Every, c.Regions = 3*c.Rounds, c.Every/3, thirds
		inAll = append(inAll, play(c, fmt.Sprint("all", i))...)
	}
	one, all, again := chaos.Count(inOne), chaos.Count(inAll), chaos.Count(later)
	fmt.Fprintf(out, "| %s | %.1f | %.1f | %.0f | %.0f | %.0f | %.0f | %.0f | %d | %s |\n", name, float64(one.Allowed)/hasty, float64(all.Allowed)/hasty,
		usual.Took(50), usual.Took(99), one.Took(50), one.Took(99), again.Took(99), (after-before).Microseconds()/calm, compareHurried(ctx, nodes))
	return cmp.Or(usual.Err, one.Err, all.Err, again.Err)
}

// compareHurried returns the cells for checks with a deadline.
func compareHurried(ctx context.Context, nodes [][]chaos.Node) string {
	play := func(c chaos.Customers, customer string) []chaos.Answer {
		time.Sleep(betweenBursts) // until the checks that timed out are done
		return c.Play(ctx, withDeadlines(nodes), map[string]string{"customer": customer})[0]
	}
	var atOnce, inAll []chaos.Answer
	for i := range hurried {
		c := chaos.Customers{Count: 1, Rounds: 1, Burst: dayLimit / 2, Regions: []int{i % 3}}
		atOnce = append(atOnce, play(c, fmt.Sprint("at once", i))...)
		c = chaos.Customers{Count: 1, Rounds: 6 * dayLimit, Every: time.Second / 6 / dayLimit, Burst: 1, Regions: thirds}
		inAll = append(inAll, play(c, fmt.Sprint("hurried", i))...)
	}
	once, all := chaos.Count(atOnce), chaos.Count(inAll)
	percent := func(n int) float64 { return 100 * float64(n) / float64(once.Checks) }
	return fmt.Sprintf("%.1f | %.1f | %.1f | %.1f", percent(once.Checks-once.Allowed-once.Failed), percent(once.Failed),
		float64(all.Allowed)/hurried, 100*float64(all.Failed)/float64(all.Checks))
}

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

// delay joins two addresses: what goes in on one side comes out on the other chaos.OneWay later.
func delay(ctx context.Context, near, far string) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", near)
	if err != nil {
		return err
	}
	return wan.Forward(ctx, l, far, chaos.OneWay)
}
