# Users from variables, and PEM files in the certs directory.
services:
  kafka:
    image: corelog
    command: /opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh
    ports: ["9092:9092"]
    volumes: ["./certificates:/opt/bitnami/kafka/config/certs:ro"]
    environment:
      - KAFKA_CFG_NODE_ID=0
      - KAFKA_CFG_PROCESS_ROLES=controller,broker
      - KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093
      - KAFKA_CFG_LISTENERS=SASL_SSL://:9092,CONTROLLER://:9093
      - KAFKA_CFG_ADVERTISED_LISTENERS=SASL_SSL://localhost:9092
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_SSL
      - KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN
      - KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN
      - KAFKA_CFG_GROUP_INITIAL_REBALANCE_DELAY_MS=0
      - KAFKA_CONTROLLER_USER=controller
      - KAFKA_CONTROLLER_PASSWORD=controller-secret
      - KAFKA_INTER_BROKER_USER=broker
      - KAFKA_INTER_BROKER_PASSWORD_FILE=/opt/bitnami/kafka/config/certs/credentials
      - KAFKA_CLIENT_USERS=other,app
      - KAFKA_CLIENT_PASSWORDS=other-secret,app-secret
      - KAFKA_CLIENT_LISTENER_NAME=SASL_SSL
      - KAFKA_TLS_TYPE=PEM
x-test:
  properties: {security.protocol: SASL_SSL, ssl.ca.location: ca.crt, sasl.mechanism: SCRAM-SHA-256, sasl.username: app, sasl.password: app-secret}
  rejected: {sasl.password: other-secret}
