# Istio's ingress gateway checks every request with Weir. See docs/guides/deploy-on-kubernetes.md.
# It expects the chart's release "weir" in the namespace "weir", with TLS and --auth required.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: weir, namespace: istio-system }
spec:
  workloadSelector:
    labels: { istio: ingressgateway }
  configPatches:
  - applyTo: HTTP_FILTER
    match: &router
      context: GATEWAY
      listener:
        filterChain:
          filter:
            name: envoy.filters.network.http_connection_manager
            subFilter: { name: envoy.filters.http.router }
    patch:
      operation: INSERT_BEFORE
      value:
        name: weir.one_key
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
          default_source_code:
            inline_string: |
              -- Envoy reports only a header's first line, so keep one: the first that has a key.
              function envoy_on_request(handle)
                local headers = handle:headers()
                for i = 0, headers:getNumValues("x-api-key") - 1 do
                  local key = headers:getAtIndex("x-api-key", i)
                  if key ~= "" then return headers:replace("x-api-key", key) end
                end
              end
              -- Envoy denies with 429. A policy's denial may have a status of its own.
              function envoy_on_response(handle)
                local headers = handle:headers()
                local status = headers:get("weir-status")
                if not status then return end
                headers:remove("weir-status")
                if headers:get(":status") == "429" then headers:replace(":status", status) end
              end
  - applyTo: HTTP_FILTER
    match: *router
    patch:
      operation: INSERT_BEFORE
      value:
        name: envoy.filters.http.ratelimit
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
          domain: web
          # A request that times out passes uncounted, so this covers the queue of a flood.
          # The chart's readiness probe removes a node that hangs.
          timeout: 2s
          rate_limited_as_resource_exhausted: true
          rate_limit_service:
            transport_api_version: V3
            grpc_service:
              envoy_grpc:
                cluster_name: outbound|9081||weir-node.weir.svc.cluster.local
                authority: weir-node.weir.svc.cluster.local
              initial_metadata: [{ key: authorization, value: Bearer CALLER_TOKEN }]
  - applyTo: VIRTUAL_HOST
    match: { context: GATEWAY }
    patch:
      operation: MERGE
      value:
        rate_limits:
        - actions:
          - remote_address: {}
          - request_headers: { header_name: ":method", descriptor_key: weir.method }
          - request_headers: { header_name: ":path", descriptor_key: weir.path, skip_if_absent: true }
          - request_headers: { header_name: x-api-key, descriptor_key: weir.api_key, skip_if_absent: true }
---
# Omit this rule if the chart has tls.enabled: false.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: { name: weir, namespace: istio-system }
spec:
  host: weir-node.weir.svc.cluster.local
  workloadSelector:
    matchLabels: { istio: ingressgateway }
  trafficPolicy:
    portLevelSettings:
    - port: { number: 9081 }
      tls:
        mode: SIMPLE
        credentialName: weir-ca
        sni: weir.internal
        subjectAltNames: [weir.internal]
