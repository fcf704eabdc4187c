{{- if (.Values.backup).place -}}
{{- $name := printf "%s-backup" .Release.Name -}}
{{- $settings := .Values.backup -}}
{{- $isKept := hasPrefix "s3://" $settings.place -}}
{{- $directory := printf "%s/" (trimPrefix "file://" $settings.place | clean) -}}
{{- range $settings.extraVolumeMounts -}}
{{- if hasPrefix (printf "%s/" (clean .mountPath)) $directory }}{{ $isKept = true }}{{ end -}}
{{- end -}}
{{- if not $isKept -}}
{{- fail (printf "backup.place is %s, which would not outlast the pod: give s3://BUCKET/FOLDER, or a directory in one of backup.extraVolumeMounts" $settings.place) -}}
{{- end -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
spec:
  replicas: 1
  # A second pod might not get the volume while the first has it.
  strategy: { type: Recreate }
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels: {{ merge (dict "app" $name) (.Values.podLabels | default dict) | toJson }}
      annotations: {{ $settings.podAnnotations | default dict | toJson }}
    spec:
      # The last segment may take 20 s.
      terminationGracePeriodSeconds: 60
      {{- include "isotherm.pod" (dict "root" . "settings" $settings "volumes" (list (dict "name" "tmp" "emptyDir" dict))) | nindent 6 }}
      containers:
        - name: isotherm
          {{- include "isotherm.container" (dict "root" . "settings" $settings "args" (list "backup" "follow" $settings.place) "mounts" (list (dict "name" "tmp" "mountPath" "/tmp"))) | nindent 10 }}
          {{- with $settings.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          env:
            {{- include "isotherm.commandEnv" . | nindent 12 }}
            {{- range $settings.extraEnv }}
            - {{ toJson . }}
            {{- end }}
{{- end }}
