# Client certificates, with the stores and their passwords in the secrets directory.
services:
  kafka:
    image: corelog
    ports: ["9093:9093"]
    volumes: ["./certificates:/etc/kafka/secrets:ro"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: SSL://:9093,SSL-INTERNAL://:19093,CONTROLLER://:29093
      KAFKA_ADVERTISED_LISTENERS: SSL://localhost:9093,SSL-INTERNAL://kafka:19093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: SSL:SSL,SSL-INTERNAL:SSL,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: SSL-INTERNAL
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:29093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
      KAFKA_SSL_KEYSTORE_FILENAME: node.p12
      KAFKA_SSL_KEYSTORE_CREDENTIALS: credentials
      KAFKA_SSL_KEY_CREDENTIALS: credentials
      KAFKA_SSL_TRUSTSTORE_FILENAME: ca.crt
      KAFKA_SSL_TRUSTSTORE_TYPE: PEM
      KAFKA_SSL_CLIENT_AUTH: required
      KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM: ""
x-test:
  bootstrap: localhost:9093
  properties: {security.protocol: SSL, ssl.ca.location: ca.crt, ssl.certificate.location: tls.crt, ssl.key.location: tls.key}
  rejected: {security.protocol: PLAINTEXT}
