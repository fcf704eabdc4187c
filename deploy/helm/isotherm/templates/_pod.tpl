{{/* What every pod of the chart has: its place, rights and volumes. Takes the root, its settings, and optionally more volumes. */}}
{{- define "isotherm.pod" -}}
securityContext: { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }
{{- with .root.Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $field := list "serviceAccountName" "priorityClassName" }}
{{- with get $.settings $field }}
{{ $field }}: {{ quote . }}
{{- end }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "affinity" }}
{{- with get $.settings $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- $volumes := .volumes | default list }}
{{- with .root.Values.certificates }}
{{- $volumes = append $volumes (dict "name" "certs" "secret" (dict "secretName" .)) }}
{{- end }}
{{- with concat $volumes (.settings.extraVolumes | default list) }}
volumes: {{ toJson . }}
{{- end }}
{{- end -}}

{{/* What its container has, except for variables. Takes the root, its settings, its arguments, and optionally more mounts. */}}
{{- define "isotherm.container" -}}
{{- $args := .args -}}
{{- range .settings.extraArgs -}}
{{- $args = append $args (kindIs "string" . | ternary . (toJson .)) -}}
{{- end -}}
image: {{ .root.Values.image }}
imagePullPolicy: {{ .root.Values.imagePullPolicy }}
args: {{ toJson $args }}
resources: {{ toJson .settings.resources }}
securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
{{- $mounts := .mounts | default list }}
{{- if .root.Values.certificates }}
{{- $mounts = append $mounts (dict "name" "certs" "mountPath" "/certs" "readOnly" true) }}
{{- end }}
{{- with concat $mounts (.settings.extraVolumeMounts | default list) }}
volumeMounts: {{ toJson . }}
{{- end }}
{{- end -}}

{{/* The variables with which a command reaches the cluster. Takes the root. */}}
{{- define "isotherm.commandEnv" -}}
- { name: ISOTHERM_META, value: {{ include "isotherm.members" . | quote }} }
{{- if .Values.certificates }}
- { name: ISOTHERM_CERTS, value: /certs }
{{- end }}
{{- end -}}
