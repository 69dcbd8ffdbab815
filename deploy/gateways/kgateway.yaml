# kgateway checks the requests of the routes "app" and "app-keyless" with Weir. See docs/guides/deploy-on-kubernetes.md.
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
        # A request without this header is not checked at all, so send those to the route "app-keyless".
        - { type: Header, header: x-api-key }
  # PHP and others read these as x-api-key and x-forwarded-for.
  headerModifiers:
    request:
      remove: [x-api_key, x-api.key, x_api-key, x_api_key, x_api.key, x.api-key, x.api_key, x.api.key,
        x-forwarded_for, x-forwarded.for, x_forwarded-for, x_forwarded_for, x_forwarded.for, x.forwarded-for, x.forwarded_for, x.forwarded.for]
---
apiVersion: gateway.kgateway.dev/v1alpha1
kind: TrafficPolicy
metadata: { name: weir-keyless, namespace: default }
spec:
  targetRefs: [{ group: gateway.networking.k8s.io, kind: HTTPRoute, name: app-keyless }]
  rateLimit:
    global:
      extensionRef: { name: weir }
      descriptors:
      - entries:
        - { type: RemoteAddress }
        - { type: Header, header: ":method" }
        - { type: Path }
  # PHP and others read these as x-api-key and x-forwarded-for.
  headerModifiers:
    request:
      remove: [x-api_key, x-api.key, x_api-key, x_api_key, x_api.key, x.api-key, x.api_key, x.api.key,
        x-forwarded_for, x-forwarded.for, x_forwarded-for, x_forwarded_for, x_forwarded.for, x.forwarded-for, x.forwarded_for, x.forwarded.for]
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
