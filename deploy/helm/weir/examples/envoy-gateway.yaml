# For deploy/gateways/envoy-gateway.yaml. Install with: -f one-region.yaml -f envoy-gateway.yaml
networkPolicy:
  callers:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: envoy-gateway-system } }
