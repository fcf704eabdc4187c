{{- if (.Values.podMonitor).enabled }}
{{- range list "meta" "node" }}
{{- $name := printf "%s-%s" $.Release.Name . }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ $.Values.podMonitor.labels | default dict | toJson }}
spec:
  selector:
    matchLabels: { app: {{ $name }} }
  podTargetLabels: [cluster]
  podMetricsEndpoints:
    - port: http
      {{- if $.Values.certificates }}
      {{- $secret := required "with certificates, /metrics needs a token: name a Secret with ca.crt and token in podMonitor.tokenSecret" $.Values.podMonitor.tokenSecret }}
      scheme: https
      authorization:
        credentials: { name: {{ quote $secret }}, key: token }
      tlsConfig:
        ca:
          secret: { name: {{ quote $secret }}, key: ca.crt }
        # Prometheus connects to the address of a pod, which is not in the certificate that all pods share.
        serverName: {{ $name }}-1.{{ $name }}.{{ $.Release.Namespace }}.svc
      {{- end }}
{{- end }}
{{- end }}
