package rpc

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/trace"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// Peer is PeerService: what neighbours and other regions ask of this node.
type Peer struct{ Limiter *regional.Limiter }

// Borrow answers a neighbour's short check.
func (p Peer) Borrow(ctx context.Context, m *weirv1.Loan) (*weirv1.BorrowResponse, error) {
	b := p.Limiter.Borrow(ctx, fromLoan(m))
	return &weirv1.BorrowResponse{Granted: b.Granted, Others: b.Others, WaitMs: b.Wait.Milliseconds()}, nil
}

// Lend moves tokens between this region's part and another region.
func (p Peer) Lend(ctx context.Context, m *weirv1.Loan) (*weirv1.LendResponse, error) {
	moved, left, err := p.Limiter.Lend(ctx, fromLoan(m))
	return &weirv1.LendResponse{Moved: moved, Left: left}, err
}

// Take decides limits whose home is this region.
func (p Peer) Take(ctx context.Context, m *weirv1.TakeRequest) (*weirv1.TakeResponse, error) {
	results, err := p.Limiter.Take(ctx, fromEntries(m.GetEntries()))
	out := &weirv1.TakeResponse{}
	for _, r := range results {
		out.Results = append(out.Results, &weirv1.TakeResult{Ok: r.OK, Left: r.Left, WaitMs: ceilMillis(r.Wait)})
	}
	return out, err
}

// Give gives back what Take took, or resets.
func (p Peer) Give(ctx context.Context, m *weirv1.GiveRequest) (*weirv1.GiveResponse, error) {
	return &weirv1.GiveResponse{}, p.Limiter.Give(ctx, fromEntries(m.GetEntries()))
}

// Peers asks other nodes. It implements regional.Peers.
type Peers struct {
	region  string
	view    func() *regional.View
	client  *http.Client
	options []connect.ClientOption

	mu      sync.Mutex
	clients map[string]weirv1connect.PeerServiceClient // by URL
}

// NewPeers returns what the nodes of a region ask others with. View says who lives where.
func NewPeers(region string, view func() *regional.View, secret string) *Peers {
	transport := &http.Transport{MaxIdleConnsPerHost: 256, IdleConnTimeout: time.Minute, Proxy: http.ProxyFromEnvironment}
	p := NewPeersOver(region, view, transport)
	p.options = []connect.ClientOption{WithToken(secret)}
	return p
}

// NewPeersOver is NewPeers with a transport that supplies TLS and the cluster secret.
func NewPeersOver(region string, view func() *regional.View, transport http.RoundTripper) *Peers {
	return &Peers{
		region: region, view: view, client: &http.Client{Transport: trace.Transport(transport)},
		clients: map[string]weirv1connect.PeerServiceClient{},
	}
}

// Regions with living nodes.
func (p *Peers) Regions() []string { return p.view().Regions }

// Nodes of the own region.
func (p *Peers) Nodes() []string { return p.view().Nodes[p.region] }

// Borrow hands a short check to a neighbour.
func (p *Peers) Borrow(ctx context.Context, node string, l quota.Loan) (regional.Borrowed, error) {
	m, err := p.to(node).Borrow(ctx, toLoan(l))
	return regional.Borrowed{Granted: m.GetGranted(), Others: m.GetOthers(), Wait: millis(m.GetWaitMs())}, err
}

// Lend asks another region for tokens, or gives some back.
func (p *Peers) Lend(ctx context.Context, region string, l quota.Loan) (moved, left float64, err error) {
	m, err := ask(p, region, func(c weirv1connect.PeerServiceClient) (*weirv1.LendResponse, error) { return c.Lend(ctx, toLoan(l)) })
	return m.GetMoved(), m.GetLeft(), err
}

// Take has a key's home region decide.
func (p *Peers) Take(ctx context.Context, region string, entries []quota.Entry) ([]quota.Result, error) {
	m, err := ask(p, region, func(c weirv1connect.PeerServiceClient) (*weirv1.TakeResponse, error) {
		return c.Take(ctx, &weirv1.TakeRequest{Entries: toEntries(entries)})
	})
	if err != nil {
		return nil, err
	}
	results := make([]quota.Result, len(entries))
	for i, r := range m.GetResults() {
		results[i] = quota.Result{OK: r.GetOk(), Left: r.GetLeft(), Wait: millis(r.GetWaitMs())}
	}
	return results, nil
}

// Give gives back what Take took, or resets.
func (p *Peers) Give(ctx context.Context, region string, entries []quota.Entry) error {
	_, err := ask(p, region, func(c weirv1connect.PeerServiceClient) (*weirv1.GiveResponse, error) {
		return c.Give(ctx, &weirv1.GiveRequest{Entries: toEntries(entries)})
	})
	return err
}

// ask calls a node of a region, and the next one if the first does not take the
// call: then nothing was done yet.
func ask[T any](p *Peers, region string, call func(weirv1connect.PeerServiceClient) (T, error)) (answer T, err error) {
	nodes := p.view().Nodes[region]
	if len(nodes) == 0 {
		return answer, errors.New("no living node in region " + region)
	}
	first := rand.IntN(len(nodes))
	for i := range min(2, len(nodes)) {
		answer, err = call(p.to(nodes[(first+i)%len(nodes)]))
		var network *net.OpError
		if !errors.As(err, &network) || network.Op != "dial" && network.Op != "proxyconnect" {
			break
		}
	}
	return answer, err
}

func (p *Peers) to(node string) weirv1connect.PeerServiceClient {
	url := p.view().URLs[node]
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.clients[url]
	if c == nil {
		c = weirv1connect.NewPeerServiceClient(p.client, url, p.options...)
		p.clients[url] = c
	}
	return c
}

func toLoan(l quota.Loan) *weirv1.Loan {
	return &weirv1.Loan{Policy: l.Policy, Key: l.Key, Capacity: l.Capacity, Refill: l.Refill, Want: l.Want, Part: l.Part, Keep: l.Keep}
}

func fromLoan(m *weirv1.Loan) quota.Loan {
	return quota.Loan{
		Policy: m.GetPolicy(), Key: m.GetKey(), Capacity: m.GetCapacity(), Refill: m.GetRefill(),
		Want: m.GetWant(), Part: m.GetPart(), Keep: m.GetKeep(),
	}
}

func toEntries(entries []quota.Entry) []*weirv1.Entry {
	out := make([]*weirv1.Entry, len(entries))
	for i, e := range entries {
		out[i] = &weirv1.Entry{Key: e.Key, Capacity: e.Capacity, Refill: e.Refill, WindowMs: e.Window.Milliseconds(), Cost: e.Cost, Member: e.Member}
	}
	return out
}

func fromEntries(entries []*weirv1.Entry) []quota.Entry {
	out := make([]quota.Entry, len(entries))
	for i, m := range entries {
		out[i] = quota.Entry{Key: m.GetKey(), Capacity: m.GetCapacity(), Refill: m.GetRefill(), Window: millis(m.GetWindowMs()), Cost: m.GetCost(), Member: m.GetMember()}
	}
	return out
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// ceilMillis rounds up: who waits so long is not early.
func ceilMillis(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }
