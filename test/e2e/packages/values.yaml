# Values that use all parts of the chart that Kubernetes itself can validate.
image: {pullSecrets: [{name: registry}]}
storage: {class: fast}
config: {min.insync.replicas: 2, log.retention.ms: 604800000, auto.create.topics.enable: false}
env: [{name: GREGOR_LOG_LEVEL, value: info}]
topics: [{name: orders, partitions: 6, config: {retention.ms: 86400000}}]
apply: {quotas: [{client-id: backfill, limits: {produce: 10000000}}]}
networkPolicy: {namespaces: [monitoring]}
console:
  ingress: {host: kafka.example.org, className: nginx, tlsSecret: kafka, annotations: {example.org/login: "true"}}
metrics: {dashboard: true, names: [cluster, strimzi], labels: {release: prometheus}}
