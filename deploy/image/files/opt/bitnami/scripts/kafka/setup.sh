#!/bin/sh
# The setup step of Bitnami's image. The start reads the variables, so this only leaves a file that callers can edit.
touch /opt/bitnami/kafka/config/server.properties 2> /dev/null || true
