apiVersion: v2
name: corelog
description: Corelog, a drop-in replacement for the Apache Kafka broker
type: application
version: 0.10.0
appVersion: 0.10.0
# Node ids come from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
