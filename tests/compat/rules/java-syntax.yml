# Java's syntax for patterns and replacements, YAML's anchors, and rules that depend on values.
lowercaseOutputName: yes
rules:
  - pattern: 'kafka\.controller<.*name=(?!Global|Active)'
    name: ""
  - &gauge
    pattern: '^\Qkafka.controller\E<type=\p{Upper}\p{Alpha}++, name=(?<name>[\w-.]+)><>Value'
    name: controller.${name}
    type: GAUGE
    help: "Costs \\$0, and a line\nbreak"
  - <<: *gauge
    pattern: '(?i)NAME=(?<name>brokerstate)><>value: 3$'
  - pattern: 'name=(LogEndOffset), topic=(?<!__)([^,]+), partition=(\d+)><>Value: ([1-9]\d*)'
    name: $1
    value: $40
    valueFactor: 0.5
    labels: {partition: $2-$3}
  - pattern: 'type=LogManager, name=(\w+), logDirectory=(.+)><>Value'
    name: 1_$1_created
    type: COUNTER
    labels: {directory: $2}
  - pattern: 'type=BrokerTopicMetrics, name=(Bytes(?:In|Out))PerSec><>(count|\w+_minute_rate)'
    attrNameSnakeCase: true
    name: $1_$2
    type: COUNTER
  - pattern: 'name=(BytesInPerSec)><>(EventType|RateUnit): (\w+)'
    name: unit
    value: 1
    labels: {$2: $3}
