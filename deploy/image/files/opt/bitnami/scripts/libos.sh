# shellcheck shell=bash
# Scripts for Bitnami's image source this file for retry_while.
# shellcheck source=deploy/image/files/opt/bitnami/scripts/libkafka.sh
. /opt/bitnami/scripts/libkafka.sh
