# Built with deploy/docker/Dockerfile.
image: isotherm
imagePullPolicy: IfNotPresent
# Secrets for a private registry, such as { name: registry }
imagePullSecrets: []

meta:
  # 1, 3 or 5. README.md says how to change it later.
  members: 3
  # When members is lowered: the ids that `isotherm meta remove` has removed
  removedMembers: []
  storage: 4Gi
  resources:
    requests: { cpu: 200m, memory: 512Mi }
  # As for nodes
  extraArgs: []
  extraEnv: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  serviceAccountName: ""
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
    - topologyKey: kubernetes.io/hostname

node:
  # README.md says how to lower it.
  count: 3
  # When count is lowered: HOST:PORT of the nodes that stay and do not have their address from this chart
  stayingAddresses: []
  # Of each volume. README.md says how to enlarge them.
  storage: 100Gi
  # Copies of each range, fixed when the cluster is created. With fewer nodes, each node has one.
  replicas: 3
  # Label of the pod that names its zone, which becomes --label zone=… of nodes and of members. Empty: none.
  # auto: topology.kubernetes.io/zone, except for pods that may get labels from envFrom or --config (README.md).
  zoneLabel: auto
  # Whether nodes serve Redis clients, at NAME-client:6379. With certificates they need TLS, and a token as the password.
  redis: false
  # The same for PostgreSQL clients, at NAME-client:5432.
  postgres: false
  # A node sizes its caches and buffers by requests.memory, unless extraArgs has --memory-bytes.
  resources:
    requests: { cpu: "2", memory: 4Gi }
  # More flags, such as --block-cache-bytes=1073741824
  extraArgs: []
  # More variables, such as { name: AWS_REGION, value: eu-west-1 }
  extraEnv: []
  # Secrets and ConfigMaps with variables, such as { secretRef: { name: bucket } }
  envFrom: []
  # More volumes and their mounts, as in a pod: for example a shared directory for backups
  extraVolumes: []
  extraVolumeMounts: []
  # An existing service account; empty: the default one
  serviceAccountName: ""
  podAnnotations: {}
  # As in a pod
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # As in a pod. By default each has maxSkew 1, whenUnsatisfiable ScheduleAnyway, and selects the pods of its own kind.
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
    - topologyKey: kubernetes.io/hostname

# A pod that runs `isotherm backup follow`
backup:
  # s3://BUCKET/FOLDER, or a directory in one of extraVolumeMounts. Empty: there is no continuous backup.
  place: ""
  resources:
    requests: { cpu: 200m, memory: 512Mi }
  # As for nodes
  extraArgs: []
  extraEnv: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  serviceAccountName: ""
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# How long a pod that is to stop waits until the others have a caught-up quorum without it. Then it stops anyway. 0: no wait.
stopWaitSeconds: 900

# Of both StatefulSets; empty: a rolling update. With { type: OnDelete } a pod changes only when you delete it.
updateStrategy: {}

# Of all pods. The label `cluster` keeps two releases in one namespace apart in the alerts.
podLabels: {}

# PodMonitors for the Prometheus Operator, in place of the annotations prometheus.io/*, which fail with certificates.
podMonitor:
  enabled: false
  # Labels by which your Prometheus selects PodMonitors
  labels: {}
  # With certificates: Secret with ca.crt and token, the latter without a newline (README.md)
  tokenSecret: ""

# Storage class of the volumes, which cannot change later; empty: the default one
storageClass: ""

# Secret with ca.crt, tls.crt and tls.key, for 127.0.0.1, *.NAME-meta.NAMESPACE.svc and *.NAME-node.NAMESPACE.svc, and the
# URI isotherm:node/NAME. Clients of the Service NAME-client also need NAME-client.NAMESPACE.svc in the certificate.
certificates: ""

# Without certificates the chart needs true here: connections are then not encrypted, and every pod of the Kubernetes cluster can
# read and change all data.
insecure: false
