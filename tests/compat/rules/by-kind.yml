# A few general rules by the kind of metric, with bean keys as labels: the style of Strimzi's sample.
lowercaseOutputName: true
rules:
  - pattern: "kafka.server<type=raft-metrics><>(current-state): (.+)"
    name: kafka_server_raftmetrics_$1
    value: 1
    type: UNTYPED
    labels:
      $1: "$2"
  - pattern: "kafka.server<type=([a-z-]+), listener=(.+), networkProcessor=(.+)><>(.+-total):"
    name: kafka_server_$1_$4
    type: COUNTER
    labels: {listener: "$2", networkProcessor: "$3"}
  - pattern: "kafka.server<type=([a-z-]+)><>(.+):"
    name: kafka_server_$1_$2
    type: GAUGE
  - pattern: kafka.(\w+)<type=(.+), name=(.+)PerSec\w*, (.+)=(.+), (.+)=(.+)><>Count
    name: kafka_$1_$2_$3_total
    type: COUNTER
    labels: {"$4": "$5", "$6": "$7"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+)PerSec\w*(?:, (.+)=(.+))?><>Count
    name: kafka_$1_$2_$3_total
    type: COUNTER
    labels: {"$4": "$5"}
  - pattern: kafka.(\w+)<type=(.+), name=(\w+)(?:, (\w+)=([^,]+))?(?:, (\w+)=(.+))?><>Value
    name: kafka_$1_$2_$3
    type: GAUGE
    labels: {"$4": "$5", "$6": "$7"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+), (.+)=(.*)><>(\d+)thPercentile
    name: kafka_$1_$2_$3
    type: GAUGE
    labels: {"$4": "$5", quantile: "0.$6"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+), (.+)=(.+)><>Count
    name: kafka_$1_$2_$3_count
    type: COUNTER
    labels: {"$4": "$5"}
