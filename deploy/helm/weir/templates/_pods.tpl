{{/*
The settings of pods and workloads. An upgrade with --reuse-values lacks the defaults of values that are
newer than the release, so these templates read them with dig or get, and repeat the default.
*/}}

{{/* Takes a list of two maps. Each field of the second replaces that of the first, and null removes it. */}}
{{- define "weir.overlay" -}}
{{- $result := deepCopy (first .) }}
{{- range $field, $value := last . | default dict }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $result $field }}{{ else }}{{ $_ := set $result $field $value }}{{ end }}
{{- end }}
{{- toJson $result }}
{{- end }}

{{/* The items of a list that may be absent, to continue another list. */}}
{{- define "weir.items" -}}
{{- with . }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* Takes a list of the root context and a component's values. */}}
{{- define "weir.pod" -}}
{{- $security := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 "seccompProfile" (dict "type" "RuntimeDefault") -}}
automountServiceAccountToken: {{ dig "serviceAccount" "automount" false (first .).Values.AsMap }}
# Service links would define WEIR_* variables, which Weir reads as flags.
enableServiceLinks: false
imagePullSecrets: {{ toJson (first .).Values.imagePullSecrets }}
securityContext: {{ include "weir.overlay" (list $security (get (last .) "podSecurityContext")) }}
{{- with get (last .) "priorityClassName" }}
priorityClassName: {{ quote . }}
{{- end }}
{{ pick (last .) "nodeSelector" "tolerations" "affinity" | toYaml }}
{{- end }}

{{/* Takes a list of the root context and a component's values. */}}
{{- define "weir.container" -}}
{{- $security := dict "readOnlyRootFilesystem" true "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) }}
{{- with first . -}}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}
securityContext: {{ include "weir.overlay" (list $security (get (last .) "securityContext")) }}
{{- end }}

{{/* Takes a component's values. Native sidecars start before Weir, stop after it, and let a Job end. */}}
{{- define "weir.sidecars" -}}
{{- with get . "extraContainers" -}}
initContainers:
  {{- range . }}
  - {{ include "weir.overlay" (list (dict "restartPolicy" "Always") .) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Empty for the namespace's default account. */}}
{{- define "weir.serviceAccountName" -}}
{{- $account := dig "serviceAccount" dict .Values.AsMap }}
{{- get $account "name" | default (dig "create" false $account | ternary (include "weir.fullname" .) "") }}
{{- end }}

{{/* Takes a list of the root context, a path, the default settings and the user's. */}}
{{- define "weir.probe" -}}
{{- $defaults := index . 2 }}
{{- $own := index . 3 | default dict }}
{{- if not (pick $own "exec" "grpc" "tcpSocket") }}
{{- $_ := set $defaults "httpGet" (dict "path" (index . 1) "port" "http" "scheme" (include "weir.scheme" (first .) | upper)) }}
{{- end }}
{{- include "weir.overlay" (list $defaults $own) }}
{{- end }}

{{/* A component's times in seconds. A node retries its last report until 5 s before it would be killed. */}}
{{- define "weir.stop" -}}
{{- $sleep := dig "preStopSleepSeconds" 5 . | int }}
{{- $grace := dig "terminationGracePeriodSeconds" 30 . | int -}}
sleep: {{ $sleep }}
delay: {{ dig "shutdownDelaySeconds" 5 . | int }}
grace: {{ $grace }}
retries: {{ sub (sub $grace $sleep) 5 }}
{{- end }}

{{/* Without a memory limit, the request covers the full size of the bounds in docs/operations.md. */}}
{{- define "weir.node.resources" -}}
{{- $resources := get . "resources" | default dict | deepCopy }}
{{- if get $resources "requests" }}
{{- $limited := hasKey (get $resources "limits" | default dict) "memory" }}
{{- $_ := merge $resources.requests (dict "memory" (ternary "256Mi" "1280Mi" $limited)) }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{- define "weir.kind" -}}
{{ dig "persistence" "enabled" false . | ternary "StatefulSet" "Deployment" }}
{{- end }}

{{/*
Takes a list of the root context, a component's name and its values. The result is empty where Helm must leave the count
to a scaler. Until one has set it, Helm keeps the current count, because Kubernetes would reset a removed field to 1.
*/}}
{{- define "weir.replicas" -}}
{{- $root := first . }}
{{- $component := last . }}
{{- $autoscaled := dig "autoscaling" "enabled" false $component }}
{{- if and (get $component "replicas") (not $autoscaled) }}
{{- int $component.replicas }}
{{- else }}
{{- $live := lookup "apps/v1" (include "weir.kind" $component) $root.Release.Namespace (print (include "weir.fullname" $root) "-" (index . 1)) }}
{{- $scaled := false }}
{{- range dig "metadata" "managedFields" list $live }}
{{- $scaled = or $scaled (eq (get . "subresource") "scale") }}
{{- end }}
{{- if and $live (not $scaled) }}{{ $live.spec.replicas }}{{ end }}
{{- end }}
{{- end }}
