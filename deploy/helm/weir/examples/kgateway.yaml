# For deploy/gateways/kgateway.yaml. Install with: -f one-region.yaml -f kgateway.yaml
networkPolicy:
  callers:
    # The namespace of the Gateway, in which its proxies run.
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kgateway-system } }
node:
  extraArgs:
    - --envoy-entry=:method=weir.method
    - --envoy-entry=path=weir.path
    - --envoy-entry=x-api-key=weir.api_key
