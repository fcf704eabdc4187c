# Built with deploy/docker/Dockerfile.
image: isotherm
imagePullPolicy: IfNotPresent

meta:
  # 1, 3 or 5. README.md says how to change it later.
  members: 3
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

node:
  count: 3
  storage: 100Gi
  # Copies of each range, fixed when the cluster is created. With fewer nodes, each node has one.
  replicas: 3
  # Label of the pod that names its zone, which becomes --label zone=…. With the feature PodTopologyLabelsAdmission,
  # Kubernetes copies topology.kubernetes.io/zone from the machine to the pod. Empty: replicas are not spread over zones.
  zoneLabel: ""
  # Whether nodes serve Redis clients, at NAME-client:6379. With certificates they need TLS, and a token as the password.
  redis: false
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

# Storage class of the volumes; empty: the default one
storageClass: ""

# Secret with ca.crt, tls.crt and tls.key, for 127.0.0.1, *.NAME-meta.NAMESPACE.svc and *.NAME-node.NAMESPACE.svc, and the
# URI isotherm:node/NAME. Empty: connections are not encrypted, and every pod of the Kubernetes cluster can read and change
# all data. Clients of the Service NAME-client also need NAME-client.NAMESPACE.svc in the certificate.
certificates: ""
