{{- range $name, $component := include "weir.components" . | fromYaml }}
{{- $selector := set (include "weir.selectorLabels" $ | fromYaml) "app.kubernetes.io/component" $name | toJson }}
{{- $secrets := merge (include "weir.cluster.secrets" $ | fromYaml) (include (print "weir." $name ".secrets") $ | fromYaml) }}
{{- $stop := include "weir.stop" $component | fromYaml }}
{{- $persistent := dig "persistence" "enabled" false $component }}
{{- $temporary := and (eq $name "node") (not $persistent) }}
---
apiVersion: apps/v1
kind: {{ include "weir.kind" $component }}
metadata:
  name: {{ include "weir.fullname" $ }}-{{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "weir.labels" $ | nindent 4 }}
spec:
  {{- with include "weir.replicas" (list $ $name $component) }}
  replicas: {{ . }}
  {{- end }}
  {{- with get $component "minReadySeconds" }}
  minReadySeconds: {{ int . }}
  {{- end }}
  selector:
    matchLabels: {{ $selector }}
  {{- if $persistent }}
  serviceName: {{ include "weir.fullname" $ }}-{{ $name }}-gossip
  podManagementPolicy: Parallel
  {{- with get $component "updateStrategy" }}
  updateStrategy: {{ toJson . }}
  {{- end }}
  volumeClaimTemplates:
    - metadata: { name: snapshot }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ dig "persistence" "size" "1Gi" $component | quote }} } }
        {{- with dig "persistence" "storageClassName" "" $component }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- else if get $component "strategy" }}
  strategy: {{ toJson $component.strategy }}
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
      labels: {{ merge (fromJson $selector) (dig "podLabels" dict $component) | toJson }}
      annotations: {{ toJson $component.podAnnotations }}
    spec:
      {{- include "weir.pod" (list $ $component) | nindent 6 }}
      {{- with include "weir.serviceAccountName" $ }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- if ne (int $stop.grace) 30 }}
      terminationGracePeriodSeconds: {{ int $stop.grace }}
      {{- end }}
      {{- if $.Values.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      topologySpreadConstraints:
        {{- range get $component "topologySpreadConstraints" | default list }}
        - {{ merge dict . (dict "labelSelector" (dict "matchLabels" (fromJson $selector))) | toJson }}
        {{- else }}
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels: {{ $selector }}
        {{- end }}
        {{- end }}
      {{- include "weir.sidecars" $component | nindent 6 }}
      containers:
        - name: weir
          {{- include "weir.container" (list $ $component) | nindent 10 }}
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
            {{- /* An older image would refuse these as flags. Weir's defaults are left out. */}}
            {{- if ne (int $stop.delay) 5 }}
            - { name: WEIR_SHUTDOWN_DELAY, value: {{ int $stop.delay }}s }
            {{- end }}
            {{- if and (eq $name "node") (ne (int $stop.retries) 20) }}
            - { name: WEIR_SHUTDOWN_GRACE, value: {{ int $stop.retries }}s }
            {{- end }}
            {{- if $temporary }}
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
          readinessProbe: {{ include "weir.probe" (list $ "/readyz" (dict "periodSeconds" 2 "timeoutSeconds" 2) (get $component "readinessProbe")) }}
          livenessProbe: {{ include "weir.probe" (list $ "/livez" (dict "failureThreshold" 6 "timeoutSeconds" 5) (get $component "livenessProbe")) }}
          {{- with get $component "startupProbe" }}
          startupProbe: {{ include "weir.probe" (list $ "/livez" dict .) }}
          {{- end }}
          {{- with $stop.sleep }}
          lifecycle:
            # Callers that are asked to reconnect must not be routed to this pod again.
            preStop: { sleep: { seconds: {{ . }} } }
          {{- end }}
          resources: {{ eq $name "node" | ternary (include "weir.node.resources" $component) (toJson $component.resources) }}
          volumeMounts:
            {{- include "weir.secretMounts" $secrets | trim | nindent 12 }}
            {{- if eq $name "node" }}
            - { name: snapshot, mountPath: /var/lib/weir }
            {{- end }}
            {{- include "weir.items" (get $component "extraVolumeMounts") | nindent 12 }}
      volumes:
        {{- include "weir.secretVolumes" $secrets | trim | nindent 8 }}
        {{- if $temporary }}
        - { name: snapshot, emptyDir: {} }
        {{- end }}
        {{- include "weir.items" (get $component "extraVolumes") | nindent 8 }}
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
