#!/bin/sh
# The command of Bitnami's image.
exec /usr/lib/kafka/corelog start --from-env
