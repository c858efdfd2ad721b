#!/bin/sh
# The entry point of Apache's image. It prepares the trust store of a JVM, which this image lacks.
exec "$@"
