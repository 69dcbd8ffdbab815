package gateway

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/quota"
)

// RegisterEnvoy serves Envoy's rate limit service.
//
// Each descriptor is one check. Its attributes are the entries, the domain, and
// descriptor: the names of the entries with commas between, so that a policy can
// ask for exactly these. Hits of 0 ask whether anything is left.
//
// Unlike the reference service, a request that is denied costs nothing but entries in
// sliding logs, all policies that match apply instead of the closest rule, and a limit
// inside the request is ignored. What is known only after the response
// (apply_on_stream_done) is charged in full, into debt if need be, when an entry says
// settle; that entry itself does not count as one.
func RegisterEnvoy(s grpc.ServiceRegistrar, l Limiter) {
	rlsv3.RegisterRateLimitServiceServer(s, envoy{l})
}

type envoy struct{ limiter Limiter }

// ShouldRateLimit answers Envoy.
func (e envoy) ShouldRateLimit(ctx context.Context, req *rlsv3.RateLimitRequest) (*rlsv3.RateLimitResponse, error) {
	if req.GetDomain() == "" || len(req.GetDescriptors()) == 0 {
		return nil, fmt.Errorf("%w: the request needs a domain and at least one descriptor", quota.ErrInvalid)
	}
	answers := make([]answer, len(req.GetDescriptors()))
	var all sync.WaitGroup
	for i, d := range req.GetDescriptors() {
		all.Go(func() { answers[i] = e.ask(ctx, req, d) })
	}
	all.Wait()

	res := &rlsv3.RateLimitResponse{OverallCode: rlsv3.RateLimitResponse_OK}
	tightest := &answers[0]
	for i := range answers {
		a := &answers[i]
		if a.err != nil {
			return nil, a.err
		}
		s := a.status()
		res.Statuses = append(res.Statuses, s)
		if s.GetCode() == rlsv3.RateLimitResponse_OVER_LIMIT {
			res.OverallCode = s.GetCode()
		}
		if a.tighter(tightest) {
			tightest = a
		}
	}
	for _, h := range tightest.res.GetHeaders() {
		res.ResponseHeadersToAdd = append(res.ResponseHeadersToAdd, &corev3.HeaderValue{Key: h.GetName(), Value: h.GetValue()})
	}
	if res.GetOverallCode() == rlsv3.RateLimitResponse_OVER_LIMIT {
		res.RawBody = headers.Limited(tightest.res).JSON()
		res.ResponseHeadersToAdd = append(res.ResponseHeadersToAdd, &corev3.HeaderValue{Key: "Content-Type", Value: "application/problem+json"})
		e.giveBack(ctx, answers)
	}
	return res, nil
}

// answer to one descriptor.
type answer struct {
	attributes map[string]string
	// charged tokens.
	charged int64
	res     *weirv1.CheckResponse
	err     error
}

func (e envoy) ask(ctx context.Context, req *rlsv3.RateLimitRequest, d *commonv3.RateLimitDescriptor) (a answer) {
	cost := int64(max(req.GetHitsAddend(), 1))
	if d.GetHitsAddend() != nil {
		cost = int64(d.GetHitsAddend().GetValue())
	}
	var settle bool
	a.attributes, settle = describe(req.GetDomain(), d.GetEntries())
	if d.GetIsNegativeHits() || settle {
		s := &weirv1.SettleRequest{Attributes: a.attributes, Cost: cost}
		if d.GetIsNegativeHits() {
			s.Estimate, s.Cost = cost, 0
		}
		_, a.err = e.limiter.Settle(ctx, s)
		return a
	}
	check := &weirv1.CheckRequest{Attributes: a.attributes, Cost: &cost}
	if cost == 0 {
		check.Look, check.Cost = true, nil
	}
	a.res, a.err = e.limiter.Check(ctx, check)
	if a.res.GetAllowed() {
		a.charged = cost
	}
	return a
}

func describe(domain string, entries []*commonv3.RateLimitDescriptor_Entry) (attributes map[string]string, settle bool) {
	var keys, values []string
	for _, e := range entries {
		if e.GetKey() == "settle" {
			settle = true
			continue
		}
		keys, values = append(keys, e.GetKey()), append(values, e.GetValue())
	}
	names := attributeNames(keys)
	attributes = map[string]string{}
	for i, name := range names {
		attributes[name] = values[i]
	}
	attributes["domain"], attributes["descriptor"] = domain, descriptorName(keys)
	headers.Fit(attributes)
	return attributes, settle
}

// descriptorName returns the descriptor attribute: the entry keys, separated by commas.
func descriptorName(keys []string) string { return strings.Join(numbered(keys), ",") }

// attributeNames returns the attribute that holds each entry. An entry named domain or
// descriptor becomes domain2 or descriptor2, since those attributes are taken.
func attributeNames(keys []string) []string { return numbered(keys, "domain", "descriptor") }

// numbered tells equal keys apart: generic_key, generic_key2.
func numbered(keys []string, taken ...string) []string {
	names := slices.Clone(keys)
	for i, key := range keys {
		for n := 2; slices.Contains(names[:i], names[i]) || slices.Contains(taken, names[i]); n++ {
			names[i] = key + strconv.Itoa(n)
		}
	}
	return names
}

// giveBack what the admitted descriptors of a denied request took.
func (e envoy) giveBack(ctx context.Context, answers []answer) {
	for i := range answers {
		if a := &answers[i]; a.charged > 0 {
			// If this fails, the customer waits a little longer than he should.
			_, _ = e.limiter.Settle(ctx, &weirv1.SettleRequest{Attributes: a.attributes, Estimate: a.charged})
		}
	}
}

// first is what the tightest policy that counts says, or nil.
func (a *answer) first() *weirv1.Decision {
	for _, d := range a.res.GetDecisions() {
		if !d.GetShadow() {
			return d
		}
	}
	return nil
}

// tighter says whether this answer's headers tell the client more.
func (a *answer) tighter(b *answer) bool {
	x, y := a.first(), b.first()
	return x != nil && (y == nil || headers.Compare(x, y) < 0)
}

func (a *answer) status() *rlsv3.RateLimitResponse_DescriptorStatus {
	s := &rlsv3.RateLimitResponse_DescriptorStatus{Code: rlsv3.RateLimitResponse_OK}
	if a.res != nil && !a.res.GetAllowed() {
		s.Code = rlsv3.RateLimitResponse_OVER_LIMIT
	}
	if d := a.first(); d != nil {
		s.CurrentLimit = &rlsv3.RateLimitResponse_RateLimit{Name: d.GetPolicy(), RequestsPerUnit: clamp(d.GetLimit())}
		s.LimitRemaining = clamp(d.GetRemaining())
		if ms := d.GetRetryAfterMs(); ms > 0 {
			s.DurationUntilReset = durationpb.New(time.Duration(ms) * time.Millisecond)
		}
	}
	return s
}

func clamp(n int64) uint32 { return uint32(min(max(n, 0), math.MaxUint32)) }
