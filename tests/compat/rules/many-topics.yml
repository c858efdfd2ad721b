# The series of topics and partitions, with each type of rule, and names with and without the suffixes of counters.
lowercaseOutputName: true
whitelistObjectNames: ["kafka.*:topic=*,*"]
rules:
  - pattern: kafka.server<type=BrokerTopicMetrics, name=(Total\w+)PerSec, topic=(\w+)><>Count
    name: kafka_topic_$1_total
    type: GAUGE
    labels: {topic: $2}
  - pattern: kafka.server<type=BrokerTopicMetrics, name=(\w+)PerSec, topic=(\w+)><>Count
    name: kafka_topic_$1_count
    type: COUNTER
    labels: {topic: $2}
  - pattern: kafka.(\w+)<type=\w+, name=(\w+), topic=(\w+), partition=(\d+)><>Value
    name: kafka_$1_$2
    labels: {topic: $3, partition: $4}
