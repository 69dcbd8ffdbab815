{{- $labels := merge (include "weir.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "weir.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  # The alerts and the dashboard expect job="weir".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "weir.selectorLabels" . | nindent 6 }}
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: In, values: [node, coordinator] }
  endpoints:
    - port: http
      interval: 15s
      scheme: {{ include "weir.scheme" . }}
      {{- if .Values.tls.enabled }}
      tlsConfig:
        serverName: {{ quote .Values.tls.serverName }}
        ca: { secret: { name: {{ quote .Values.tls.secretName }}, key: ca.crt } }
      {{- end }}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "weir.fullname" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
