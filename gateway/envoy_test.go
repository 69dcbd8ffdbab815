package gateway_test

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"testing"

	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3" // types in envoy.yaml
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/weirhq/weir/gateway"
)

const web = `
policies:
  - { id: api, match: { domain: web, descriptor: api_key }, key: [api_key], capacity: 5, refillPerMinute: 5, onStoreFailure: local }
  - { id: path, match: { domain: web, path: /slow }, capacity: 1, refillPerMinute: 1, onStoreFailure: local }
  - { id: trial, match: { domain: web, path: /trial }, capacity: 0, shadow: true, onStoreFailure: local }
`

// envoy speaks the published messages over grpc-go, as Envoy does.
func envoy(t *testing.T, document string) rlsv3.RateLimitServiceClient {
	t.Helper()
	s := grpc.NewServer()
	gateway.RegisterEnvoy(s, limiter(t, document))
	l := httptest.NewUnstartedServer(nil).Listener
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	c, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return rlsv3.NewRateLimitServiceClient(c)
}

func entries(pairs ...string) *commonv3.RateLimitDescriptor {
	d := &commonv3.RateLimitDescriptor{}
	for i := 0; i < len(pairs); i += 2 {
		d.Entries = append(d.Entries, &commonv3.RateLimitDescriptor_Entry{Key: pairs[i], Value: pairs[i+1]})
	}
	return d
}

func TestEnvoy(t *testing.T) {
	client := envoy(t, web)
	ask := func(hits uint32, ds ...*commonv3.RateLimitDescriptor) *rlsv3.RateLimitResponse {
		t.Helper()
		res, err := client.ShouldRateLimit(t.Context(), &rlsv3.RateLimitRequest{Domain: "web", Descriptors: ds, HitsAddend: hits})
		require.NoError(t, err)
		require.Len(t, res.GetStatuses(), len(ds))
		return res
	}
	hits := func(d *commonv3.RateLimitDescriptor, n uint64, negative bool) *commonv3.RateLimitDescriptor {
		d.HitsAddend, d.IsNegativeHits = wrapperspb.UInt64(n), negative
		return d
	}
	const ok, over = rlsv3.RateLimitResponse_OK, rlsv3.RateLimitResponse_OVER_LIMIT
	left := func() uint32 {
		res := ask(0, hits(entries("api_key", "k"), 0, false))
		return res.GetStatuses()[0].GetLimitRemaining()
	}

	res := ask(0, entries("api_key", "k"))
	assert.Equal(t, ok, res.GetOverallCode())
	assert.Equal(t, "api", res.GetStatuses()[0].GetCurrentLimit().GetName())
	assert.Equal(t, uint32(5), res.GetStatuses()[0].GetCurrentLimit().GetRequestsPerUnit())
	assert.Equal(t, uint32(4), res.GetStatuses()[0].GetLimitRemaining())
	assert.Equal(t, uint32(4), left(), "hits of 0 only look")

	ask(0, entries("path", "/slow"))
	res = ask(0, entries("api_key", "k"), entries("path", "/slow"), entries("nobody", "asked"))
	assert.Equal(t, over, res.GetOverallCode())
	assert.Equal(t, []rlsv3.RateLimitResponse_Code{ok, over, ok}, codesOf(res))
	assert.Nil(t, res.GetStatuses()[2].GetCurrentLimit(), "no policy matches")
	assert.Equal(t, uint32(4), left(), "one that is over costs the others nothing")
	added := map[string]string{}
	for _, h := range res.GetResponseHeadersToAdd() {
		added[h.GetKey()] = h.GetValue()
	}
	assert.Equal(t, map[string]string{
		"RateLimit-Policy": `"path";q=1;w=60`, "RateLimit": `"path";r=0;t=60`,
		"Retry-After": "60", "Content-Type": "application/problem+json",
	}, added)
	assert.Contains(t, string(res.GetRawBody()), `"code":"RATE_LIMITED","policy":"path","retryAfterSeconds":60`)

	assert.Equal(t, over, ask(5, entries("api_key", "k")).GetOverallCode())
	assert.Equal(t, ok, ask(3, entries("api_key", "k")).GetOverallCode())
	assert.Equal(t, uint32(1), left())
	ask(0, hits(entries("api_key", "k"), 2, true))
	assert.Equal(t, uint32(3), left(), "negative hits give back")

	ask(0, hits(entries("api_key", "k", "settle", "true"), 7, false))
	assert.Equal(t, over, ask(0, hits(entries("api_key", "k"), 0, false)).GetOverallCode(), "what was used is charged, though it was not there")
	assert.Equal(t, ok, ask(0, entries("path", "/trial")).GetOverallCode(), "shadow")

	for _, bad := range []*rlsv3.RateLimitRequest{
		{Descriptors: []*commonv3.RateLimitDescriptor{entries("a", "b")}},
		{Domain: "web"},
		{Domain: "web", Descriptors: []*commonv3.RateLimitDescriptor{hits(entries("a", "b"), 1<<63, false)}},
	} {
		_, err := client.ShouldRateLimit(t.Context(), bad)
		assert.ErrorContains(t, err, "invalid", bad)
	}
}

func codesOf(res *rlsv3.RateLimitResponse) (codes []rlsv3.RateLimitResponse_Code) {
	for _, s := range res.GetStatuses() {
		codes = append(codes, s.GetCode())
	}
	return codes
}

// There is no Envoy to run here, but its own types know every field.
func TestEnvoyConfiguration(t *testing.T) {
	text, err := os.ReadFile(snippets + "envoy.yaml")
	require.NoError(t, err)
	var tree any
	require.NoError(t, yaml.Load(text, &tree))
	object, err := json.Marshal(tree)
	require.NoError(t, err)
	var config bootstrapv3.Bootstrap
	require.NoError(t, protojson.Unmarshal(object, &config))
	assert.NoError(t, config.ValidateAll())
}
