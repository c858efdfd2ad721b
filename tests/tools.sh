# shellcheck shell=bash
# The programs that parts of tests/run need. A missing one is fetched into the cache if it works from there without root.

TOOLS=${PEER_HOME:-${XDG_CACHE_HOME:-$HOME/.cache}/corelog-peer}/tools
[[ :$PATH: == *:$TOOLS/bin:* ]] || export PATH=$PATH:/usr/sbin:$TOOLS/bin

# Prints nothing if Debian has no package of the program.
debian_package() {
  case $1 in
    cc | c++ | make) echo build-essential;;
    strip) echo binutils;;
    java | javac) echo default-jdk-headless;;
    vgdb) echo valgrind;;
    mvn) echo maven;;
    node) echo nodejs;;
    go) echo golang-go;;
    python3) echo python3 python3-venv;;
    kinit) echo krb5-user;;
    krb5kdc | kdb5_util) echo krb5-kdc;;
    kadmin.local) echo krb5-admin-server;;
    busybox) echo busybox-static;;
    nc.openbsd) echo netcat-openbsd;;
    docker | dockerd) echo docker.io;;
    # Debian 12 has only Compose 1.
    docker-compose) ;;
    ip) echo iproute2;;
    ps) echo procps;;
    dpkg-deb | dpkg-shlibdeps) echo dpkg-dev;;
    qemu-system-x86_64) echo qemu-system-x86 ovmf;;
    depmod) echo kmod;;
    keycloak | apicurio) ;;
    mcopy) echo mtools;;
    mkfs.fat) echo dosfstools;;
    mkfs.ext4) echo e2fsprogs;;
    fsfreeze | fallocate) echo util-linux;;
    losetup) echo mount;;
    sfdisk) echo fdisk;;
    xz) echo xz-utils;;
    systemd-analyze) echo systemd;;
    man) echo man-db;;
    aarch64-linux-gnu-gcc) echo gcc-aarch64-linux-gnu;;
    qemu-aarch64) echo qemu-user;;
    mkfs.xfs) echo xfsprogs;;
    musl-gcc) echo musl-tools;;
    tinyproxy) echo tinyproxy-bin;;
    minio | azurite-blob) ;;
    cargo | cargo-deny | rustup | helm | etcd | kube-apiserver | weed | apt-get | */*) ;;
    *) echo "$1";;
  esac
}

# write_launcher NAME PROGRAM [LINE...]: the lines prepare the environment of that program alone.
write_launcher() {
  local launcher=$TOOLS/bin/$1
  [ -x "$2" ] || return
  { printf '%s\n' '#!/usr/bin/env bash' "${@:3}"; printf 'exec %q "$@"\n' "$2"; } > "$launcher.new" &&
    chmod +x "$launcher.new" && mv "$launcher.new" "$launcher"
}

# unpack_debian PACKAGE PATH_IN_PACKAGE: also unpacks the dependencies that this system lacks.
unpack_debian() {
  local deb apt=(apt-get -qq -o "Dir::State::lists=$TOOLS/apt/lists" -o "Dir::Cache=$TOOLS/apt" -o Debug::NoLocking=1)
  [ ! -e "$TOOLS/debian/$2" ] || return 0
  mkdir -p "$TOOLS"/apt/{lists,archives}/partial
  "${apt[@]}" update
  "${apt[@]}" install --download-only --reinstall --no-install-recommends "$1" || return
  for deb in "$TOOLS"/apt/archives/*.deb; do dpkg-deb -x "$deb" "$TOOLS/debian" && rm "$deb" || return; done
}

# fetch_debian NAME PATH_IN_PACKAGE [LINE...]
fetch_debian() {
  local root=$TOOLS/debian libraries
  unpack_debian "$(debian_package "$1")" "$2" || return
  libraries=$(printf '%s:' "$root"{/usr,}/lib/"$(uname -m)"-linux-gnu{,/pulseaudio})
  write_launcher "$1" "$root/$2" "$(printf 'export LD_LIBRARY_PATH=%q' "${libraries%:}")" "${@:3}"
}

# fetch_keycloak VERSION: also runs its build step, which would otherwise slow down every start.
fetch_keycloak() {
  local home=$TOOLS/keycloak-$1 archive=$TOOLS/keycloak-quarkus-dist-$1.tar.gz
  local options="-Xmx700m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
  # Keycloak would look for SSSD on the host's D-Bus, which a network namespace does not hide.
  local bus=unix:path=$home/no-bus
  (cd "$TOOLS" && mvn -q -B dependency:copy "-Dartifact=org.keycloak:keycloak-quarkus-dist:$1:tar.gz" -DoutputDirectory=.) &&
    tar -xzf "$archive" -C "$TOOLS" --no-same-owner && rm "$archive" &&
    JAVA_OPTS=$options DBUS_SYSTEM_BUS_ADDRESS=$bus unshare -Urn "$home/bin/kc.sh" build --db=dev-mem || return
  write_launcher keycloak "$home/bin/kc.sh" "$(printf 'export JAVA_OPTS=%q DBUS_SYSTEM_BUS_ADDRESS=%q' "$options" "$bus")"
}

# fetch_apicurio VERSION: the arguments of its launcher are options of the JVM.
fetch_apicurio() {
  local home=$TOOLS/apicurio-$1 archive=$TOOLS/apicurio-registry-app-$1-all.tar.gz
  (cd "$TOOLS" && mvn -q -B dependency:copy "-Dartifact=io.apicurio:apicurio-registry-app:$1:tar.gz:all" -DoutputDirectory=.) &&
    mkdir -p "$home" && tar -xzf "$archive" -C "$home" --no-same-owner && rm "$archive" || return
  write_launcher apicurio /usr/bin/env \
    "$(printf 'set -- java -Xmx700m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "$@" -jar %q' "$home/quarkus-run.jar")"
}

# fetch_conda NAME PACKAGE
fetch_conda() {
  local prefix=$TOOLS/conda/$2
  [ -x "$prefix/bin/$1" ] || micromamba create -y -q -p "$prefix" -c conda-forge "$2" || return
  write_launcher "$1" "$prefix/bin/$1"
}

# fetch_npm NAME PACKAGE
fetch_npm() {
  local prefix=$TOOLS/npm/$1
  [ -x "$prefix/node_modules/.bin/$1" ] || npm install --prefix "$prefix" --ignore-scripts --no-audit --no-fund "$2" || return
  write_launcher "$1" "$prefix/node_modules/.bin/$1"
}

fetch_tool() {
  case $1 in
    kcat | shellcheck | kinit | prometheus | vgdb) fetch_debian "$1" "usr/bin/$1";;
    chromium) fetch_debian "$1" usr/lib/chromium/chromium;;
    valgrind) fetch_debian "$1" usr/bin/valgrind.bin "$(printf 'export VALGRIND_LIB=%q' "$TOOLS/debian/usr/libexec/valgrind")";;
    krb5kdc | kdb5_util | kadmin.local)
      printf '[dbmodules]\ndb_module_dir = %s\n' "$TOOLS/debian/usr/lib/$(uname -m)-linux-gnu/krb5/plugins/kdb" > "$TOOLS/kdb.conf"
      fetch_debian "$1" "usr/sbin/$1" "$(printf 'export KRB5_CONFIG+=:%q' "$TOOLS/kdb.conf")";;
    # No program, but the plugin with which kcat uses Kerberos.
    libsasl2-modules-gssapi-mit)
      local plugins
      plugins=usr/lib/$(uname -m)-linux-gnu/sasl2
      [ -e "/$plugins/libgssapiv2.so" ] || [ -e /usr/lib64/sasl2/libgssapiv2.so ] ||
        { unpack_debian "$1" "$plugins/libgssapiv2.so" && export SASL_PATH=$TOOLS/debian/$plugins; };;
    weed) fetch_conda "$1" seaweedfs;;
    minio) fetch_conda "$1" minio-server;;
    tinyproxy) fetch_debian "$1" "usr/bin/$1";;
    azurite-blob) fetch_npm "$1" azurite@3.38.0;;
    cargo-deny) fetch_conda "$1" "$1" || cargo install -q --locked --root "$TOOLS" "$1";;
    docker-compose) fetch_conda "$1" "$1";;
    etcd) fetch_conda "$1" "$1";;
    kube-apiserver) fetch_conda "$1" kubernetes-server;;
    helm) fetch_conda "$1" kubernetes-helm;;
    keycloak) fetch_keycloak 26.7.3;;
    apicurio) fetch_apicurio 3.3.3;;
    *) return 1;;
  esac
}

# want PROGRAM...: fetches the missing ones, unless IS_OFFLINE is set. Those that it cannot get are left in $missing and
# added to $MISSING_FILE.
want() {
  local tool
  missing=""
  for tool in "$@"; do
    command -v "$tool" > /dev/null ||
      { [ -z "${IS_OFFLINE:-}" ] && mkdir -p "$TOOLS/bin" &&
        { flock 9 && fetch_tool "$tool"; } 9> "$TOOLS/lock" >> "$TOOLS/fetch.log" 2>&1; } ||
      missing+=" $tool"
  done
  echo "$missing" >> "${MISSING_FILE:-/dev/null}"
}

skip() { echo "$*" > "$REASON_FILE"; exit 77; }

# need PROGRAM...: the same, and ends the part as skipped unless all are there.
need() {
  want "$@"
  [ -z "$missing" ] || skip "missing:$missing"
}

# Reads the names of missing programs, and prints how to install them.
print_install_command() {
  local tool package packages=() others=()
  while read -r tool; do
    package=$(debian_package "$tool")
    if [ -n "$package" ]; then packages+=("$package"); else others+=("$tool"); fi
  done < <(tr ' ' '\n' | grep . | sort -u)
  [ ${#others[@]} = 0 ] || echo "Missing, and not in Debian (see docs/internals/testing.md): ${others[*]}"
  [ ${#packages[@]} = 0 ] ||
    echo "To run the skipped tests: sudo apt-get install $(printf '%s\n' "${packages[@]}" | sort -u | paste -sd ' ')"
}
