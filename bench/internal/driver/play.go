// Package driver plays and judges the customers of the scenarios in chaos/.
package driver

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/credentials"
)

const (
	// patience is how long customers wait for an answer, and nodePatience how long for one node.
	patience     = time.Second
	nodePatience = 400 * time.Millisecond
	// shortPatience is Envoy's default deadline.
	shortPatience = 20 * time.Millisecond
	// wave is how often new customers come. They stay for two.
	wave = 5 * time.Second
)

// node that a customer tries last for a while after it failed.
type node struct {
	chaos.Node
	failed atomic.Int64
}

// host is one node under each of its schemes. They share one timeout, so that a host that is down costs it once.
type host struct {
	schemes []chaos.Node
	working atomic.Int64 // index of the scheme that answered last
}

func (h *host) Check(ctx context.Context, r *weirv1.CheckRequest) (a *weirv1.CheckResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodePatience)
	defer cancel()
	first := int(h.working.Load())
	for n := range h.schemes {
		i := (first + n) % len(h.schemes)
		a, err = h.schemes[i].Check(ctx, r)
		if err == nil {
			h.working.Store(int64(i))
			break
		}
	}
	return a, err
}

// nodes are tried one after the other: those of the own region in any order, then others.
type nodes struct {
	near, far []*node
	hurried   bool
	// failedOver has the keys of the customers who tried a far node.
	failedOver *sync.Map
}

// Check sends a request id, so that a check that got through costs nothing at the next node.
func (n nodes) Check(ctx context.Context, r *weirv1.CheckRequest) (a *weirv1.CheckResponse, err error) {
	sent, timeout := time.Now(), patience
	if n.hurried {
		timeout = shortPatience
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r.RequestId = strconv.FormatUint(rand.Uint64(), 36)
	first := rand.IntN(len(n.near))
	order := slices.Concat(n.near[first:], n.near[:first], n.far)
	now := time.Now().Unix()
	slices.SortStableFunc(order, func(a, b *node) int {
		return cmp.Compare(a.failed.Load()/now, b.failed.Load()/now)
	})
	for _, node := range order {
		if slices.Contains(n.far, node) {
			n.failedOver.Store(r.GetAttributes()["customer"], true)
		}
		a, err = node.Check(ctx, r)
		outOfTime := ctx.Err() != nil || (n.hurried && ranOut(time.Since(sent)))
		if err == nil || outOfTime {
			break
		}
		node.failed.Store(now + 2)
	}
	return a, err
}

// ranOut reports whether a hurried check that failed after this time met its deadline. A node is told that in whole milliseconds.
func ranOut(took time.Duration) bool { return took >= shortPatience-time.Millisecond }

// phase of a scenario begins when the script says so, in a line: the seconds until
// all has to be calm again (0: no promise), what a customer may get beyond the limit, the
// percentage of checks that may be denied wrongly, whether a Redis is out of reach, and a name.
type phase struct {
	steady  int
	excess  float64
	wrong   float64
	noRedis bool
	name    string
	began   int
}

// lacksRedis reports whether a second of the scenario is in a phase without Redis.
// A second that two phases share belongs to the later one.
func lacksRedis(phases []phase, second int) bool {
	for _, p := range slices.Backward(phases) {
		if p.began <= second {
			return p.noRedis
		}
	}
	return false
}

// newClient returns a client that sends WEIR_TOKEN, and follows changes of WEIR_TLS_CA.
func newClient(t *lab.Trial) *http.Client {
	tls, err := credentials.LoadTLS(credentials.TLSFiles{CA: os.Getenv("WEIR_TLS_CA"), ServerName: os.Getenv("WEIR_TLS_SERVER_NAME")})
	t.Must(err)
	go func() {
		for range time.Tick(time.Second) { // until the program ends
			_ = tls.Reload() // a failure shows as failed checks
		}
	}()
	return &http.Client{Transport: credentials.NewTransport(tls, func() string { return os.Getenv("WEIR_TOKEN") })}
}

// dialRegions returns a client for each region. It tries each address with each scheme.
func dialRegions(client *http.Client, regions []*[]string, schemes string, failedOver *sync.Map) []nodes {
	all := make([][]*node, len(regions))
	for i, names := range regions {
		for _, name := range *names {
			h := &host{}
			for scheme := range strings.FieldsSeq(schemes) {
				h.schemes = append(h.schemes, weirv1connect.NewLimiterServiceClient(client, scheme+"://"+name))
			}
			all[i] = append(all[i], &node{Node: h})
		}
	}
	world := make([]nodes, len(regions))
	for i, near := range all {
		far := slices.Concat(slices.Delete(slices.Clone(all), i, i+1)...)
		world[i] = nodes{near: near, far: far, failedOver: failedOver}
	}
	return world
}

type customer struct {
	line int
	key  string
}

// Play sends load until the phases on its input end. It prints what the customers saw on stderr, and results for Summary on stdout.
func Play(t *lab.Trial, f *lab.Flags) {
	r := reporter{Trial: t}
	regions := []*[]string{f.Strings("us-east", "addresses of nodes"), f.Strings("eu-west", "addresses of nodes"), f.Strings("ap-south", "addresses of nodes")}
	schemes := f.String("schemes", "https", "URL schemes to try, separated by spaces")
	busy := f.Bool("busy-buckets", false, "add a keyless and a leased bucket")
	f.StringVar(&r.title, "title", "", "name of the scenario")
	f.BoolVar(&r.answerAll, "answer-all", false, "fail if any check fails")
	f.Float64Var(&r.worstBound, "worst", math.Inf(1), "bound on the wrong denials of local buckets in any 10 s, in percent")
	f.Parse("title", "us-east", "eu-west", "ap-south")
	t.Out = os.Stderr
	var failedOver sync.Map
	world := dialRegions(newClient(t), regions, *schemes, &failedOver)
	lines := crowd
	if *busy {
		lines = slices.Concat(crowd, busyBuckets)
	}

	var mu sync.Mutex
	var work sync.WaitGroup
	played, began := map[customer][]chaos.Answer{}, time.Now()
	come := func(n int) {
		for i, l := range lines {
			work.Go(func() {
				prefix := fmt.Sprintf("%d-%d-", began.Unix(), i)
				if !l.lasting {
					prefix += fmt.Sprint(n, "-")
				}
				customers := l.play(t.Ctx, world, prefix)
				mu.Lock()
				defer mu.Unlock()
				for number, answers := range customers {
					c := customer{line: i, key: prefix + strconv.Itoa(number)}
					played[c] = append(played[c], answers...)
				}
			})
		}
	}
	coming, stop := context.WithCancel(t.Ctx)
	defer stop()
	work.Go(func() {
		for n := 0; coming.Err() == nil; n++ {
			come(n)
			select {
			case <-coming.Done():
			case <-time.After(wave):
			}
		}
	})
	phases := readPhases(t, began)
	stop()
	work.Wait()

	var bounded timeline
	byLine := make([]timeline, len(lines))
	for c, answers := range played {
		_, moved := failedOver.Load(c.key)
		outcomes := lines[c.line].judge(c.key, answers, moved)
		lines[c.line].allowOutage(outcomes, func(at time.Time) bool { return lacksRedis(phases, int(at.Sub(began).Seconds())) })
		byLine[c.line] = byLine[c.line].with(began, outcomes)
		if !lines[c.line].lasting {
			bounded = bounded.with(began, outcomes)
		}
	}
	r.report(phases, bounded, lines, byLine)
}

// readPhases notes when each line of the script arrives.
func readPhases(t *lab.Trial, began time.Time) (phases []phase) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		p := phase{began: int(time.Since(began).Seconds())}
		_, err := fmt.Sscan(lines.Text(), &p.steady, &p.excess, &p.wrong, &p.noRedis, &p.name)
		t.Expect(err == nil, "phase %q: %w; write phase CALM BEYOND TEXT", lines.Text(), err)
		p.name = strings.SplitN(lines.Text(), " ", 5)[4]
		phases = append(phases, p)
	}
	return phases
}

// Charge sends a check of the policy "billed" for each input line, ADDRESS CUSTOMER COST, and fails unless all are admitted.
// It prints the answers.
func Charge(t *lab.Trial, f *lab.Flags) {
	f.Parse()
	client := newClient(t)
	client.Timeout = 10 * time.Second
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var address, customer string
		var cost int64
		_, err := fmt.Sscan(lines.Text(), &address, &customer, &cost)
		t.Must(err)
		request := &weirv1.CheckRequest{Attributes: map[string]string{"play": "billed", "customer": customer}, Cost: &cost}
		sent := time.Now()
		answer, err := weirv1connect.NewLimiterServiceClient(client, "https://"+address).Check(t.Ctx, request)
		t.Expect(answer.GetAllowed(), "check %q was not admitted; answer: %v; error: %v", lines.Text(), answer, err)

		for _, d := range answer.GetDecisions() {
			t.Printf("%s %s was admitted %d units by %s, source %s\n", sent.Format("15:04:05.000"), customer, cost, address, d.GetSource())
		}
	}
}
