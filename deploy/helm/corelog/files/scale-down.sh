#!/usr/bin/env bash
# Makes the release's brokers match REPLICAS: decommissions those whose index is REPLICAS or higher, and cancels what an earlier
# hook began for a lower one. The arguments go to `corelog cluster decommission`; --no-wait means that the pods have not changed yet.
# It connects as the nodes do, to the inter-broker listener. templates/scale-down.yaml sets the variables.
set -euo pipefail
: "${REPLICAS:?}" "${POOL:?}" "${DOMAIN:?}" "${BOOTSTRAP:?}" "${CLIENT_PROPERTIES:?}" "${SHRINKS:?}"

password=${NODE_PASSWORD:-}
password=${password//\\/\\\\}
password=${password//\"/\\\"}
export JAAS="org.apache.kafka.common.security.scram.ScramLoginModule required username=\"node\" password=\"$password\";"

tool() { corelog "$@" --bootstrap-server "$BOOTSTRAP" --command-config <(echo "$CLIENT_PROPERTIES"); }

# The ids below REPLICAS whose decommission a hook began, and that are not in use again. An operator's own has no owner.
owned() {
  local key
  tool configs --describe --entity-type brokers --entity-default | while IFS='= ' read -r key _; do
    if [[ $key =~ ^corelog\.moves\.owner/([0-9]+)/helm$ ]] && ((BASH_REMATCH[1] < REPLICAS)); then echo "${BASH_REMATCH[1]}"; fi
  done
}

# state_of ID: prints nothing unless that pod is a registered broker.
state_of() {
  local id address state
  while read -r id address _ state _; do
    if [[ $id == "$1" && $address == "$POOL-$id.$DOMAIN:9091" ]]; then echo "$state"; fi
  done < <(echo "$status")
}

# keep SECONDS: cancels those decommissions. Only a running broker can be uncordoned, so it waits that long for pods that return.
keep() {
  local end=$((SECONDS + $1)) status=$status ids id state kept absent
  while :; do
    ids=$(owned) || echo "The decommissions of earlier hooks could not be listed." >&2
    kept='' absent=''
    for id in $ids; do
      state=$(state_of "$id")
      [ -z "$state" ] || kept+=,$id
      [ "$state" = up ] || absent+=,$id
    done
    if [ -z "$absent" ] || ((SECONDS >= end)); then break; fi
    sleep 2
    status=$(tool cluster status || true)
  done
  [ -z "$kept" ] || tool cluster decommission --cancel --broker "${kept#,}" --timeout 60000 || return
  [ -z "$absent" ] || echo "Not running, so cordoned until the balancer or the next hook sees them: brokers ${absent#,}."
}

# The exit code is the cluster's health, which does not matter here.
status=$(tool cluster status || true)
if [ -z "$status" ]; then
  # An upgrade or a rollback that removes no pod must be able to repair a cluster that is down.
  if [ "$SHRINKS" != true ] && [[ $(nc -z -w 2 "$POOL-$REPLICAS.$DOMAIN" 9091 2>&1 || true) == *getaddrinfo* ]]; then
    echo "The cluster does not respond, and there is no pod $POOL-$REPLICAS to remove."
    exit 0
  fi
  echo "The cluster does not respond, so no broker can be removed." >&2
  exit 1
fi

if [[ " $* " == *" --no-wait "* ]]; then
  # The change may be the repair that the cluster needs. The second hook retries.
  keep 0 || echo "The decommissions of an earlier hook could not be cancelled." >&2
else
  keep 120
fi

leaving=
while read -r id address _; do
  if [[ $id =~ ^[0-9]+$ && $address == "$POOL-$id.$DOMAIN:9091" ]] && ((id >= REPLICAS)); then leaving+=,$id; fi
done < <(echo "$status")
if [ -z "$leaving" ]; then
  echo "No broker leaves the cluster."
  exit 0
fi
exec corelog cluster decommission --bootstrap-server "$BOOTSTRAP" --command-config <(echo "$CLIENT_PROPERTIES") --broker "${leaving#,}" --owner helm "$@"
