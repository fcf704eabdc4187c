{{- include "isotherm.checkMembers" . -}}
{{- $join := list -}}
{{- range $n, $address := splitList "," (include "isotherm.members" .) -}}
{{- $join = append $join (printf "%d=%s" (add1 $n) $address) -}}
{{- end -}}
{{- $env := dict "ISOTHERM_JOIN" (join "," $join) "ISOTHERM_REPLICAS" .Values.node.replicas -}}
{{- $bootstrap := printf "%s-bootstrap" .Release.Name -}}
# Only a new cluster needs this. It is outside of the pods, so that a change of node.count does not restart the members.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $bootstrap }}
data:
  ISOTHERM_BOOTSTRAP_NODES: {{ quote .Values.node.count }}
---
{{ include "isotherm.process" (dict "root" . "kind" "meta" "port" 7400 "count" .Values.meta.members "voters" .Values.meta.members "settings" .Values.meta "env" $env "envFrom" (list (dict "configMapRef" (dict "name" $bootstrap)))) }}
