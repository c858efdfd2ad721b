#!/bin/sh
# The entry point of Bitnami's image. The setup that it stands for is part of run.sh here.
exec "$@"
