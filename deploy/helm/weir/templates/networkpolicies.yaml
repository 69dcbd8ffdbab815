{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- range $name, $component := include "weir.components" . | fromYaml }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "weir.fullname" $ }}-{{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "weir.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "weir.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $name }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "weir.selectorLabels" $ | nindent 14 }}
        {{- range concat ($policy.regions | default list) ($policy.members | default list) }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - { port: {{ $component.ports.http }}, protocol: TCP }
        - { port: {{ $component.ports.gossip }}, protocol: TCP }
        - { port: {{ $component.ports.gossip }}, protocol: UDP }
    {{- /* A rule with an empty `from` would admit everyone, so empty lists get no rule. */}}
    {{- with ternary $policy.callers $policy.admins (eq $name "node") }}
    - from: {{ toJson . }}
      ports:
        {{- range omit $component.ports "gossip" }}
        - { port: {{ . }}, protocol: TCP }
        {{- end }}
    {{- end }}
    {{- with $policy.scrapers }}
    - from: {{ toJson . }}
      ports:
        - { port: {{ $component.ports.http }}, protocol: TCP }
    {{- end }}
{{- end }}
{{- end }}
