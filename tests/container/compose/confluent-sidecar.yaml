# A wrapper that writes a file before it starts the node, and a container that stays up for running tools.
services:
  kafka:
    image: corelog
    command: bash -c 'echo client.id=admin > client.properties && exec /etc/confluent/docker/run'
    ports: ["9092:9092"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
  client:
    image: corelog
    init: true
    depends_on:
      kafka: {condition: service_healthy}
    command: bash -c 'kafka-topics --bootstrap-server kafka:29092 --create --topic orders && sleep infinity'
x-test:
  log: [Created topic orders]
