{{- range $name, $component := include "weir.components" . | fromYaml }}
{{- $selector := set (include "weir.selectorLabels" $ | fromYaml) "app.kubernetes.io/component" $name | toJson }}
{{- $secrets := merge (include "weir.cluster.secrets" $ | fromYaml) (include (print "weir." $name ".secrets") $ | fromYaml) }}
{{- $scheme := include "weir.scheme" $ | upper }}
{{- $persistent := dig "persistence" "enabled" false $component }}
{{- $temporary := and (eq $name "node") (not $persistent) }}
---
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "Deployment" $persistent }}
metadata:
  name: {{ include "weir.fullname" $ }}-{{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "weir.labels" $ | nindent 4 }}
spec:
  replicas: {{ $component.replicas }}
  selector:
    matchLabels: {{ $selector }}
  {{- if $persistent }}
  serviceName: {{ include "weir.fullname" $ }}-{{ $name }}-gossip
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata: { name: snapshot }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ dig "persistence" "size" "1Gi" $component | quote }} } }
        {{- with dig "persistence" "storageClassName" "" $component }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- else }}
  strategy:
    {{- if $.Values.hostNetwork }}
    # A new pod may need the host ports of the pod that it replaces.
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
    {{- else }}
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
    {{- end }}
  {{- end }}
  template:
    metadata:
      labels: {{ $selector }}
      annotations: {{ toJson $component.podAnnotations }}
    spec:
      {{- include "weir.pod" (list $ $component) | nindent 6 }}
      {{- if $.Values.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels: {{ $selector }}
        {{- end }}
      containers:
        - name: weir
          {{- include "weir.container" $ | nindent 10 }}
          args:
            {{- include (print "weir." $name ".args") $ | nindent 12 }}
            - --listen=:{{ $component.ports.http }}
            - --gossip=$(POD_IP):{{ $component.ports.gossip }}
            {{- include "weir.cluster.args" $ | nindent 12 }}
            {{- range $component.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            {{- if $temporary }}
            # An older image would refuse this as a flag.
            - { name: WEIR_SNAPSHOT_TEMPORARY, value: "true" }
            {{- end }}
            {{- range $component.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            {{- range $port, $number := $component.ports }}
            - { name: {{ $port }}, containerPort: {{ $number }}, protocol: TCP }
            {{- end }}
            - { name: gossip-udp, containerPort: {{ $component.ports.gossip }}, protocol: UDP }
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            failureThreshold: 6
          lifecycle:
            # Keep serving until the Service has stopped routing to this pod.
            preStop: { sleep: { seconds: 5 } }
          resources: {{ toJson $component.resources }}
          volumeMounts:
            {{- include "weir.secretMounts" $secrets | trim | nindent 12 }}
            {{- if eq $name "node" }}
            - { name: snapshot, mountPath: /var/lib/weir }
            {{- end }}
      volumes:
        {{- include "weir.secretVolumes" $secrets | trim | nindent 8 }}
        {{- if $temporary }}
        - { name: snapshot, emptyDir: {} }
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "weir.fullname" $ }}-{{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "weir.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{ $selector }}
{{- end }}
