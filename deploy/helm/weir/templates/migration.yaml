{{- if and .Values.coordinator.enabled .Values.postgres.migrate }}
{{- $secrets := include "weir.coordinator.secrets" . | fromYaml }}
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
      labels: {{- include "weir.selectorLabels" . | nindent 8 }}
        app.kubernetes.io/component: migrate
    spec:
      restartPolicy: Never
      {{- include "weir.pod" (list . .Values.coordinator) | nindent 6 }}
      containers:
        - name: weir
          {{- include "weir.container" . | nindent 10 }}
          args: [migrate, --postgres-file=/etc/weir/postgres/url]
          env: {{ toJson .Values.coordinator.extraEnv }}
          resources: {{ toJson .Values.coordinator.resources }}
          volumeMounts: {{- include "weir.secretMounts" $secrets | trim | nindent 12 }}
      volumes: {{- include "weir.secretVolumes" $secrets | trim | nindent 8 }}
{{- end }}
