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
  ports: {{- include "weir.servicePorts" (list $ $component) | trim | nindent 4 }}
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
---
# Resolves to the ready nodes, for clients that balance their calls themselves.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "weir.fullname" . }}-node-headless
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "weir.labels" . | nindent 4 }}
    app.kubernetes.io/component: node-headless
spec:
  clusterIP: None
  selector: {{- include "weir.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports: {{- include "weir.servicePorts" (list . .Values.node) | trim | nindent 4 }}
