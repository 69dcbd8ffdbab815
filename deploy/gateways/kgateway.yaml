# kgateway checks the requests of the route "app" with Weir. See docs/guides/deploy-on-kubernetes.md.
# It expects the chart's release "weir" in the namespace "weir", with the values in examples/kgateway.yaml.
# It denies with 429, whatever status a policy's denial has.
apiVersion: gateway.kgateway.dev/v1alpha1
kind: TrafficPolicy
metadata: { name: weir, namespace: default }
spec:
  targetRefs: [{ group: gateway.networking.k8s.io, kind: HTTPRoute, name: app }]
  rateLimit:
    global:
      extensionRef: { name: weir }
      descriptors:
      - entries:
        - { type: RemoteAddress }
        - { type: Header, header: ":method" }
        - { type: Path }
        # A request without this header is not checked at all.
        - { type: Header, header: x-api-key }
---
apiVersion: gateway.kgateway.dev/v1alpha1
kind: GatewayExtension
metadata: { name: weir, namespace: default }
spec:
  type: RateLimit
  rateLimit:
    grpcService:
      backendRef: { name: weir-node, namespace: weir, port: 9081 }
    domain: web
    # A request that times out passes uncounted, so this covers the queue of a flood.
    # The chart's readiness probe removes a node that hangs.
    timeout: 2s
    failOpen: true
---
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: { name: kgateway, namespace: weir }
spec:
  from: [{ group: gateway.kgateway.dev, kind: GatewayExtension, namespace: default }]
  to: [{ group: "", kind: Service, name: weir-node }]
---
# The gateway authenticates with the client certificate in this Secret instead of a token.
apiVersion: gateway.kgateway.dev/v1alpha1
kind: BackendConfigPolicy
metadata: { name: weir, namespace: weir }
spec:
  targetRefs: [{ group: "", kind: Service, name: weir-node }]
  # Beyond Envoy's default of 1,024 requests in flight, checks would fail open.
  circuitBreakers: { maxRequests: 100000, maxPendingRequests: 100000 }
  tls:
    secretRef: { name: weir-gateway-tls }
    sni: weir.internal
    verifySubjectAltNames: [weir.internal]
    alpnProtocols: [h2]
