{{/* What both kinds of processes have in common. Takes the root, the kind, its port and its settings. */}}
{{- define "isotherm.members" -}}
{{- $root := . -}}
{{- range $n := until (int .Values.meta.members) -}}
{{- if $n }},{{ end }}{{ $root.Release.Name }}-meta-{{ add1 $n }}.{{ $root.Release.Name }}-meta.{{ $root.Release.Namespace }}.svc:7400
{{- end -}}
{{- end -}}

{{- define "isotherm.process" -}}
{{- $name := printf "%s-%s" .root.Release.Name .kind -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
spec:
  clusterIP: None
  # Processes find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - { name: grpc, port: {{ .port }} }
    - { name: http, port: {{ add .port 1000 }} }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ $name }} }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .count }}
  ordinals: { start: 1 }
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels: { app: {{ $name }} }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ add .port 1000 | quote }}
    spec:
      # SIGTERM transfers the leaderships to other pods first, so no preStop hook is needed.
      terminationGracePeriodSeconds: 300
      securityContext: { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532 }
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: {{ $name }} }
        {{- end }}
      containers:
        - name: isotherm
          image: {{ .root.Values.image }}
          imagePullPolicy: {{ .root.Values.imagePullPolicy }}
          args: [{{ .kind }}{{ if not .root.Values.certificates }}, --insecure{{ end }}]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: ISOTHERM_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: ISOTHERM_LISTEN, value: "0.0.0.0:{{ .port }}" }
            - { name: ISOTHERM_ADVERTISE, value: "$(POD_NAME).{{ $name }}.{{ .root.Release.Namespace }}.svc:{{ .port }}" }
            - { name: ISOTHERM_DATA_DIR, value: /data/{{ .kind }} }
            {{- if .root.Values.certificates }}
            - { name: ISOTHERM_CERTS, value: /certs }
            {{- end }}
            {{- if .settings.zoneLabel }}
            - name: ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ .settings.zoneLabel }}']" } }
            - { name: ISOTHERM_LABEL, value: "zone=$(ZONE)" }
            {{- end }}
            {{- range $variable, $value := .env }}
            - { name: {{ $variable }}, value: {{ $value | quote }} }
            {{- end }}
          ports:
            - { name: grpc, containerPort: {{ .port }} }
            - { name: http, containerPort: {{ add .port 1000 }} }
          readinessProbe:
            exec: { command: [/usr/bin/isotherm, healthcheck, "127.0.0.1:{{ add .port 1000 }}"] }
            periodSeconds: 5
          livenessProbe:
            tcpSocket: { port: http }
            periodSeconds: 10
            failureThreshold: 6
          resources: {{ toJson .settings.resources }}
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- if .root.Values.certificates }}
            - { name: certs, mountPath: /certs, readOnly: true }
            {{- end }}
      {{- if .root.Values.certificates }}
      volumes:
        - name: certs
          secret: { secretName: {{ .root.Values.certificates }} }
      {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .root.Values.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .settings.storage }} } }
{{- end -}}
