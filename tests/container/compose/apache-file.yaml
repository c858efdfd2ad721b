# A mounted file with a dynamic quorum, and a variable over it.
services:
  kafka:
    image: corelog
    read_only: true
    ports: ["9092:9092"]
    volumes: ["./server.properties:/mnt/shared/config/server.properties:ro"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092,CONTROLLER://kafka:9093
    healthcheck:
      test: [CMD, /opt/kafka/bin/kafka-cluster.sh, cluster-id, --bootstrap-server, "localhost:9092"]
x-test:
  log: [nodeId=7]
