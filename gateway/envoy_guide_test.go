package gateway_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3" // types in the configurations
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	managerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/testenv/guide"
)

// Envoy itself is not run. Its API types validate each configuration, and descriptorOf follows the actions.
func TestEnvoyGuide(t *testing.T) {
	page := guide.Read(t, "../docs/guides/envoy-and-istio.md")
	block := func(heading string) string { return page.Section(t, heading).Blocks(t, "yaml")[0] }
	decodeEnvoy(t, "name: weir\n"+block("TLS and tokens"), &clusterv3.Cluster{})

	var istio struct {
		Spec struct {
			ConfigPatches []struct {
				Patch struct{ Value json.RawMessage }
			}
		}
	}
	require.NoError(t, json.Unmarshal(yamlToJSON(t, block("Istio")), &istio))
	patches := istio.Spec.ConfigPatches
	decodeEnvoy(t, string(patches[0].Patch.Value), &managerv3.HttpFilter{})
	host := `{name: app, domains: ["*"], ` + string(patches[1].Patch.Value[1:]) // Istio merges the patch into its own
	withToken := strings.Replace(shipped(t, "envoy.yaml"), "# initial_metadata", "initial_metadata", 1)

	request := map[string]string{":method": "GET", ":path": "/v1//items?page=2", "x-api-key": "secret"}
	for _, limits := range [][]*routev3.RateLimit{decodeEnvoy(t, withToken, &bootstrapv3.Bootstrap{}), decodeEnvoy(t, host, &routev3.VirtualHost{})} {
		require.Len(t, limits, 1)
		node := limiter(t, block("Set up Envoy"))
		client := rlsv3.NewRateLimitServiceClient(serveEnvoy(t, node))
		for _, want := range []string{"OK", "OK", "OVER_LIMIT"} {
			assert.Equal(t, want, askEnvoy(t, client, descriptorOf(t, limits[0], request)).GetOverallCode().String())
		}
		keyless := askEnvoy(t, client, descriptorOf(t, limits[0], map[string]string{":method": "GET", ":path": "/v1/items"}))
		assert.Equal(t, "address", keyless.GetStatuses()[0].GetCurrentLimit().GetName())

		res, err := node.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"route": "GET /v1/x", "apiKey": headers.HashAPIKey("secret")}})
		require.NoError(t, err)
		assert.False(t, res.GetAllowed(), "--api-key finds the same limit")

		blocked := envoy(t, `policies: [{ id: network, match: { ip: "2001:db8::/64" }, capacity: 0, onStoreFailure: open }]`)
		assert.Equal(t, "OVER_LIMIT", askEnvoy(t, blocked, descriptorOf(t, limits[0], request)).GetOverallCode().String())
	}

	limits := decodeEnvoy(t, shipped(t, "envoy-usage.yaml"), &bootstrapv3.Bootstrap{})
	require.Len(t, limits, 2)
	require.True(t, limits[1].GetApplyOnStreamDone())
	client := envoy(t, block("Charge after the response"))
	for range 2 {
		assert.Equal(t, "OK", askEnvoy(t, client, descriptorOf(t, limits[0], request)).GetOverallCode().String())
		askEnvoy(t, client, withHits(600, descriptorOf(t, limits[1], request)))
	}
	status := askEnvoy(t, client, descriptorOf(t, limits[0], request)).GetStatuses()[0]
	assert.Equal(t, "OVER_LIMIT tokens", status.GetCode().String()+" "+status.GetCurrentLimit().GetName())
	assert.Equal(t, 12*time.Minute, status.GetDurationUntilReset().AsDuration().Round(time.Minute))
}

func yamlToJSON(t *testing.T, text string) []byte {
	t.Helper()
	var tree any
	require.NoError(t, yaml.Load([]byte(text), &tree))
	object, err := json.Marshal(tree)
	require.NoError(t, err)
	return object
}

// decodeEnvoy validates a configuration, including every typed_config, and returns its rate limits.
func decodeEnvoy(t *testing.T, text string, into proto.Message) (limits []*routev3.RateLimit) {
	t.Helper()
	require.NoError(t, protojson.Unmarshal(yamlToJSON(t, text), into))
	require.NoError(t, protorange.Range(into.ProtoReflect(), func(path protopath.Values) error {
		message, ok := path.Index(-1).Value.Interface().(protoreflect.Message)
		if !ok {
			return nil
		}
		if limit, ok := message.Interface().(*routev3.RateLimit); ok {
			limits = append(limits, limit)
			if limit.GetHitsAddend() != nil {
				assert.Contains(t, path.Path.String(), "typed_per_filter_config")
			}
		}
		if v, ok := message.Interface().(interface{ Validate() error }); ok {
			return v.Validate()
		}
		return nil
	}))
	return limits
}

func descriptorOf(t *testing.T, limit *routev3.RateLimit, request map[string]string) *commonv3.RateLimitDescriptor {
	t.Helper()
	var pairs []string
	for _, action := range limit.GetActions() {
		switch header, fixed := action.GetRequestHeaders(), action.GetGenericKey(); {
		case action.GetRemoteAddress() != nil:
			pairs = append(pairs, "remote_address", "2001:db8::7")
		case fixed != nil:
			pairs = append(pairs, fixed.GetDescriptorKey(), fixed.GetDescriptorValue())
		case request[header.GetHeaderName()] != "":
			pairs = append(pairs, header.GetDescriptorKey(), request[header.GetHeaderName()])
		default:
			require.True(t, header.GetSkipIfAbsent(), "Envoy would not check this request: %v", action)
		}
	}
	return entries(pairs...)
}
