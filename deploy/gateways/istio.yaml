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
              local key_header = ("x-api-key"):lower()
              local trusted = { [key_header:gsub("%W", "-")] = key_header, ["x-forwarded-for"] = "x-forwarded-for" }

              -- PHP and others read x_api_key as x-api-key, so drop such spellings of the headers that Weir relies on.
              local function drop_other_spellings(headers)
                local others = {}
                for name in pairs(headers) do
                  local read_as = name:gsub("%W", "-")
                  local original = trusted[read_as] or read_as:match("^weir%-.*")
                  if original and original ~= name then table.insert(others, name) end
                end
                for _, name in ipairs(others) do headers:remove(name) end
              end

              function envoy_on_request(handle)
                local headers = handle:headers()
                drop_other_spellings(headers)

                -- Envoy reports only a header's first line, so keep one: the first that has a key.
                for i = 0, headers:getNumValues(key_header) - 1 do
                  local key = headers:getAtIndex(key_header, i)
                  if key ~= "" then return headers:replace(key_header, key) end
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
