nodes: 3
drainOnScaleDown: true # before an upgrade or a rollback lowers nodes, a Job moves the replicas and votes off those pods
allowQuorumLoss: false # upgrade although a pod is down, so that replacing another one stops the cluster
dnsCacheSeconds: 30 # a new pod is not ready until caches have dropped its old address
# While this is true, the first pod creates a cluster if all pods answer that their volumes are empty, and a change of
# nodes restarts the pods. Set it to false after the installation.
createCluster: true
image:
  repository: gregor
  tag: "" # the chart's version
  pullSecrets: []
storage:
  size: 20Gi
  class: "" # the default class
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}
fixedUser: true # run as user 65532; set it to false on OpenShift, which chooses the user
nodeSelector: {}
tolerations: []
clusterDomain: cluster.local
# Each pod's zone is its rack. Before Kubernetes 1.35, a pod learns its zone only with readNodes, which needs a ClusterRole.
zones: {readNodes: false}

config: {} # Kafka's settings, such as {auto.create.topics.enable: false}
env: [] # further variables, such as GREGOR_NOTIFY_WEBHOOK_URL from a Secret
topics: [] # created if they are missing, such as {name: orders, partitions: 6, config: {retention.ms: 86400000}}
alterTopics: false # also change existing topics to match; a shorter retention then deletes records
apply: {} # configs, roles, acls and quotas for "gregor apply", such as {quotas: [{user: "*", limits: {produce: 10MB}}]}

# The nodes' account, which a cloud can map to a role for the bucket. With create, the chart makes it, with the annotations.
serviceAccount: {name: "", create: false, annotations: {}}
podLabels: {} # such as {azure.workload.identity/use: "true"}
bucket:
  url: "" # such as s3://BUCKET/PREFIX?region=eu-west-1
  keySecret: "" # a Secret whose key "key" encrypts the bucket
  azureTokenSecret: "" # a Secret whose key "token" is a shared access signature; it can change while the nodes run

security:
  enabled: false # TLS, logins and ACLs; choose before you install
  createSecret: true # the Secret NAME-keys, with the cluster's certificate authority and the admin's password
  serviceAccountAudience: "" # such as gregor: pods then log in with a token of their service account for this audience
# Each user's password comes from the key "password" in its Secret. The rights are as in "gregor user allow".
users: [] # such as {name: shop, secret: shop-kafka, produce: [orders], consume: [orders], groups: [shop]}

# A second listener, for clients outside Kubernetes.
external:
  type: "" # loadbalancer, nodeport, tlsroute or portforward
  domain: "" # gives the names NAME.DOMAIN to bootstrap and NAME-0.DOMAIN and so on; tlsroute needs it, loadbalancer may have it
  host: "" # for nodeport: a name or an address that leads to the machines of Kubernetes
  port: 0 # 0 for 9094 (loadbalancer), 30010 and the following ones (nodeport), 443 (tlsroute), or 19092 and following (portforward)
  annotations: {} # of the Services, such as your cloud's for an internal load balancer
  sources: [] # for loadbalancer: the networks that may connect, such as [10.0.0.0/8]
  gateway: {} # for tlsroute, such as {name: edge, namespace: infra, sectionName: tls}; without it, route the names yourself
  insecure: false # allow outside clients although security is off

# This policy admits only pods in the release's namespace and in the listed ones, and anyone to the port for outside clients.
networkPolicy:
  enabled: true
  namespaces: [] # of your programs, Prometheus and the ingress controller

console:
  # Without security, the port needs no login and can change the cluster, so let the ingress controller authenticate
  # users. With security, tell the controller to use HTTPS.
  ingress: {host: "", className: "", annotations: {}, tlsSecret: ""}

metrics:
  podMonitor: false # for the Prometheus operator
  rules: false # the alert rules, for the Prometheus operator
  dashboard: false # a ConfigMap for Grafana's sidecar
  names: [cluster] # add strimzi, confluent, redpanda or kafka_exporter for their dashboards
  labels: {} # by which your Prometheus selects monitors and rules
