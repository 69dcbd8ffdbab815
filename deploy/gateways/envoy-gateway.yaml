# Envoy Gateway checks every request of one HTTP listener with Weir. See docs/guides/deploy-on-kubernetes.md.
# It expects the chart's release "weir" in the namespace "weir", with TLS and --auth required.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyPatchPolicy
metadata: { name: weir, namespace: default }
spec:
  targetRef: { group: gateway.networking.k8s.io, kind: Gateway, name: eg }
  type: JSONPatch
  jsonPatches:
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: default/eg/http
    operation:
      op: add
      path: /default_filter_chain/filters/0/typed_config/http_filters/0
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
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: default/eg/http
    operation:
      op: add
      path: /default_filter_chain/filters/0/typed_config/http_filters/1
      value:
        name: weir.ratelimit
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
          domain: web
          # A request that times out passes uncounted, so this covers the queue of a flood.
          timeout: 2s
          rate_limited_as_resource_exhausted: true
          rate_limit_service:
            transport_api_version: V3
            grpc_service:
              envoy_grpc: { cluster_name: weir }
              initial_metadata: [{ key: authorization, value: Bearer CALLER_TOKEN }]
  - type: type.googleapis.com/envoy.config.route.v3.RouteConfiguration
    name: default/eg/http
    operation:
      op: add
      jsonPath: $.virtual_hosts[*]
      path: rate_limits
      value:
      - actions:
        - remote_address: {}
        - request_headers: { header_name: ":method", descriptor_key: weir.method }
        - request_headers: { header_name: ":path", descriptor_key: weir.path, skip_if_absent: true }
        - request_headers: { header_name: x-api-key, descriptor_key: weir.api_key, skip_if_absent: true }
  - type: type.googleapis.com/envoy.config.cluster.v3.Cluster
    name: weir
    operation:
      op: add
      path: ""
      value:
        name: weir
        type: STRICT_DNS
        circuit_breakers: { thresholds: [{ max_requests: 100000, max_pending_requests: 100000 }] }
        typed_extension_protocol_options:
          envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
            "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
            explicit_http_config: { http2_protocol_options: {} }
        ignore_health_on_host_removal: true
        health_checks:
        - { grpc_health_check: {}, timeout: 2s, interval: 1s, no_traffic_interval: 1s, healthy_threshold: 1, unhealthy_threshold: 2 }
        load_assignment:
          cluster_name: weir
          endpoints:
          - lb_endpoints:
            - endpoint: { address: { socket_address: { address: weir-node-headless.weir.svc.cluster.local, port_value: 9081 } } }
        # Omit this if the chart has tls.enabled: false.
        transport_socket:
          name: envoy.transport_sockets.tls
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
            sni: weir.internal
            common_tls_context:
              alpn_protocols: [h2]
              tls_params: { tls_maximum_protocol_version: TLSv1_3 }
              validation_context:
                trusted_ca: { inline_bytes: CA_BASE64 }
                match_typed_subject_alt_names: [{ san_type: DNS, matcher: { exact: weir.internal } }]
  # The gateway's own CORS filter comes after the check. This one applies the same settings before it,
  # so that preflights are not counted and pages can read denials.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: default/eg/http
    operation:
      op: add
      path: /default_filter_chain/filters/0/typed_config/http_filters/0
      value:
        name: envoy.filters.http.cors
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
