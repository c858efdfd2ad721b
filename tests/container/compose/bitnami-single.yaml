services:
  kafka:
    image: corelog
    user: "1001"
    ports: ["9094:9094"]
    volumes: ["data:/bitnami/kafka"]
    environment:
      - ALLOW_PLAINTEXT_LISTENER=yes
      - KAFKA_ENABLE_KRAFT=yes
      - KAFKA_CFG_NODE_ID=0
      - KAFKA_CFG_PROCESS_ROLES=controller,broker
      - KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094
      - KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092,EXTERNAL://localhost:9094
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT
      - KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_GROUP_INITIAL_REBALANCE_DELAY_MS=0
    healthcheck:
      test: [CMD, /opt/bitnami/kafka/bin/kafka-topics.sh, --bootstrap-server, "kafka:9092", --list]
volumes:
  data:
x-test:
  bootstrap: localhost:9094
  log: [dir=/bitnami/kafka/data]
