#!/bin/sh
exec /usr/bin/corelog strimzi live
