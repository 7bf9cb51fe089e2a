# The number of pods. Each is a broker, and its number is its node id.
# Drain the last pods before you lower it: ottla balance --drain ID --execute.
replicas: 3

# How many of the first pods are controllers too: 1, 3 or 5. With 0 it is 3 from three replicas on, and otherwise 1.
# It cannot change after the installation.
controllers: 0

# An id that `ottla random-uuid` prints. If empty, it follows from the namespace and the release's name.
# It cannot change after the installation. Set it to use the volumes of another release.
clusterId: ""

# The name of the StatefulSet and of the Service for clients. If empty: RELEASE-ottla, or RELEASE if that has "ottla".
fullnameOverride: ""
clusterDomain: cluster.local

image:
  # Build the image, push it to your registry, and name it here.
  repository: ottla
  # If empty, the chart's appVersion. In a file, put a number in quotes: YAML reads 1.0 as 1, and 0777 as 511.
  tag: ""
  # If empty: IfNotPresent, but Never for a name without a slash, which a public registry could resolve to anything.
  pullPolicy: ""
  # Names of Secrets.
  pullSecrets: []

# Kafka's broker settings, such as `log.retention.hours: 24`. They go into a ConfigMap, so passwords and the credentials
# of object stores are rejected here: put those into `extraEnv`, and write ${env:NAME}. With three replicas or more,
# topics have 3 replicas and min.insync.replicas is 2. The latter is stored at the first start: later, change it with
# kafka-configs.
config: {}

# One volume for each pod. The volumes outlive `helm uninstall`. Kubernetes rejects a change of these values: to get
# more disk space, edit the PersistentVolumeClaims.
persistence:
  size: 10Gi
  # If empty, the cluster's default.
  storageClass: ""

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. With it, all listeners use TLS. The
  # certificate is for servers and clients, with the names that `helm install` prints. Without SASL, anyone with a
  # certificate from that CA can act as a node.
  secretName: ""
  # Whether clients need a certificate from that CA: none, requested or required.
  clientAuth: none

sasl:
  # A Secret whose keys are the names of users, and whose values are their passwords. With it, all listeners ask for
  # authentication. It needs the key ottla-nodes, with the password that the nodes use among themselves.
  secretName: ""
  # The mechanisms that clients may use. The Secret's users use PLAIN. Create SCRAM users with kafka-configs.
  mechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512]

acls:
  # Users may do only what kafka-acls has allowed. It needs SASL.
  enabled: false
  # Such as User:admin. The nodes are super users anyway.
  superUsers: []

schemaRegistry:
  # Every pod serves a schema registry with Confluent's API, on port 8081 of the Service for clients. It has the TLS
  # and the authentication of the Kafka listeners. The Services of `external` do not have this port.
  enabled: false

# The pods' account, for example for a cloud role that opens the store of tiered storage.
serviceAccount:
  # Whether the chart creates a ServiceAccount. If null, it does so when `annotations` or `rack` need one.
  create: null
  # If empty: the name of the StatefulSet for an account that the chart makes, and otherwise the namespace's default.
  name: ""
  annotations: {}

rack:
  # Sets broker.rack to a label of each pod's Kubernetes node, so that the replicas of new partitions are in different
  # zones. The chart then makes a ClusterRole with which the pods' account may read nodes.
  enabled: false
  nodeLabel: topology.kubernetes.io/zone

networkPolicy:
  # Only the release's own pods reach the ports between the nodes. Connections that the pods open are not restricted.
  enabled: false
  # The peers that may reach the client port and the schema registry, as `from` of a NetworkPolicy. If empty, all may.
  clients: []
  # The peers that may reach /metrics, in the same form.
  metrics: []

# Access from outside of Kubernetes, by a Service for each pod.
external:
  # NodePort, LoadBalancer, or empty for none.
  type: ""
  # For each pod in order: `host`, which clients are told to connect to, and optional `annotations` of its Service.
  # LoadBalancer needs them. With NodePort the default is the address of the pod's Kubernetes node.
  pods: []
  # With NodePort, pod N has this port plus N.
  firstNodePort: 30094
  # With LoadBalancer: the port, and the networks that may connect. Those ranges do not guard the node ports that
  # Kubernetes opens for a load balancer too.
  port: 9094
  sourceRanges: []
  # Of all these Services.
  annotations: {}
  # Without SASL or required client certificates, the chart rejects external access unless this is true.
  allowAnonymous: false

# /metrics is on port 9404 of the Service NAME-metrics, without TLS. With `tls` or `sasl`, the series of topics and
# groups need a login.
metrics:
  # A Secret whose key `token` has at least 16 characters. A scraper that sends it as a Bearer token gets all series. If
  # empty, the chart creates one for the ServiceMonitor of a secured release. Set it with Argo CD or `helm template`,
  # which would generate another token each time.
  secretName: ""
  # These two resources need the Prometheus Operator, which usually selects them by labels.
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}

# With limits.memory, each node fits its buffers and caches to that limit. The page cache counts towards it too.
resources:
  requests:
    cpu: 100m
    memory: 512Mi

# Whether each pod needs a Kubernetes node of its own: preferred or required. Pods on one machine fail together.
antiAffinity: preferred
# If set, these two replace the chart's own, which spread the pods over machines and zones.
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""

# With several replicas, a drain takes one pod at a time.
podDisruptionBudget:
  enabled: true

# The time allowed for moving leaderships and closing the logs.
terminationGracePeriodSeconds: 120

# Where the platform assigns the ids, as OpenShift does, set the three to null.
podSecurityContext:
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

podAnnotations: {}
podLabels: {}
# In Kubernetes' own form.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
