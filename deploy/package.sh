# shellcheck shell=bash disable=SC2034 # the builders read the variables
# What build-deb and build-tarball share: their options, the binary and its version, and a directory to stage files in.
# It leaves the caller at the top of the repository.
set -euo pipefail
umask 022

fail() { echo "${0##*/}: $*" >&2; exit 1; }
usage() {
  sed -n '/^# shellcheck/q; s/^# //p' "$0"
  cat << EOF

Usage: deploy/${0##*/} [--binary FILE] [--out DIR]${has_kafka_name:+ [--kafka-name] [--top-dir NAME]}

  --binary FILE  Package this binary, which must run here; also CORELOG_BIN.
                 Default: that of deploy/build-binary
  --out DIR      Where the package goes. Default: target
EOF
  [ -z "${has_kafka_name:-}" ] || cat << EOF
  --kafka-name   Name the file and its top directory as Kafka's are named: kafka_2.13-KAFKA_VERSION
  --top-dir NAME Name them NAME.tgz and NAME, such as kafka_2.13-3.9.1 for a playbook that pins a version
EOF
}
need() { for tool in "$@"; do command -v "$tool" > /dev/null || fail "$tool is not installed"; done; }

binary=${CORELOG_BIN:-} out="" top="" is_kafka_name=false
while [ $# -gt 0 ]; do
  case $1 in
    --binary) [ -n "${2:-}" ] || fail "--binary needs a file"; binary=$2; shift 2;;
    --out) [ -n "${2:-}" ] || fail "--out needs a directory"; out=$2; shift 2;;
    --kafka-name) [ -n "${has_kafka_name:-}" ] || fail "$1 is only for the tarball"; is_kafka_name=true; shift;;
    --top-dir)
      [ -n "${has_kafka_name:-}" ] || fail "$1 is only for the tarball"
      [[ ${2:-} =~ ^[[:alnum:]][[:alnum:]._+-]*$ ]] || fail "--top-dir needs a name of letters, digits and . _ + -"
      top=$2; shift 2;;
    --help | -h) usage; exit 0;;
    *) fail "unexpected argument '$1'; see --help";;
  esac
done
[ -z "$binary" ] || binary=$(realpath -m -- "$binary")
[ -z "$out" ] || out=$(realpath -m -- "$out")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=$(realpath -m -- "${CARGO_TARGET_DIR:-target}")
out=${out:-$target}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# install_binary PATH: builds it if none was given, and sets version, commit and SOURCE_DATE_EPOCH.
install_binary() {
  [ -n "$binary" ] || binary=$(deploy/build-binary)
  [[ -f $binary && -x $binary ]] || fail "$binary is not an executable file"
  [[ $("$binary" --version) =~ ^corelog\ ([^ ]+)\ .*\ commit\ ([0-9a-z]+)$ ]] ||
    fail "$binary --version does not name a Corelog version and commit"
  version=${BASH_REMATCH[1]} commit=${BASH_REMATCH[2]}
  # With the commit's time on every file, one binary always gives the same package.
  SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git show -s --format=%ct "$commit" -- 2> /dev/null || date +%s)}
  export SOURCE_DATE_EPOCH
  mkdir -p "${1%/*}" "$out"
  strip --remove-section=.comment -o "$1" "$binary"
  chmod 755 "$1"
}

# install_help SHARE: man pages and completions, from the binary's own help.
install_help() {
  "$binary" generate man "$1/man/man1"
  mkdir -p "$1"/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
  "$binary" generate bash > "$1/bash-completion/completions/corelog"
  "$binary" generate zsh > "$1/zsh/vendor-completions/_corelog"
  "$binary" generate fish > "$1/fish/vendor_completions.d/corelog.fish"
}

# link_tools DIR TARGET: Kafka's script names, as relative links.
link_tools() {
  "$binary" link-tools "$1" | while IFS= read -r link; do ln -sfn "$2" "$link"; done
}
