# shellcheck shell=bash disable=SC2034 # the caller reads them
# The paths of Bitnami's image. They are not exported, since a node would take them for settings.
KAFKA_BASE_DIR=/opt/bitnami/kafka
KAFKA_HOME=$KAFKA_BASE_DIR
KAFKA_CONF_DIR=$KAFKA_BASE_DIR/config
KAFKA_CONF_FILE=${KAFKA_CONF_FILE:-$KAFKA_CONF_DIR/server.properties}
KAFKA_CERTS_DIR=$KAFKA_CONF_DIR/certs
KAFKA_VOLUME_DIR=${KAFKA_VOLUME_DIR:-/bitnami/kafka}
KAFKA_DATA_DIR=$KAFKA_VOLUME_DIR/data
