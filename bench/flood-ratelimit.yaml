# The limits of flood-weir.yaml for envoyproxy/ratelimit, which needs each entry that deploy/gateways/envoy.yaml sends.
domain: web
descriptors:
  - key: remote_address
    descriptors:
      - key: weir.method
        descriptors:
          - key: weir.path
            value: /items
            descriptors:
              - key: weir.api_key
                descriptors: [{ key: plan, rate_limit: { unit: day, requests_per_unit: 30 } }]
          - key: weir.path
            value: /login
            descriptors: [{ key: plan, rate_limit: { unit: day, requests_per_unit: 5 } }]
