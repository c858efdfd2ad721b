# An allow list, loose patterns and untyped series: the style of Bitnami's chart. Some series get equal labels.
lowercaseOutputName: true
lowercaseOutputLabelNames: true
ssl: false
whitelistObjectNames: ["kafka.controller:*", "kafka.server:*", "java.lang:*", "kafka.network:*", "kafka.log:*"]
rules:
- pattern: kafka.network<type=(RequestMetrics), name=(.+), request=(\w+)(.*)><>(Count|Mean)
  name: kafka_network_$1_$2_$5
  labels:
    Request: $3
- pattern: kafka.server<type=(.+), name=(.+), topic=(.+)><>(Count|OneMinuteRate)
  name: kafka_server_$1_$2_$4
  labels:
    topic: $3
- pattern: kafka.(\w+)<type=(.+), name=(.+)><>(Count|Value|OneMinuteRate)
  name: kafka_$1_$2_total_$3_$4
- pattern: java.lang<type=(.+)><(.+)?>(\w+)
  name: java_lang_$1_$2_$3
