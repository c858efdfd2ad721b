#!/bin/sh
# Runs Corelog through the link of this script's name without .sh.
script=$0
[ ! -L "$script" ] || script=$(readlink -f -- "$script")
exec "$(dirname -- "$script")/@TOOL@" "$@"
