# One listener for the host and one for other containers, JVM variables, a health check and a container that creates topics.
services:
  kafka:
    image: corelog
    hostname: broker
    ports: ["9092:9092"]
    environment:
      CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker:29093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
      KAFKA_HEAP_OPTS: -Xmx512m
      KAFKA_OPTS: -javaagent:/opt/jmx_exporter.jar=7071:/opt/kafka.yml
      JMX_PORT: 9999
    healthcheck:
      test: [CMD-SHELL, "./opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 > /dev/null 2>&1"]
  topics:
    image: corelog
    restart: "no"
    depends_on:
      kafka: {condition: service_healthy}
    entrypoint: [/bin/sh, -c]
    command:
      - for topic in orders payments; do /opt/kafka/bin/kafka-topics.sh --bootstrap-server broker:19092 --create --topic $$topic; done
x-test:
  log:
    - serving a port of the Java options.*:9999
    - variable=KAFKA_HEAP_OPTS hint=
    - cannot open the jmx-exporter listener.*/opt/kafka.yml
    - Created topic payments
