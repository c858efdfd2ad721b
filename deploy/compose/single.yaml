# One node. Clients on this machine use localhost:9092, and other containers kafka:19092.
#   docker compose -f deploy/compose/single.yaml up
name: corelog
services:
  kafka:
    image: corelog
    build: {context: ../.., dockerfile: deploy/Containerfile}
    read_only: true
    stop_grace_period: 330s
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9404:9404", "127.0.0.1:9405:9405"]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,INTERNAL://kafka:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
      # The web console, at http://localhost:9404/console/. It shows records, so keep that port on 127.0.0.1.
      KAFKA_CORELOG_CONSOLE_REMOTE: "true"
      # Metrics and health checks without the web console of port 9404.
      KAFKA_CORELOG_METRICS_LISTENER: 0.0.0.0:9405
volumes:
  data:
