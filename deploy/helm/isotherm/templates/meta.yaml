{{- $join := list -}}
{{- range $n, $address := splitList "," (include "isotherm.members" .) -}}
{{- $join = append $join (printf "%d=%s" (add1 $n) $address) -}}
{{- end -}}
{{- $env := dict "ISOTHERM_JOIN" (join "," $join) "ISOTHERM_BOOTSTRAP_NODES" .Values.node.count "ISOTHERM_REPLICAS" .Values.node.replicas -}}
{{ include "isotherm.process" (dict "root" . "kind" "meta" "port" 7400 "count" .Values.meta.members "voters" .Values.meta.members "settings" .Values.meta "env" $env) }}
