# shellcheck shell=bash
# The functions that the init container and the provisioning job of Bitnami's chart call, and copies of its entry point.

info() { echo "INFO $*" >&2; }
warn() { echo "WARN $*" >&2; }
error() { echo "ERROR $*" >&2; }
debug() { if is_boolean_yes "${BITNAMI_DEBUG:-}"; then echo "DEBUG $*" >&2; fi; }
print_welcome_page() { :; }

is_boolean_yes() { [[ ${1:-} =~ ^(1|[Yy][Ee][Ss]|[Tt][Rr][Uu][Ee])$ ]]; }
is_empty_value() { [ -z "${1:-}" ]; }

# retry_while COMMAND [ATTEMPTS [SECONDS]]: runs the command until it succeeds.
retry_while() {
  local words left=${2:-12}
  read -ra words <<< "$1"
  until "${words[@]}"; do
    ((--left > 0)) || return 1
    sleep "${3:-5}"
  done
}

# replace_in_file FILE REGEX TEXT: the text is often a password, so it is literal unless the regex has a group.
replace_in_file() {
  local text=$3 edited separator=$'\037'
  [[ $2 == *'('* ]] || text=$(sed -e 's/[\\&]/\\&/g' -e '$!s/$/\\/' <<< "$text")
  edited=$(sed -E "s$separator$2$separator$text${separator}g" "$1") || return
  printf '%s\n' "$edited" > "$1"
}

# kafka_common_conf_set FILE KEY VALUE: replaces the key's assignment, with its continuation lines.
kafka_common_conf_set() {
  local line kept="" is_continued=false is_replaced=false
  while IFS= read -r line || [ -n "$line" ]; do
    if ! $is_continued; then
      if [[ $line =~ ^[[:space:]]*"$2"[[:space:]=:] ]]; then is_replaced=true; else is_replaced=false; fi
    fi
    $is_replaced || kept+=$line$'\n'
    if [[ $line =~ (^|[^\\])(\\\\)*\\$ ]]; then is_continued=true; else is_continued=false; fi
  done < "$1" || return
  printf '%s%s=%s\n' "$kept" "$2" "$3" > "$1"
}

# kafka_server_conf_set KEY VALUE
kafka_server_conf_set() {
  kafka_common_conf_set "${KAFKA_CONF_FILE:-/opt/bitnami/kafka/config/server.properties}" "$@"
}
