# Built with deploy/docker/Dockerfile.
image: isotherm
imagePullPolicy: IfNotPresent

meta:
  # 1 or 3
  members: 3
  storage: 4Gi
  resources:
    requests: { cpu: 200m, memory: 512Mi }

node:
  count: 3
  storage: 100Gi
  # Copies of each range
  replicas: 3
  # Label of the pod that names its zone, which becomes --label zone=…. With the feature PodTopologyLabelsAdmission,
  # Kubernetes copies topology.kubernetes.io/zone from the machine to the pod. Empty: replicas are not spread over zones.
  zoneLabel: ""
  resources:
    requests: { cpu: "2", memory: 4Gi }

# Storage class of the volumes; empty: the default one
storageClass: ""

# Secret with ca.crt, tls.crt and tls.key, for 127.0.0.1, *.NAME-meta.NAMESPACE.svc and *.NAME-node.NAMESPACE.svc, and the
# URI isotherm:node/NAME. Empty: connections are not encrypted, and every pod of the Kubernetes cluster can read and change
# all data.
certificates: ""
