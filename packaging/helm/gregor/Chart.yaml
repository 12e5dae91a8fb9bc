apiVersion: v2
name: gregor
description: Apache Kafka in one Go binary
home: https://github.com/gregorhq/gregor
# Without a tag, "make packages" marks both versions as prereleases.
version: 0.10.0
appVersion: 0.10.0
# Nodes take their ids from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
