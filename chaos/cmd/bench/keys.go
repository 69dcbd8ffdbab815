package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc"
)

// line is one kind of customer under a policy of its own.
type line struct {
	name string
	chaos.Limit
	chaos.Customers
}

// load is how many checks a second the customers of a line send together. Two busy
// cores answer it within the deadlines.
const load = 400

var (
	one    = []int{0}
	thirds = []int{0, 1, 2}

	usual  = chaos.Limit{Capacity: 20, Refill: 10}
	minute = chaos.Limit{Capacity: 5, Refill: 5.0 / 60}
	login  = chaos.Limit{Capacity: 3, Window: 15 * time.Minute}
	hour   = chaos.Limit{Capacity: 1, Refill: 1.0 / 3600}
)

var lines = []line{
	{"2/s in one region", usual, steady(2, one)},
	{"5/s in one region", usual, steady(5, one)},
	{"8/s in one region", usual, steady(8, one)},
	{"9/s, split 90:5:5", usual, steady(9, mostly(18))},
	{"9/s in even thirds", usual, steady(9, thirds)},
	{"15 at once each 5 s", usual, bursts(15, 5*time.Second, one)},
	{"20 at once each 10 s", usual, bursts(20, 10*time.Second, one)},
	{"15 at once each 5 s, each time in another region", usual, bursts(15, 5*time.Second, thirds)},
	{"1,000 customers, 15 at once", usual, chaos.Customers{Count: 1000, Rounds: 1, Every: 30 * time.Second, Burst: 15, Regions: one}},
	{"5 a minute, at once", minute, chaos.Customers{Count: 2000, Rounds: 1, Every: 25 * time.Second, Burst: 5, Regions: one}},
	{"5 a minute, in random regions", minute, five(thirds)},
	{"3 in 15 minutes (log), 5 tried in one region", login, five(one)},
	{"3 in 15 minutes (log), 5 tried in random regions", login, five(thirds)},
	{"1 an hour, 5 tried in one region", hour, five(one)},
	{"1 an hour, 5 tried in random regions", hour, five(thirds)},
	{"30/s offered", usual, steady(30, one)},
	{"20 and 100 a minute, 100/s offered", chaos.Limit{Capacity: 20, Refill: 100.0 / 60}, steady(100, one)},
	{"no key, 30/s: 200/s in one region, 6/s in each other", chaos.Limit{Capacity: 30, Refill: 30},
		chaos.Customers{Count: 1, Rounds: 10000, Every: time.Second / 212, Burst: 1, Regions: mostly(33)}},
}

// mostly in the first region: so many requests for each one in the others.
func mostly(n int) []int { return append(slices.Repeat([]int{0}, n), 1, 2) }

// steady customers send so many requests a second for half a minute, at random instants.
func steady(rate int, regions []int) chaos.Customers {
	return chaos.Customers{Count: load / rate, Rounds: 30 * rate, Every: time.Second / time.Duration(rate), Burst: 1, Regions: regions}
}

// bursts come regularly, for half a minute.
func bursts(n int, every time.Duration, regions []int) chaos.Customers {
	return chaos.Customers{Count: load * int(every.Seconds()) / n, Rounds: int(30 * time.Second / every), Every: every, Burst: n, Regions: regions}
}

// five requests of each customer, one after the other.
func five(regions []int) chaos.Customers {
	return chaos.Customers{Count: 2000, Rounds: 5, Every: 5 * time.Second, Burst: 1, Regions: regions}
}

// policies prints the document that the lines need.
func policies(out io.Writer) {
	fmt.Fprintln(out, "policies:")
	for i, l := range lines {
		numbers := fmt.Sprintf("capacity: %g, refillPerSecond: %g", l.Capacity, l.Refill)
		if l.Window > 0 {
			numbers = fmt.Sprintf("algorithm: sliding-log, limit: %g, window: %s", l.Capacity, l.Window)
		}
		if l.Count > 1 {
			numbers += ", key: [customer]"
		}
		fmt.Fprintf(out, "  - {id: line-%d, match: {line: line-%[1]d}, onStoreFailure: local, %s}\n", i, numbers)
	}
}

// keys plays every line against the nodes, two of each region, and prints a table.
func keys(ctx context.Context, out io.Writer, coordinator string, nodes []string) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var between sea
	// Many calls may be under way at once.
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 5000}, Timeout: 5 * time.Second}
	regions := make([][]chaos.Node, len(nodes)/2)
	for i, node := range nodes {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node})
		proxy.Transport = &between
		// Other nodes reach this one at the same port, but beginning with 3.
		go func() { fail(serve(ctx, strings.Replace(node, ":2", ":3", 1), proxy)) }()
		regions[i/2] = append(regions[i/2], weirv1connect.NewLimiterServiceClient(client, "http://"+node))
	}
	status := weirv1connect.NewStatusServiceClient(http.DefaultClient, coordinator, rpc.WithToken(os.Getenv("WEIR_TOKEN")))
	fmt.Fprintln(out, "| one customer | checks | wrong | waits a round trip | calls between regions per check | admitted, one central bucket = 100 | more than promised | failure mode decided |")
	fmt.Fprintln(out, "|---|---|---|---|---|---|---|---|")
	for i, l := range lines {
		id := "line-" + strconv.Itoa(i)
		between.calls.Store(0)
		customers := l.Play(ctx, regions, map[string]string{"line": id})
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		s, err := status.Status(ctx, &weirv1.StatusRequest{})
		if err != nil {
			return err
		}
		var moves []time.Time
		for _, p := range s.GetPolicies() {
			if p.GetPolicy() == id && p.GetMoved() != nil {
				moves = append(moves, p.GetMoved().AsTime())
			}
		}
		for _, answers := range customers {
			chaos.Judge(l.Limit, answers, moves...)
		}
		v := chaos.Count(slices.Concat(customers...))
		if v.Err != nil {
			return fmt.Errorf("%s: %w", l.name, v.Err)
		}
		percent := func(n int) float64 { return 100 * float64(n) / float64(v.Checks) }
		fmt.Fprintf(out, "| %s | %d | %.2f %% | %.1f %% | %.2f | %.1f | %.1f | %.2f %% |\n", l.name, v.Checks, percent(v.Wrong), percent(v.Waited),
			float64(between.calls.Load())/float64(v.Checks), 100*float64(v.Allowed)/float64(v.Central), v.Excess, percent(v.FailureMode))
		if l.Count == 1 {
			others := slices.DeleteFunc(customers[0], func(a chaos.Answer) bool { return a.Region == 0 })
			v := chaos.Count(others)
			fmt.Fprintf(out, "\nOf the requests in the regions beside the flood, %.1f %% were admitted.\n", 100*float64(v.Allowed)/float64(v.Checks))
		}
	}
	return nil
}

// sea is what calls from region to region cross. Its zero value is ready.
type sea struct{ calls atomic.Int64 }

// transport has as long a breath as the longest of what is broken on purpose.
var transport = &http.Transport{DialContext: (&net.Dialer{Timeout: time.Minute}).DialContext, ResponseHeaderTimeout: time.Minute, MaxIdleConnsPerHost: 1000}

// RoundTrip takes chaos.OneWay longer each way.
func (s *sea) RoundTrip(r *http.Request) (*http.Response, error) {
	if slices.Contains([]string{"Lend", "Take", "Give"}, path.Base(r.URL.Path)) || path.Dir(r.URL.Path) == "/weir.v1.RegionService" {
		s.calls.Add(1)
		time.Sleep(chaos.OneWay)
		defer time.Sleep(chaos.OneWay)
	}
	// Who gives up waiting does not call a message back.
	return transport.RoundTrip(r.WithContext(context.WithoutCancel(r.Context())))
}

func serve(ctx context.Context, address string, proxy http.Handler) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return rpc.Serve(ctx, l, proxy)
}
