# Envoy for bench/envoy.go. The path chooses the limiter: /none, /ratelimit or /weir.
# The app is the route /app of the same Envoy, which costs little and leaves the cores to the limiters.
static_resources:
  listeners:
  - address: { socket_address: { address: 0.0.0.0, port_value: 80 } }
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: bench
          http_filters:
          - name: ratelimit
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
              stage: 1
              domain: bench
              timeout: 10s
              enable_x_ratelimit_headers: DRAFT_VERSION_03
              rate_limit_service: { transport_api_version: V3, grpc_service: { envoy_grpc: { cluster_name: ratelimit } } }
          - name: weir
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
              stage: 2
              domain: bench
              timeout: 10s
              enable_x_ratelimit_headers: DRAFT_VERSION_03
              rate_limit_service: { transport_api_version: V3, grpc_service: { envoy_grpc: { cluster_name: weir } } }
          - name: router
            typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
          route_config:
            virtual_hosts:
            - name: bench
              domains: ["*"]
              routes:
              - { match: { path: /app }, direct_response: { status: 200 } }
              - { match: { path: /none }, route: { cluster: app, prefix_rewrite: /app } }
              - match: { path: /ratelimit }
                route:
                  cluster: app
                  prefix_rewrite: /app
                  rate_limits: [{ stage: 1, actions: &customer [{ request_headers: { header_name: customer, descriptor_key: customer } }] }]
              - match: { path: /weir }
                route:
                  cluster: app
                  prefix_rewrite: /app
                  rate_limits: [{ stage: 2, actions: *customer }]
  clusters:
  - name: app
    load_assignment:
      cluster_name: app
      endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: 0.0.0.0, port_value: 80 } } } }] }]
  - name: ratelimit
    typed_extension_protocol_options: &http2
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: { http2_protocol_options: {} }
    load_assignment:
      cluster_name: ratelimit
      endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: ratelimit, port_value: 8081 } } } }] }]
  - name: weir
    typed_extension_protocol_options: *http2
    load_assignment:
      cluster_name: weir
      endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: weir, port_value: 9081 } } } }] }]
