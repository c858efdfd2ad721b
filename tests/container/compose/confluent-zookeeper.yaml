# The only broker of a ZooKeeper setup. The test does not start ZooKeeper, and the node does not use it.
services:
  zookeeper:
    image: confluentinc/cp-zookeeper
    environment: {ZOOKEEPER_CLIENT_PORT: 2181}
  kafka:
    image: corelog
    depends_on: [zookeeper]
    ports: ["9092:9092"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
x-test:
  log: [ZooKeeper is not used]
