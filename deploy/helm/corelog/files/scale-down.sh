#!/usr/bin/env bash
# Decommissions the release's brokers whose index is REPLICAS or higher. The arguments go to `corelog cluster decommission`.
# It connects as the nodes do, to the inter-broker listener. templates/scale-down.yaml sets the variables.
set -euo pipefail
: "${REPLICAS:?}" "${POOL:?}" "${DOMAIN:?}" "${BOOTSTRAP:?}" "${CLIENT_PROPERTIES:?}" "${SHRINKS:?}"

password=${NODE_PASSWORD:-}
password=${password//\\/\\\\}
password=${password//\"/\\\"}
export JAAS="org.apache.kafka.common.security.scram.ScramLoginModule required username=\"node\" password=\"$password\";"

# The exit code is the cluster's health, which does not matter here.
status=$(corelog cluster status --bootstrap-server "$BOOTSTRAP" --command-config <(echo "$CLIENT_PROPERTIES") || true)
if [ -z "$status" ]; then
  # An upgrade or a rollback that removes no pod must be able to repair a cluster that is down.
  if [ "$SHRINKS" != true ] && [[ $(nc -z -w 2 "$POOL-$REPLICAS.$DOMAIN" 9091 2>&1 || true) == *getaddrinfo* ]]; then
    echo "The cluster does not respond, and there is no pod $POOL-$REPLICAS to remove."
    exit 0
  fi
  echo "The cluster does not respond, so no broker can be removed." >&2
  exit 1
fi

leaving=
while read -r id address _; do
  if [[ $id =~ ^[0-9]+$ && $address == "$POOL-$id.$DOMAIN:9091" ]] && ((id >= REPLICAS)); then leaving+=,$id; fi
done < <(echo "$status")
if [ -z "$leaving" ]; then
  echo "No broker leaves the cluster."
  exit 0
fi
exec corelog cluster decommission --bootstrap-server "$BOOTSTRAP" --command-config <(echo "$CLIENT_PROPERTIES") --broker "${leaving#,}" "$@"
