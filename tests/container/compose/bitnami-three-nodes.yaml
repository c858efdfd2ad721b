# Three nodes with a dynamic quorum.
x-settings: &settings
  KAFKA_KRAFT_CLUSTER_ID: abcdefghijklmnopqrstuv
  KAFKA_INITIAL_CONTROLLERS: 0@kafka-0:9093:bW9kZWwtZGlyZWN0b3J5MA,1@kafka-1:9093:bW9kZWwtZGlyZWN0b3J5MQ,2@kafka-2:9093:bW9kZWwtZGlyZWN0b3J5Mg
  KAFKA_CFG_PROCESS_ROLES: controller,broker
  KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: kafka-0:9093,kafka-1:9093,kafka-2:9093
  KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
  KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_OFFSETS_TOPIC_REPLICATION_FACTOR: 3
  KAFKA_CFG_OFFSETS_TOPIC_NUM_PARTITIONS: 3
  KAFKA_CFG_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
services:
  kafka-0:
    image: corelog
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 0}
  kafka-1:
    image: corelog
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 1}
  kafka-2:
    image: corelog
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 2}
x-test:
  bootstrap: kafka-1:9092
  brokers: 3
