#!/bin/sh
exec /usr/bin/corelog strimzi run
