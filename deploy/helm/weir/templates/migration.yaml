{{- if and .Values.coordinator.enabled .Values.postgres.migrate }}
{{- $secrets := include "weir.coordinator.secrets" . | fromYaml }}
{{- with .Values.policies }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "weir.fullname" $ }}-policies
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "weir.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  policies.yaml: {{ kindIs "string" . | ternary . (dict "policies" . | toPrettyJson) | quote }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "weir.fullname" . }}-migrate
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "weir.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    metadata:
      {{- $labels := set (include "weir.selectorLabels" . | fromYaml) "app.kubernetes.io/component" "migrate" }}
      labels: {{ merge $labels (dig "migration" "podLabels" dict .Values.AsMap) (dig "podLabels" dict .Values.coordinator) | toJson }}
      annotations: {{ merge dict ((.Values.migration).podAnnotations | default dict) .Values.coordinator.podAnnotations | toJson }}
    spec:
      restartPolicy: Never
      {{- include "weir.pod" (list . .Values.coordinator) | nindent 6 }}
      {{- with include "weir.serviceAccountName" . }}
      serviceAccountName: {{ print . (dig "serviceAccount" "create" false $.Values.AsMap | ternary "-migrate" "") | quote }}
      {{- end }}
      {{- include "weir.sidecars" .Values.coordinator | nindent 6 }}
      containers:
        - name: weir
          {{- include "weir.container" (list . .Values.coordinator) | nindent 10 }}
          args:
            - migrate
            - --postgres-file=/etc/weir/postgres/url
            {{- if .Values.policies }}
            - --apply-policies=/etc/weir/policies/policies.yaml
            {{- end }}
          env: {{ toJson .Values.coordinator.extraEnv }}
          resources: {{ toJson .Values.coordinator.resources }}
          volumeMounts: {{- include "weir.secretMounts" $secrets | trim | nindent 12 }}
            {{- if .Values.policies }}
            - { name: policies, mountPath: /etc/weir/policies, readOnly: true }
            {{- end }}
            {{- include "weir.items" (get .Values.coordinator "extraVolumeMounts") | nindent 12 }}
      volumes: {{- include "weir.secretVolumes" $secrets | trim | nindent 8 }}
        {{- if .Values.policies }}
        - { name: policies, configMap: { name: {{ include "weir.fullname" . }}-policies } }
        {{- end }}
        {{- include "weir.items" (get .Values.coordinator "extraVolumes") | nindent 8 }}
{{- end }}
