# shellcheck shell=bash disable=SC2034 # tests/run reads the lists
# The parts of tests/run: their names, their tiers and their commands. docs/internals/testing.md says what each shows.

# shellcheck source=tests/tools.sh
. tests/tools.sh

# These need only Rust and a C compiler.
DEFAULT="fmt test it sim"
# In the order in which they start. The slowest of those that need the binary come first.
CI_PARTS="build fmt lint test clippy fuzz cases smoke browser exchange it answers clients cluster tools transactions programs
  secured mechanisms consoles container budgets packages no-io-uring deny sim"
# The default tier has all of these in `it` and `sim`.
QUICK_ONLY="startup seeds"
QUICK="fmt lint test clippy $QUICK_ONLY"
CPU_BOUND="fmt lint test sim clippy fuzz seeds"
NEEDS_BUILD="cases smoke clients exchange it cluster tools transactions programs secured mechanisms consoles answers container budgets
  packages browser no-io-uring"
# These have only long parts, which run when they are named or with --full.
LONG_ONLY="strimzi prometheus jmx quotas suites kafka-tests appliance bench memory machines year soak migrate system services"
SYSTEM_PARTS=$(awk '/^[a-z]/ && $1 != "skip" && $1 != "xfail" && !seen[$1]++ { print "system:" $1 }' tests/system/methods.txt)
# These judge rates or pauses, so they run last and alone. So do the takeovers and the mixed resizes: a Kafka
# coordinator that is replaced while it is short of CPU fences producers, also in a cluster without Corelog
# (`compat cluster roll-kafka`).
NEEDS_QUIET="quotas:all bench:agreement bench:capacity soak:healthy cluster:on-off cluster:duplicates cluster:routine cluster:slow-requests
  cluster:takeover cluster:takeover-4.0 cluster:takeover-3.9 cluster:takeover-secured cluster:resize-kafka cluster:resize-mixed
  migrate:3.6 migrate:3.9 migrate:4.4 it:saturation it:slow-requests it:uptime prometheus:budget $SYSTEM_PARTS"
# The long parts that a release must pass, as patterns: about six hours. The simulator, crashes, upgrades and takeovers
# are here whole, and Kafka's suites as a sample. The others repeat these, or test what seldom changes.
RELEASE_PASS="sim:* cluster:* exchange:* migrate:* soak:* appliance:* bench:* quotas:* packages:debian
  machines:*
  it:group-crash it:faults it:kills-* it:saturation it:queue it:balancing it:slow-requests it:accidents it:uptime it:budgets
  clients:java clients:librdkafka clients:franz clients:sarama clients:rejections services:*
  cases:slow answers:all smoke:scram transactions:all programs:pipeline programs:streams programs:connect
  tools:ours tools:cluster container:* strimzi:switch browser:all prometheus:* jmx:clients suites:kgo
  kafka-tests:own-cluster kafka-tests:own-produce-fetch kafka-tests:own-transactions kafka-tests:own-quorum
  kafka-tests:own-requests kafka-tests:own-groups-848 kafka-tests:tools system:upgrade system:transactions"
# The weekly workflow runs all other long parts. These need a Debian host, or compare rates, which a shared host distorts.
# A release makes the builds of packages:pgo itself.
NOT_WEEKLY="appliance:* bench:* quotas:* packages:debian packages:pgo container:docker machines:linux-*"
# The broker under test. TESTED_BINARY names one that is already built, such as that of the packages.
BINARY=$(realpath -sm "${TESTED_BINARY:-target/release/corelog}")
KERBEROS=(kinit krb5kdc kdb5_util kadmin.local)
# The prefixes of the simulator's variables, such as ROUGH_SEEDS.
WORKLOADS="SIM GROUPS TRANSACTIONS CRASHES DAMAGES SECURITY ROUGH ROT REPAIR FULL CALM TWICE SHARE TIERED POWER DAYS BALANCE
  FAILOVER HUNG STUCK MODES REPLACED REMOVED CUT SLICED CHANGES"

has() { [[ " ${1//$'\n'/ } " == *" $2 "* ]]; }

# matches PATTERNS PART
matches() {
  local pattern patterns
  read -rd '' -a patterns <<< "$1"
  # shellcheck disable=SC2053 # it is a pattern
  for pattern in "${patterns[@]}"; do [[ $2 != $pattern ]] || return 0; done
  return 1
}

# Prints the arguments of tests/run for each job of the weekly workflow: one line for a group.
weekly_jobs() {
  local part
  local -A jobs=()
  for part in $(long_parts); do matches "$NOT_WEEKLY" "$part" || jobs[${part%%:*}]+=" --only $part"; done
  printf '%s\n' "${jobs[@]# }" | sort
}

# In the order in which they start, the longest lanes first.
long_parts() {
  printf '%s\n' \
    sim:{node,groups,transactions,crashes,directories,cluster,failover,on-off,share,tiered,days,balance,bugs} \
    appliance:{qemu,network,management,changes,disks,board,sickness,tuning,rolling} \
    cluster:upgrade packages:{pgo,pgo-script,debian,cargo-install,targets} \
    kafka-tests:{transactions,topics-admin,configs,quotas,tools,acl,sasl-ssl} \
    kafka-tests:{produce-fetch,requests,quorum,groups,groups-848,share,streams,tools-groups,connect} \
    kafka-tests:{own-cluster,tiered} kafka-tests:own-{transactions,topics-admin,configs,quotas,tools,acl,sasl-ssl-{1..3}} \
    kafka-tests:own-{produce-fetch,requests,quorum,groups,groups-848,share,streams,tools-groups} \
    cluster:{moves,moves-mixed,resize,resize-kafka,resize-mixed,skew,skew-kafka,slow-requests} \
    cluster:{kills-{1..4},roll,broker,controllers,voter,takeover,takeover-4.0,takeover-3.9,takeover-secured,failover,on-off,duplicates,routine,groups,tiered} \
    soak:{cluster,healthy} \
    it:{group-crash,accidents,budgets,faults,kills-1,kills-2,kills-far,saturation,queue,balancing,glommio,limits,slow-requests,uptime} \
    year:{test,sim,it} \
    clients:{java,librdkafka,kafka-python,franz,sarama,kafkajs,platformatic,rejections} \
    exchange:{turns,untouched,groups,tiered,stop,kill-1,kill-2,older,past} \
    suites:{librdkafka,librdkafka-consumer,sarama,kgo} \
    programs:{pipeline,streams,connect,spring,flink,spark,debezium,mirror} \
    cases:slow answers:all smoke:{all,scram,mtls} transactions:all \
    migrate:{3.6,3.9,4.4} \
    services:{minio,azurite,keycloak,apicurio} \
    tools:{kafka,ours,cluster} \
    container:{all,docker} \
    strimzi:{pod,cluster,switch} \
    browser:{all,scale,dead-letters} \
    prometheus:{all,budget} jmx:clients quotas:all \
    bench:{kafka,agreement,capacity} \
    memory:remote-index \
    machines:{aarch64,linux-6.1,linux-5.10} \
    "$SYSTEM_PARTS" \
    fuzz:{differential,jaas,sasl,jks,subject,path,rules,rmi}
}

# lane PART: parts of one lane never run side by side. They share files or ports, or each fills the CPUs.
lane() {
  case $1 in
    sim:* | packages:* | machines:* | fuzz:* | cluster:upgrade) echo cpu;;
    sim) echo sim;;
    year:*) echo it;;
    strimzi:*) echo container;;
    # This lane stays behind that of one node, and so does not repeat the tests whose cluster is one combined node.
    kafka-tests:own-* | kafka-tests:tiered) echo kafka-clusters;;
    *) if has "$CPU_BOUND" "$1"; then echo cpu; else echo "${1%%:*}"; fi;;
  esac
}

# Every cargo command of the short parts selects corelog too. Cargo then chooses the same features as for the whole
# workspace, and compiles no crate twice. --examples adds those of the dev-dependencies; there are no examples.
build_compat() { cargo build -q -p compat -p corelog --bin compat --examples; }
# The binary, and the programs whose instructions are counted.
build_release() { cargo build -q --release -p corelog -p benches -p turns --bin corelog --bin pattern --bin turns; }
# Those, and the driver of the clients.
build() { build_compat && build_broker; }
build_broker() {
  if [ -z "${TESTED_BINARY:-}" ]; then
    build_release
  else
    local version
    version=$("$BINARY" --version) && echo "TESTED_BINARY=${version##* }" >> "${COUNTS_FILE:-/dev/null}"
  fi
}
# Makes the debug binary the broker under test.
use_debug_binary() { cargo build -q -p corelog --bins --examples && BINARY=$PWD/target/debug/corelog; }
compat() {
  # Cargo would wait for the lock that another part's build holds.
  [ -n "${IS_BUILT:-}" ] || build_compat || return
  CORELOG_BIN=$BINARY target/debug/compat "$@"
}
# Fails if no test ran, as when a filter names a test that has been renamed.
cargo_test() (
  set -o pipefail
  output=$(mktemp) || exit
  trap 'rm "$output"' EXIT
  cargo ${CARGO_RUNNER:+--config "$CARGO_RUNNER"} test -q --no-fail-fast "$@" 2>&1 | tee "$output" || {
    grep -oE '\b[A-Z]+_SEED=[0-9]+' "$output" | sort -u | head -n 5 | sed 's/^/failed:/' >> "${COUNTS_FILE:-/dev/null}"
    exit 1
  }
  grep -q '^running [1-9]' "$output" || { echo "no test ran"; exit 1; }
)
# crate_test CRATE [ARGUMENT...]: all test programs of tests/CRATE, unless the arguments begin with --test.
crate_test() {
  local crate=$1 path targets=()
  shift
  if [ "${1:-}" != --test ]; then
    for path in "tests/$crate"/tests/*/main.rs; do targets+=(--test "$(basename "${path%/*}")"); done
  fi
  cargo_test -p "$crate" -p corelog "${targets[@]}" "$@"
}
it() {
  want weed mkfs.ext4 mkfs.xfs "${KERBEROS[@]}"
  if [ -z "${CLUSTER_FULL:-}" ]; then
    has "$*" -- || set -- "$@" --
    set -- "$@" --skip full::
  fi
  CORELOG_BIN=$BINARY crate_test it "$@"
}
# A sample of plain tests/run on a host without io_uring. Its skips are expected, so the runner does not list them.
without_io_uring() {
  local listed status=0 test CARGO_RUNNER="target.'cfg(unix)'.runner = ['$PWD/target/debug/without-io-uring']"
  tests/without-io-uring true && listed=$(mktemp) || return
  NEEDS_IO_URING='' SKIPS_FILE=$listed cargo_test -p shards -p corelog --test cores --test runtime || status=1
  NEEDS_IO_URING='' SKIPS_FILE=$listed CORELOG_BIN=$BINARY \
    crate_test it --test node -- serving:: the_quick_start_runs || status=1
  for test in configured_runtime_is_used any_number_of_shards_serves; do
    grep -q "$test.*io_uring" "$listed" || { echo "$test has reported no skip"; status=1; }
  done
  rm "$listed"
  if NEEDS_IO_URING=1 cargo_test -p shards -p corelog --test cores configured_runtime_is_used > /dev/null; then
    echo "tests/run --ci would pass without io_uring"; status=1
  fi
  return $status
}
node_budgets() { CORELOG_BIN=$BINARY crate_test it --test cluster full::budgets:: -- --nocapture; }
# far_cluster TEST: a long test across the delayed network.
far_cluster() {
  need_network
  CORELOG_BIN=$BINARY crate_test it --test cluster "full::pipelining::$1" -- --nocapture
}
# real_store SERVER VERSION
real_store() {
  echo "$1=$2" >> "${COUNTS_FILE:-/dev/null}"
  CLUSTER_FULL=1 CORELOG_BIN=$BINARY crate_test it --test cluster "full::stores::$1"
}
container() {
  need runc busybox nc.openbsd ip kcat openssl python3
  unshare --net --mount true 2> /dev/null || skip needs root and namespaces
  CORELOG_BIN=${TESTED_BINARY:-${CORELOG_BIN:-}} tests/container/run "$@"
}
# browser ARGUMENT...: runs Node with the packages of tests/console.
browser() {
  need node npm python3 openssl "${CHROMIUM:-chromium}"
  tests/console/install && CORELOG_BIN=$BINARY node "$@"
}
# browser_tests [NAME...]: all files of tests/console but the named ones.
browser_tests() {
  local path paths=()
  for path in tests/console/*.test.js; do has "$*" "$(basename "$path" .test.js)" || paths+=("$path"); done
  browser --test --test-concurrency=1 --test-reporter=spec "${paths[@]}"
}
need_release() { git cat-file -e '88dfa93c^{commit}' 2> /dev/null || skip needs release 88dfa93c, which a shallow clone lacks; }
need_network() { { unshare --net true && [ -w /dev/net/tun ]; } 2> /dev/null || skip needs root, network namespaces and /dev/net/tun; }
need_mounts() { unshare --mount true 2> /dev/null || skip needs root to mount small disks; }
# count VARIABLE DEFAULT NIGHTLY_VALUE: exports how much a long part runs, unless the caller has, and notes it for its row.
count() {
  local value=$2
  [ "${NIGHTLY:-}" != 1 ] || value=$3
  export "$1=${!1:-$value}"
  echo "$1=${!1}" >> "${COUNTS_FILE:-/dev/null}"
}
# set_workloads SUFFIX VALUE: sets that variable of every workload, unless the caller has.
set_workloads() {
  local workload
  for workload in $WORKLOADS; do [ -v "${workload}_$1" ] || export "${workload}_$1=$2"; done
}
# choose_seeds DEFAULT: with SEEDS=commit every commit runs other seeds, and a number is the first seed.
choose_seeds() {
  local seeds=${SEEDS:-$1}
  [ "$seeds" != commit ] || seeds=$((16#$(git rev-parse --short=12 HEAD || echo 0)))
  echo "SEEDS=$seeds" >> "${COUNTS_FILE:-/dev/null}"
  [ "$seeds" = fixed ] || set_workloads FROM "$seeds"
}
lives() { choose_seeds commit; cargo_test --profile lives -p sim --features bugs "$@"; }
# fuzz TARGET: runs a target of protocol/fuzz under libFuzzer. Without a sanitizer, the stable compiler can instrument it.
fuzz() (
  set -o pipefail
  local host folder=target/fuzz/$1 flags="--cfg fuzzing -Cdebug-assertions -Cpasses=sancov-module" option
  for option in level=4 inline-8bit-counters pc-table trace-compares; do flags+=" -Cllvm-args=-sanitizer-coverage-$option"; done
  host=$(rustc --print host-tuple)
  # With --target, the flags do not apply to build scripts. These targets do not call the codec, which is slow to optimise.
  RUSTFLAGS=$flags cargo build -q --release --manifest-path protocol/fuzz/Cargo.toml --target-dir target/fuzz --target "$host" \
    --config profile.release.package.protocol.opt-level=0 --bin "$1" && mkdir -p "$folder/corpus" || exit
  "target/fuzz/$host/release/$1" "$folder/corpus" "protocol/fuzz/corpus/$1" -artifact_prefix="$folder/" -timeout=20 \
    -max_total_time="$FUZZ_SECONDS" -verbosity=0 -print_funcs=0 -print_final_stats=1 2>&1 | tee "$folder/log" || exit
  sed -n 's/^stat::number_of_executed_units: */inputs=/p' "$folder/log" >> "${COUNTS_FILE:-/dev/null}"
)

short_part() {
  case $1 in
    fmt) cargo fmt --version > /dev/null 2>&1 || skip needs rustfmt; cargo fmt --all --check;;
    lint) need shellcheck python3 node npm; tests/lint;;
    deny) need cargo-deny; cargo-deny --workspace --locked check licenses bans sources;;
    clippy) cargo clippy -q --workspace --all-targets --keep-going -- -D warnings;;
    test)
      want weed
      # Selected with the others, loom would change the features of shared dependencies, and so rebuild the workspace.
      local status=0 excluded=(--exclude={it,sim,races,differential})
      # Plain tests/run leaves these to CI, since they have many lines for few tests.
      [ -z "${IS_OFFLINE:-}" ] || excluded+=(--exclude={perf,compat,appliance})
      # No crate has a doc test, and looking for them compiles each once more.
      cargo_test --tests --workspace "${excluded[@]}" -- --skip instructions || status=1
      # Its variant of regex-automata is not worth optimising.
      cargo_test --config profile.dev.package.regex-automata.opt-level=0 -p races -p corelog --test protocols && return $status;;
    # The long parts run these, which are the slowest without optimisation.
    sim)
      choose_seeds fixed
      # Plain tests/run leaves the further seeds to CI.
      [ -z "${IS_OFFLINE:-}" ] || set_workloads SEEDS 1
      crate_test sim -- --skip=seeded_{calm_clusters,stuttering_brokers,moves_outlive,disks_that_were_full} \
        --skip=tiered::{a_backlog_is_copied,objects_of_a_deleted_topic};;
    seeds) set_workloads SEEDS 1; crate_test sim seeded_;;
    startup) use_debug_binary && CORELOG_BIN=$BINARY crate_test it --test node -- start_and_stop:: metrics::;;
    fuzz)
      local manifest status=0
      # Nothing is linked, so the build script of libfuzzer-sys need not compile the fuzzer.
      for manifest in */fuzz/Cargo.toml; do
        CUSTOM_LIBFUZZER_PATH=/nonexistent/libfuzzer.a cargo clippy -q --manifest-path "$manifest" \
          --target-dir target/fuzz --keep-going -- -D warnings || status=1
      done
      return $status;;
    build) build;;
    budgets)
      need valgrind vgdb
      [ -n "${IS_BUILT:-}" ] || build_broker || return
      BUDGETS=replicated,keyed node_budgets || return
      [ -z "${TESTED_BINARY:-}" ] || unset IS_BUILT
      PATTERN_BIN=${IS_BUILT:+$PWD/target/release/pattern} cargo_test -p benches -p corelog --test counts instructions &&
        cargo_test -p shards -p corelog --test instructions && cargo_test -p broker -p corelog --test api instructions &&
        { [ -n "${IS_BUILT:-}" ] || cargo build -q --release -p corelog -p benches -p turns --bin turns; } && target/release/turns;;
    it)
      [ -z "${IS_DEBUG:-}" ] || use_debug_binary || return
      # `it:limits` has both backends.
      it -- --skip exhaust_its_memory_on_epoll;;
    no-io-uring) without_io_uring;;
    container) container -k 60_mb -k version_label -k kerberos -k read_only_root -k process_1 -k wrappers_find;;
    packages)
      need dpkg-deb dpkg-shlibdeps strip python3 git
      CORELOG_BIN=$BINARY tests/packages/builders && CORELOG_BIN=$BINARY tests/packages/glibc &&
        tests/packages/release && tests/packages/version;;
    browser) browser_tests access-changes balancer brokers certificate coordinators nodes outage search sign-in;;
    cases | answers) need python3; compat "$1";;
    clients | smoke) need python3 node npm go java javac mvn; compat "$1";;
    consoles) need go java javac mvn; compat "$1";;
    transactions | cluster | exchange) need python3 java javac mvn; compat "$1";;
    mechanisms) need java javac mvn kcat "${KERBEROS[@]}" libsasl2-modules-gssapi-mit; compat "$1";;
    secured) need java javac mvn kcat; compat "$1";;
    programs | tools) need java javac mvn; compat "$1";;
  esac
}

needs_binary() { ! has "sim packages memory fuzz machines" "${1%%:*}"; }

# long_part GROUP NAME
long_part() {
  case $1 in
    sim | packages | memory) ;;
    fuzz) need c++;;
    it | year | container | browser) build || return;;
    appliance)
      need qemu-system-x86_64 apt-get cpio depmod mcopy mkfs.fat sfdisk xz zstd
      [ -e /usr/share/OVMF/OVMF_CODE_4M.fd ] || need ovmf
      build || return;;
    machines)
      [ "$(uname -m)" = x86_64 ] || skip needs an x86-64 host
      need python3 kcat; build_broker || return;;
    suites) need python3 go cc c++ make java javac mvn ip; build || return;;
    clients | smoke) need python3 node npm go java javac mvn; build || return;;
    kafka-tests)
      # The logs of a failed test must outlast the next part.
      export OUT=$PWD/target/kafka-tests/$2
      need python3 java javac mvn; build || return;;
    services)
      unshare -Urn true 2> /dev/null || skip needs network namespaces
      need ip openssl; build || return;;
    system)
      [ -n "${KAFKA_CHECKOUT:-}" ] || skip "needs a checkout of Kafka 4.4.0 in KAFKA_CHECKOUT"
      unshare --net --pid --mount --fork true 2> /dev/null || skip needs root and namespaces
      need python3 java javac mvn ip iptables nc.openbsd ps; build || return;;
    *) need python3 java javac mvn; build || return;;
  esac
  case $1:$2 in
    sim:node) count SIM_SEEDS 1500 5000; lives --test node -- seeds:: coordinators:: settings::;;
    sim:groups) count GROUPS_SEEDS 3000 10000; lives --test node group_lives::;;
    sim:transactions) count TRANSACTIONS_SEEDS 1000 1000; lives --test node transaction_lives::;;
    sim:crashes) count CRASHES_SEEDS 50 50; count DAMAGES_SEEDS 50 50; lives --test node crashes::;;
    sim:directories) DIRECTORIES=all lives --test node directories::;;
    sim:cluster)
      # With fewer than 500 rough seeds, the rarest events need not occur.
      count ROUGH_SEEDS 500 1000; count CALM_SEEDS 40 100; count TWICE_SEEDS 40 200
      count ROT_SEEDS 100 100; count REPAIR_SEEDS 500 1000; count HUNG_SEEDS 100 100; count STUCK_SEEDS 5 5
      count CUT_SEEDS 12 30; count SLICED_SEEDS 40 100; count REPLACED_SEEDS 100 500; count REMOVED_SEEDS 100 300
      count CHANGES_SEEDS 200 1000
      lives --test cluster -- --skip={failover,on_off,share,tiered,full_days,balancing,bugs}::;;
    sim:failover) count FAILOVER_SEEDS 12 12; lives --test cluster failover::;;
    sim:on-off) count MODES_SEEDS 160 800; lives --test cluster on_off::;;
    sim:share) count SHARE_SEEDS 600 1000; lives --test cluster share::;;
    sim:tiered)
      count TIERED_SEEDS 400 1000; count POWER_SEEDS 100 200; count DAYS_SEEDS 30 60
      lives --test cluster -- tiered:: full_days::;;
    sim:days) count DAYS_SEEDS 3 3; DAYS_FROM=${DAYS_FROM:-0} DAYS_UNABRIDGED=1 lives --test cluster full_days::;;
    sim:balance)
      count PLANNER_SEEDS 100 100; count BALANCE_SEEDS 200 300
      cargo_test --profile lives -p planner && lives --test cluster balancing::;;
    sim:bugs) lives --test cluster bugs::;;
    it:limits) LIMITS_FULL=1 it --test hostile limits::;;
    it:group-crash) count GROUP_CRASH_SECONDS 60 600; it --test node group_crash::;;
    it:faults) CLUSTER_FULL=1 it --test cluster -- --skip={balancing,slow_requests,planted_causes,full::accidents,full::budgets,full::latency_budget,full::pipelining,full::stores,uptime}::;;
    it:accidents) need python3 java mvn; count ACCIDENTS_SEEDS 40 200; CLUSTER_FULL=1 it --test cluster full::accidents::;;
    it:uptime)
      need cc; count UPTIME_DAYS 400 800; count UPTIME_BATCHES 1000 1000
      CLUSTER_FULL=1 it --test cluster full::uptime:: -- --nocapture;;
    it:budgets) need valgrind vgdb; node_budgets;;
    it:slow-requests) CLUSTER_FULL=1 it --test cluster slow_requests::;;
    it:balancing) CLUSTER_FULL=1 it --test cluster balancing::;;
    it:kills-far) count CLUSTER_KILLS 50 400; far_cluster kills_across;;
    it:saturation)
      # Three nodes would saturate one disk, whose syncs then outlast the test's few seconds of retention.
      [ "$(df -k --output=avail /dev/shm | tail -n 1)" -gt 7000000 ] || skip needs 7 GB in /dev/shm
      TMPDIR=/dev/shm far_cluster at_saturation;;
    it:kills-*) count CLUSTER_KILLS 50 500; CLUSTER_SEED=${2#kills-} it --test cluster kills_of_leaders;;
    it:queue) count QUEUE_KILLS 40 100; it --test cluster a_share_group;;
    # One test is about a kernel that rejects what glommio needs.
    it:glommio) CORELOG_RUNTIME=glommio it -- --skip falls_back_to_epoll;;
    smoke:scram | smoke:mtls) compat smoke "$2";;
    cases:* | answers:* | smoke:* | transactions:*) compat "$1" --full;;
    cluster:upgrade)
      [ -n "${RELEASED_CORELOG_BIN:-}" ] || need_release
      need_mounts; need_network; compat cluster upgrade;;
    cluster:on-off)
      need mkfs.ext4 fsfreeze fallocate losetup
      need_mounts; losetup --find > /dev/null 2>&1 || skip needs loop devices
      count ON_OFF_SEED 1 2; count ON_OFF_SEEDS 1 4; compat cluster on-off;;
    cluster:slow-requests) need_mounts; CLUSTER_FULL=1 it --test cluster planted_causes:: -- --nocapture && compat cluster slow-requests --full;;
    cluster:duplicates) count DUPLICATES_SEED 1 2; count DUPLICATES_RUNS 3 8; compat cluster duplicates;;
    cluster:routine) need node npm go; count ROUTINE_RUNS 3 3; compat cluster routine;;
    cluster:groups) compat share-streams mixed;;
    cluster:tiered) compat tiered mixed;;
    cluster:moves*) compat tiered "$2";;
    # The number of kills is also the seed.
    cluster:kills-*) count CLUSTER_KILLS $((23 + ${2#kills-})) $((248 + ${2#kills-})); compat cluster kills --full;;
    clients:rejections) compat rejections;;
    clients:*) count CLIENTS_RECORDS 100000 1000000; compat clients "$2" --full;;
    programs:* | cluster:*) compat "$1" "$2" --full;;
    exchange:turns) compat exchange turns;;
    exchange:untouched) compat untouched;;
    exchange:groups) compat share-streams handover;;
    kafka-tests:tiered) compat kafka-tests own @tiered;;
    exchange:tiered) compat tiered handover --full;;
    exchange:stop) compat rounds stop --full;;
    exchange:kill-*) count ROUNDS_SEEDS 2 5; ROUNDS_SEED=$((5 * ${2#kill-} - 3)) compat rounds kill --full;;
    exchange:past) count PAST_SEED 1 2; count PAST_SEEDS 1 4; compat past;;
    exchange:older) ROUNDS_SEED=12 compat rounds 4.0 3.9 3.6 --full;;
    tools:kafka)
      local scripts=(tests/compat/tools/*.txt)
      scripts=("${scripts[@]##*/}")
      compat tools "${scripts[@]%.txt}";;
    tools:* | suites:* | migrate:*) compat "$1" "$2";;
    container:docker)
      need dockerd docker docker-compose iptables busybox nc.openbsd ip kcat openssl strip python3 java javac mvn
      unshare --net --pid --mount --fork true 2> /dev/null || skip needs root and namespaces
      count DOCKER_KILLS 20 100; CORELOG_BIN=$BINARY tests/container/dockerd/run;;
    container:*) need helm; container;;
    strimzi:*)
      need etcd kube-apiserver
      local classpath
      classpath=$(tests/compat/peer/kafka classpath) && KAFKA_CLASSPATH=$classpath container "strimzi.test_$2";;
    browser:all) browser_tests;;
    browser:scale) browser tests/console/scale.js;;
    browser:dead-letters) need java javac mvn; browser --test --test-reporter=spec tests/console/writers.js;;
    prometheus:all) need prometheus; compat dashboards;;
    prometheus:budget) need prometheus; CLUSTER_FULL=1 it --test cluster full::latency_budget::;;
    jmx:clients) compat jmx;;
    services:minio) need minio tinyproxy curl; real_store minio "$(minio --version | awk 'NR == 1 { print $3 }')";;
    services:azurite) need node npm azurite-blob curl; real_store azurite "$(azurite-blob --version)";;
    packages:debian)
      need debootstrap eatmydata dpkg-shlibdeps ip systemd-analyze man groff zsh fish
      [ "$(id -u)" = 0 ] || skip needs root
      build && CORELOG_BIN=$BINARY tests/packages/debian;;
    packages:cargo-install) need git python3; tests/packages/cargo-install;;
    packages:pgo*)
      need strip python3
      [ -n "${LLVM_PROFDATA:-}" ] || rustup -q component add llvm-tools || skip "needs rustup's llvm-tools, or LLVM_PROFDATA"
      if [ "$2" = pgo ]; then tests/packages/pgo corelog; else tests/packages/pgo script; fi;;
    packages:targets) need rustup aarch64-linux-gnu-gcc musl-gcc; tests/packages/targets;;
    appliance:*)
      [ "$2" != management ] || need nc
      [ "$2" != tuning ] || need ip
      [ "$2" != rolling ] || need_release
      # A part is a module of the test, and qemu is its top level.
      if [ "$2" = qemu ]; then set -- --skip ::; else set -- "$2::"; fi
      [ -n "${TESTED_BINARY:-}" ] || cargo build -q --release -p corelog -p benches -p appliance --bin appliance || return
      APPLIANCE_BIN=${BINARY%/*}/appliance CORELOG_BIN=$BINARY \
        cargo_test -p appliance -p corelog --test qemu -- --nocapture --test-threads 1 "$@";;
    memory:remote-index) REMOTE_SEGMENTS=1000000 cargo_test -p storage -p corelog --test remote_memory -- --nocapture;;
    machines:aarch64)
      need aarch64-linux-gnu-gcc qemu-aarch64 ip
      [ -e /usr/aarch64-linux-gnu/include/stdio.h ] || need libc6-dev-arm64-cross
      [ -d "$(rustc --print target-libdir --target aarch64-unknown-linux-gnu)" ] || rustup -q target add aarch64-unknown-linux-gnu ||
        skip "needs rustup's target aarch64-unknown-linux-gnu"
      unshare --user --map-root-user --mount mount -t binfmt_misc none /proc/sys/fs/binfmt_misc 2> /dev/null ||
        skip needs user namespaces and Linux 6.7
      local cross
      cross=$(tests/machines/build-aarch64) && CORELOG_BIN=$cross tests/packages/glibc &&
        tests/machines/aarch64.py "$cross" "$BINARY";;
    machines:linux-*)
      need qemu-system-x86_64 apt-get busybox cpio strip mkfs.xfs mkfs.ext4
      local kernel
      kernel=$(tests/machines/fetch-linux "${2#linux-}") || skip "needs Debian's kernel"
      tests/machines/linux.py "$BINARY" "$kernel";;
    fuzz:differential) cargo_test -p differential -p corelog --test codec;;
    fuzz:*) count FUZZ_SECONDS 300 1200; fuzz "$2";;
    bench:kafka) compat bench;;
    bench:agreement) compat bench --full;;
    bench:capacity) compat bench capacity;;
    soak:healthy) count SOAK_SECONDS 300 1500; compat soak healthy;;
    soak:*)
      need_mounts
      count SOAK_SECONDS 600 1500; compat soak;;
    quotas:*) compat quotas;;
    services:keycloak)
      need python3 java javac mvn keycloak
      local python
      python=$(tests/compat/peer/clients python) && tests/compat/peer/kafka fetch &&
        unshare -Urn sh -c 'ip link set lo up && exec "$@"' sh "${python#PY=}" tests/services/keycloak "$BINARY";;
    services:apicurio)
      need python3 java javac mvn apicurio
      local python
      python=$(tests/compat/peer/clients serializers) && tests/compat/peer/kafka fetch &&
        unshare -Urn sh -c 'ip link set lo up && exec "$@"' sh "$python" tests/services/apicurio "$BINARY";;
    system:*)
      local options=(--part "$2")
      [ "${NIGHTLY:-}" != 1 ] || options+=(--matrix)
      [ -z "${SYSTEM_TESTS:-}" ] || echo "SYSTEM_TESTS=$SYSTEM_TESTS" >> "${COUNTS_FILE:-/dev/null}"
      count SYSTEM_JOBS 1 1; count SYSTEM_SLOW 1 1
      CORELOG_BIN=$BINARY tests/system/run "${options[@]}" --jobs "$SYSTEM_JOBS" --slow "$SYSTEM_SLOW" ${SYSTEM_TESTS:+"$SYSTEM_TESTS"};;
    kafka-tests:own-sasl-ssl-*) compat kafka-tests own "@sasl-ssl:${2##*-}/3";;
    kafka-tests:own-*) compat kafka-tests own "@${2#own-}";;
    kafka-tests:*) compat kafka-tests "@$2";;
    # A part as it will run in a year. Cargo and the compiler keep the real time, and elapsed time runs as usual.
    year:*)
      need faketime
      local workload
      for workload in $WORKLOADS; do unset "${workload}_SEEDS"; done
      FAKETIME_DONT_FAKE_MONOTONIC=1 CARGO_RUNNER="target.'cfg(unix)'.runner = ['faketime', '+1 year']" short_part "$2";;
  esac
}

part() {
  need cargo
  # A node warns of variables whose names begin with KAFKA_, and some tests require a log without warnings.
  [[ $1 == system:* ]] || unset KAFKA_CHECKOUT
  case $1 in
    *:*) IS_DEBUG='' long_part "${1%%:*}" "${1#*:}";;
    *) short_part "$1";;
  esac
}
