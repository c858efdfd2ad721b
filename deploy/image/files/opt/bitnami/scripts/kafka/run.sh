#!/bin/sh
# The command of Bitnami's image.
exec corelog start --from-env
