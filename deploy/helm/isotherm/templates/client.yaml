# For gRPC, Redis and PostgreSQL clients and the console: only the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-client
  labels: { app: {{ .Release.Name }}-client }
spec:
  selector: { app: {{ .Release.Name }}-node }
  ports:
    - { name: grpc, port: 7410 }
    - { name: http, port: 8410 }
    {{- if .Values.node.redis }}
    - { name: redis, port: 6379 }
    {{- end }}
    {{- if .Values.node.postgres }}
    - { name: postgres, port: 5432 }
    {{- end }}
