{{- range $name, $component := include "weir.components" . | fromYaml }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" $ }}-{{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "weir.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  annotations: {{ toJson $component.service.annotations }}
spec:
  type: {{ $component.service.type }}
  selector: {{- include "weir.selectorLabels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  ports:
    {{- range $port, $number := omit $component.ports "gossip" }}
    - name: {{ $port }}
      port: {{ $number }}
      targetPort: {{ $port }}
      appProtocol: {{ ternary "https" $port $.Values.tls.enabled }}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" $ }}-{{ $name }}-gossip
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "weir.labels" $ | nindent 4 }}
    app.kubernetes.io/component: gossip
spec:
  clusterIP: None
  # Pods join the cluster before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "weir.selectorLabels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  ports:
    - { name: gossip, port: {{ $component.ports.gossip }}, targetPort: gossip, protocol: TCP }
    - { name: gossip-udp, port: {{ $component.ports.gossip }}, targetPort: gossip-udp, protocol: UDP }
{{- end }}
