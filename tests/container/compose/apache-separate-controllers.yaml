# Three controllers and two brokers. The brokers' listeners follow from the advertised ones.
x-settings: &settings
  CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller-1:9093,2@controller-2:9093,3@controller-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 2
  KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: 3
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
services:
  controller-1:
    image: corelog
    environment: {<<: *settings, KAFKA_NODE_ID: 1, KAFKA_PROCESS_ROLES: controller, KAFKA_LISTENERS: "CONTROLLER://:9093"}
  controller-2:
    image: corelog
    environment: {<<: *settings, KAFKA_NODE_ID: 2, KAFKA_PROCESS_ROLES: controller, KAFKA_LISTENERS: "CONTROLLER://:9093"}
  controller-3:
    image: corelog
    environment: {<<: *settings, KAFKA_NODE_ID: 3, KAFKA_PROCESS_ROLES: controller, KAFKA_LISTENERS: "CONTROLLER://:9093"}
  broker-4:
    image: corelog
    depends_on: [controller-1, controller-2, controller-3]
    environment: {<<: *settings, KAFKA_NODE_ID: 4, KAFKA_PROCESS_ROLES: broker, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://broker-4:9092"}
  broker-5:
    image: corelog
    depends_on: [controller-1, controller-2, controller-3]
    environment: {<<: *settings, KAFKA_NODE_ID: 5, KAFKA_PROCESS_ROLES: broker, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://broker-5:9092"}
x-test:
  bootstrap: broker-4:9092
  brokers: 2
