{{- $env := dict "ISOTHERM_META" (include "isotherm.members" .) -}}
{{ include "isotherm.process" (dict "root" . "kind" "node" "port" 7410 "count" .Values.node.count "voters" (min .Values.node.count .Values.node.replicas) "settings" .Values.node "env" $env) }}
