# shellcheck shell=bash
# Steps that the package tests share. They need only bash and coreutils, so they also run in a minimal root.
set -euo pipefail

fail() { echo "FAILED: $*" >&2; exit 1; }
pass() { echo "ok: $*"; }
# same WHAT EXPECTED FOUND
same() { [ "$2" = "$3" ] || fail "$1: expected '$2', found '$3'"; }

# wait_for WHAT COMMAND...
wait_for() {
  local what=$1 deadline=$((SECONDS + 120))
  shift
  until "$@" > /dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "timed out waiting for $what"
    sleep 0.2
  done
}

free_ports() {
  python3 -c '
import socket
sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]
print(*(it.getsockname()[1] for it in sockets))'
}

# produce TOOL_PREFIX TOOL_SUFFIX ADDRESS RECORD
produce() {
  "$1"topics"$2" --bootstrap-server "$3" --create --if-not-exists --topic packaged > /dev/null
  echo "$4" | "$1"console-producer"$2" --bootstrap-server "$3" --topic packaged
}

# expect_records TOOL_PREFIX TOOL_SUFFIX ADDRESS RECORD...
expect_records() {
  same records "${*:4}" "$("$1"console-consumer"$2" --bootstrap-server "$3" --topic packaged --from-beginning \
    --max-messages $(($# - 3)) --timeout-ms 60000 | xargs)"
}

# configure FILE DATA_DIR PORT CONTROLLER_PORT: edits a sample file as a playbook would, and keeps it on loopback.
configure() {
  sed -i -e "s|^log.dirs=.*|log.dirs=$2|" -e 's|//:|//localhost:|g' -e "s/:9092/:$3/g; s/:9093/:$4/g" "$1"
  echo corelog.admin.listener= >> "$1"
}

# serve_from_tarball HOME DATA_DIR ADDRESS [COMMAND...]: Kafka's quick start, with COMMAND in front of format and start.
serve_from_tarball() {
  local home=$1 data=$2 address=$3 bin=$1/bin
  shift 3
  "$@" "$bin/kafka-storage.sh" format --standalone -t "$(sh "$bin/kafka-storage.sh" random-uuid)" \
    -c "$home/config/server.properties" > /dev/null
  "$@" "$bin/kafka-server-start.sh" -daemon "$home/config/server.properties"
  wait_for "the start" grep -q 'Kafka Server started' "$home/logs/server.log"
  grep -q 'Kafka Server started' "$home/logs/kafkaServer.out"
  produce "$bin/kafka-" .sh "$address" one
  expect_records "$bin/kafka-" "" "$address" one
  "$bin/kafka-server-stop.sh"
  wait_for "a clean shutdown" test -e "$data/.kafka_cleanshutdown" -a ! -e "$data/.lock"
}
