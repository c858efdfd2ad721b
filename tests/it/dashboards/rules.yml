# For the JMX exporter in `compat dashboards`: the beans that the two dashboards ask for, spelled as the rules of Strimzi spell them.
lowercaseOutputName: true
includeObjectNames: ["kafka.cluster:*", "kafka.controller:*", "kafka.log:*", "kafka.server:*", "kafka.network:type=SocketServer,*"]
rules:
  - {pattern: '^kafka.server<type=socket-server-metrics, listener=(\w+), networkProcessor=(\d+)><>connection-count:', type: GAUGE,
     name: kafka_server_socket_server_metrics_connection_count, labels: {listener: $1, networkProcessor: $2}}
  - {pattern: '^([\w.]+)<type=(\w+), name=(\w+)Percent><>(?:MeanRate|Value):', type: GAUGE, name: $1_$2_$3_percent}
  - {pattern: '^([\w.]+)<type=(\w+), name=(\w+)PerSec><>Count:', type: COUNTER, name: $1_$2_$3_total}
  - {pattern: '^([\w.]+)<type=(\w+), name=(\w+)PerSec, topic=([^,]+)><>Count:', type: COUNTER, name: $1_$2_$3_total, labels: {topic: $4}}
  - {pattern: '^([\w.]+)<type=(\w+), name=([\w-]+)><>Value:', type: GAUGE, name: $1_$2_$3}
  - {pattern: '^([\w.]+)<type=(\w+), name=(\w+), topic=([^,]+), partition=(\d+)><>Value:', type: GAUGE, name: $1_$2_$3, labels: {topic: $4, partition: $5}}
