#!/bin/sh
exec /usr/bin/corelog strimzi ready
