# For deploy/gateways/istio.yaml. Install with: -f one-region.yaml -f istio.yaml
networkPolicy:
  callers:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: istio-system } }
      podSelector: { matchLabels: { istio: ingressgateway } }
# Weir brings its own TLS, and a sidecar would keep the migration job from completing.
node:
  podAnnotations: { sidecar.istio.io/inject: "false" }
coordinator:
  podAnnotations: { sidecar.istio.io/inject: "false" }
