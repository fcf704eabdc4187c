{{- /* Only an upgrade that drops pods asks the cluster. Any other must also work while the cluster is down. */ -}}
{{- $nodes := printf "%s-node" .Release.Name -}}
{{- $present := include "isotherm.presentPods" (dict "root" . "kind" "node") | int -}}
{{- if gt $present (int .Values.node.count) -}}
{{- $name := printf "%s-can-remove" .Release.Name -}}
{{- $args := list "node" "can-remove" "--output=table" "--timeout=30s" -}}
{{- $staying := .Values.node.stayingAddresses | default list -}}
{{- range until $present -}}
{{- $address := printf "%s-%d.%s.%s.svc:7410" $nodes (add1 .) $nodes $.Release.Namespace -}}
{{- if lt . (int $.Values.node.count) }}{{ $staying = append $staying $address }}{{ else }}{{ $args = append $args $address }}{{ end -}}
{{- end -}}
{{- with $staying }}{{ $args = append $args (printf "--staying=%s" (join "," .)) }}{{ end -}}
{{- /* Without the affinity of the members, which may forbid every machine that has one. */ -}}
{{- $settings := pick .Values.meta "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" "resources" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  annotations:
    helm.sh/hook: pre-upgrade
    # A failed Job stays, because its log says what to do. Newer versions of Helm also print it.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{ merge (dict "app" $name) (.Values.podLabels | default dict) | toJson }}
    spec:
      restartPolicy: Never
      {{- include "isotherm.pod" (dict "root" . "settings" $settings) | nindent 6 }}
      containers:
        - name: isotherm
          {{- include "isotherm.container" (dict "root" . "settings" $settings "args" $args) | nindent 10 }}
          env:
            {{- include "isotherm.commandEnv" . | nindent 12 }}
{{- end }}
