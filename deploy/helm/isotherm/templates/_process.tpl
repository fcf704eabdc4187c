{{/* What both kinds of processes have in common. Takes the root, the kind, its port and its settings. */}}
{{- define "isotherm.members" -}}
{{- $root := . -}}
{{- range $n := until (int .Values.meta.members) -}}
{{- if $n }},{{ end }}{{ $root.Release.Name }}-meta-{{ add1 $n }}.{{ $root.Release.Name }}-meta.{{ $root.Release.Namespace }}.svc:7400
{{- end -}}
{{- end -}}

{{- define "isotherm.process" -}}
{{- $name := printf "%s-%s" .root.Release.Name .kind -}}
{{- $set := lookup "apps/v1" "StatefulSet" .root.Release.Namespace $name -}}
{{- include "isotherm.checkSecurity" .root -}}
{{- include "isotherm.checkName" .root -}}
{{- include "isotherm.checkVolumes" (dict "root" .root "kind" .kind "settings" .settings "set" $set) -}}
{{- $http := add .port 1000 -}}
{{- $healthcheck := list "/usr/bin/isotherm" "healthcheck" (printf "127.0.0.1:%d" $http) -}}
{{- $health := dict "path" "/health" "port" "http" "scheme" (ternary "HTTP" "HTTPS" (empty .root.Values.certificates)) -}}
{{- /* After `helm upgrade --reuse-values` every value that an earlier chart did not have is missing. */ -}}
{{- $wait := ternary .root.Values.stopWaitSeconds 900 (hasKey .root.Values "stopWaitSeconds") -}}
{{- if or (not (regexMatch "^(0|[1-9][0-9]{0,4})$" (toString $wait))) (gt (int $wait) 86400) -}}
{{- fail (printf "stopWaitSeconds is %v: give a number of seconds from 0 to 86400" $wait) -}}
{{- end -}}
{{- /* One or two voters never have a quorum without one of them, so waiting cannot help. */ -}}
{{- $wait = ternary (int $wait) 0 (ge (int .voters) 3) -}}
{{- $annotations := deepCopy (.settings.podAnnotations | default dict) -}}
{{- /* With certificates /metrics needs credentials, which annotations cannot name. */ -}}
{{- if not (or .root.Values.certificates (.root.Values.podMonitor).enabled) -}}
{{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString $http)) -}}
{{- end -}}
{{- $sized := and (eq .kind "node") ((.settings.resources).requests).memory -}}
{{- $hasOwnLabels := false -}}
{{- $zoneLabel := .root.Values.node.zoneLabel -}}
{{- /* The chart cannot see into these sources, and its own variables would override them. */ -}}
{{- $mayHaveLabels := or .settings.envFrom (contains "\"--config" (toJson .settings.extraArgs)) -}}
{{- range .settings.extraEnv -}}
{{- if has .name (list "ISOTHERM_CONFIG" "ZONE") }}{{ $mayHaveLabels = true }}{{ end -}}
{{- if eq .name "ISOTHERM_LABEL" }}{{ $hasOwnLabels = true }}{{ end -}}
{{- if eq .name "ISOTHERM_MEMORY_BYTES" }}{{ $sized = false }}{{ end -}}
{{- end -}}
{{- if eq (toString $zoneLabel) "auto" }}{{ $zoneLabel = ternary "topology.kubernetes.io/zone" "" (empty $mayHaveLabels) }}{{ end -}}
{{- $spread := list (dict "topologyKey" "topology.kubernetes.io/zone") (dict "topologyKey" "kubernetes.io/hostname") -}}
{{- if kindIs "slice" .settings.topologySpreadConstraints }}{{ $spread = .settings.topologySpreadConstraints }}{{ end -}}
{{- $ownPods := dict "labelSelector" (dict "matchLabels" (dict "app" $name)) -}}
{{- $args := ternary (list .kind "--insecure") (list .kind) (empty .root.Values.certificates) -}}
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
    - { name: http, port: {{ $http }} }
    {{- if .settings.redis }}
    - { name: redis, port: 6379 }
    {{- end }}
    {{- if .settings.postgres }}
    - { name: postgres, port: 5432 }
    {{- end }}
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
  {{- with include "isotherm.updateStrategy" (dict "root" .root "set" $set) }}
  updateStrategy: {{ . }}
  {{- end }}
  selector:
    matchLabels: { app: {{ $name }} }
  template:
    metadata:
      labels: {{ merge (dict "app" $name) (.root.Values.podLabels | default dict) | toJson }}
      annotations: {{ toJson $annotations }}
    spec:
      # Includes the preStop hook. After it, SIGTERM has 300 s for --stop-delay (at most 120 s), and to transfer the leaderships and flush the data.
      terminationGracePeriodSeconds: {{ add $wait 300 }}
      {{- include "isotherm.pod" . | nindent 6 }}
      topologySpreadConstraints:
        {{- range $spread }}
        - {{ merge (deepCopy .) (dict "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway") (ternary dict $ownPods (hasKey . "labelSelector")) | toJson }}
        {{- end }}
      containers:
        - name: isotherm
          {{- include "isotherm.container" (dict "root" .root "settings" .settings "args" $args "mounts" (list (dict "name" "data" "mountPath" "/data"))) | nindent 10 }}
          {{- with concat (.settings.envFrom | default list) (.envFrom | default list) }}
          envFrom: {{ toJson . }}
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: ISOTHERM_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: ISOTHERM_LISTEN, value: "0.0.0.0:{{ .port }}" }
            - { name: ISOTHERM_ADVERTISE, value: "$(POD_NAME).{{ $name }}.{{ .root.Release.Namespace }}.svc:{{ .port }}" }
            - { name: ISOTHERM_DATA_DIR, value: /data/{{ .kind }} }
            {{- if .settings.redis }}
            - { name: ISOTHERM_REDIS_LISTEN, value: "0.0.0.0:6379" }
            {{- end }}
            {{- if .settings.postgres }}
            - { name: ISOTHERM_POSTGRES_LISTEN, value: "0.0.0.0:5432" }
            {{- end }}
            {{- if .root.Values.certificates }}
            - { name: ISOTHERM_CERTS, value: /certs }
            {{- end }}
            {{- if $sized }}
            # A node cannot see its request, and Kubernetes first evicts the pods that use more than theirs.
            - name: ISOTHERM_MEMORY_BYTES
              valueFrom: { resourceFieldRef: { resource: requests.memory, divisor: "1" } }
            {{- end }}
            {{- if $zoneLabel }}
            - name: ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ $zoneLabel }}']" } }
            {{- if not $hasOwnLabels }}
            - { name: ISOTHERM_LABEL, value: "zone=$(ZONE)" }
            {{- end }}
            {{- end }}
            {{- range $variable, $value := .env }}
            - { name: {{ $variable }}, value: {{ $value | quote }} }
            {{- end }}
            {{- range .settings.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: grpc, containerPort: {{ .port }} }
            - { name: http, containerPort: {{ $http }} }
            {{- if .settings.redis }}
            - { name: redis, containerPort: 6379 }
            {{- end }}
            {{- if .settings.postgres }}
            - { name: postgres, containerPort: 5432 }
            {{- end }}
          {{- if $wait }}
          # The pod that restarted before this one is ready before it has caught up.
          lifecycle:
            preStop:
              exec:
                command: {{ concat $healthcheck (list "--can-stop" "--wait" "--timeout" (printf "%ds" $wait)) | toJson }}
          {{- end }}
          readinessProbe:
            exec: { command: {{ toJson $healthcheck }} }
            periodSeconds: 5
            timeoutSeconds: 3
          startupProbe:
            httpGet: {{ toJson $health }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          # A TCP probe would be a failed handshake in the audit log.
          livenessProbe:
            httpGet: {{ toJson $health }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .root.Values.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .settings.storage }} } }
{{- end -}}
