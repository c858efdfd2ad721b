//! Checks the hot path's allocations, and its instruction counts against checked-in budgets.
//!
//! Unlike times, counts do not depend on the machine's load. So counts are tested here, and times are only
//! printed by `pattern`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use benches::allocations::{self, Counting};
use benches::harness::{self, Harness};
use benches::profile::Profile;
use broker::report::SLICE_COUNT;
use metadata::records::{Record, Resource, ResourceKind};
use metadata::topics::Partition;
use protocol::{BrokerId, PartitionIndex, Uuid};

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The budget of a request, in instructions of a release build under callgrind. Lower it when the code gets
/// cheaper, and raise it only with a reason in the commit.
const PRODUCE_INSTRUCTIONS_MAX: u64 = 6_690;
const FETCH_INSTRUCTIONS_MAX: u64 = 6_060;

/// The budget for one slice of a partition report; a shard builds one slice at a time. At a few instructions
/// per nanosecond, this is far below half a millisecond.
const REPORT_INSTRUCTIONS_MAX: u64 = 250_000;

/// The share of a request's instructions that may go to updating metrics.
const METRICS_PERCENT_MAX: f64 = 2.0;

/// The instructions that the authorizer with 100,000 ACLs may add to a Produce.
const ACLS_PERCENT_MAX: f64 = 3.0;

/// After this many requests, all reused buffers have their final capacity.
const WARM_COUNT: usize = 20_000;
const COUNTED: usize = 6_400;

/// Several tests share these, since a run under callgrind takes seconds.
static PRODUCES: LazyLock<Profile> = LazyLock::new(|| profile_requests("produce"));
static FETCHES: LazyLock<Profile> = LazyLock::new(|| profile_requests("fetch"));

/// Counts a warm shard's allocations over `COUNTED` requests, `per_turn` in each turn. Allocations for jobs,
/// such as writing index entries every few megabytes, are not per request and are excluded.
fn allocations_of(harness: &mut Harness, frame: &[u8], per_turn: usize) -> u64 {
    let mut run = |count: usize| {
        let mut allocated = 0;
        for _ in 0..count / 64 {
            let frames = harness::receive_buffer(frame, 64);
            let before = allocations::totals().0;
            let jobs = harness.counts.jobs;
            for (number, frame) in (1..).zip(frames) {
                harness.push_frame(number as u64 % 8, frame);
                if number % per_turn == 0 {
                    harness.run();
                }
            }
            if harness.counts.jobs == jobs {
                allocated += allocations::totals().0 - before;
            }
        }
        allocated
    };
    run(WARM_COUNT);
    run(COUNTED)
}

#[test]
fn a_config_change_allocates_nothing_for_other_share_groups() {
    let config = |kind, name: &str, key: &str, value: &str| {
        let resource = Resource { kind, name: name.to_owned() };
        Record::Config { resource, key: key.to_owned(), value: Some(value.to_owned()) }
    };
    let of_group = |name: &str| config(ResourceKind::GROUP, name, "share.delivery.count.limit", "3");
    let [alone, beside] = [0, 200].map(|groups_count| {
        let mut harness = Harness::new(1, groups_count);
        harness.apply(&[Record::FeatureLevel { name: "share.version".to_owned(), level: 1 }]);
        for number in 0..groups_count {
            harness.push_frame(number, harness::share_fetch(&number.to_string())[..].into());
            harness.apply(&[of_group(&number.to_string())]);
        }
        assert_eq!(harness.share_partitions_count(), groups_count);
        let before = allocations::totals().0;
        harness.apply(&[of_group("other"), config(ResourceKind::BROKER, "", "log.retention.ms", "100000")]);
        allocations::totals().0 - before
    });
    assert!(beside < alone + 200, "{alone} allocations alone, {beside} beside 200 groups");
}

/// The topics have configs of their own, which are costly to resolve.
#[test]
fn a_change_of_leaders_allocates_nothing_for_each_partition_that_the_shard_does_not_own() {
    let [few, many] = [110_u128, 1_000].map(|topics_count| {
        let ids = (0..topics_count).map(|number| Uuid((1_000 + number).to_be_bytes()));
        let led_by = |leader| {
            let replicas = vec![BrokerId(2), BrokerId(3)];
            let isr = replicas.clone();
            let directories = vec![Uuid::ZERO; 2];
            let state = Partition { replicas, isr, directories, leader, ..harness::partition() };
            let keys = ids.clone().flat_map(|topic| (0..5).map(move |index| (topic, PartitionIndex(index))));
            keys.map(move |(topic, index)| Record::Partition {
                topic,
                index,
                partition: state.clone().into(),
            })
        };
        let topics = ids.clone().flat_map(|id| {
            let name = format!("t{id}");
            let key = "retention.ms".to_owned();
            let config =
                Record::Config { resource: Resource::topic(&name), key, value: Some("1".to_owned()) };
            [Record::Topic { name: name.into(), id }, config]
        });
        let mut harness = Harness::new(1, 0);
        harness.apply(&topics.chain(led_by(BrokerId(2))).collect::<Vec<_>>());
        harness.push_metadata(&led_by(BrokerId(3)).collect::<Vec<_>>());
        let before = (allocations::totals(), harness.counts);
        harness.run();
        assert_eq!((harness.counts.turns, harness.counts.jobs), (before.1.turns + 1, before.1.jobs));
        allocations::totals().0 - before.0.0
    });
    assert!(many <= few && few < 10, "{few} allocations for 550 partitions, {many} for 5,000");
}

#[test]
fn a_produce_allocates_nothing_beyond_the_receive_buffer() {
    for (records, size) in [(1, 100), (60, 1024)] {
        let frame = harness::produce(0, &harness::batch(records, size));
        for per_turn in [1, 8, 64] {
            let mut harness = Harness::new(1, 8);
            let allocated = allocations_of(&mut harness, &frame, per_turn);
            // The list of pending index entries doubles occasionally, which is no cost per request.
            assert!(
                allocated <= 4,
                "{records} x {size} B, {per_turn} a turn: {allocated} in {COUNTED} requests"
            );
        }
    }
}

#[test]
fn a_hot_fetch_allocates_nothing_beyond_the_receive_buffer() {
    let mut harness = Harness::new(1, 8);
    let batch = harness::produce(0, &harness::batch(15, 1024));
    for frame in harness::receive_buffer(&batch, 64) {
        harness.push_frame(0, frame);
        harness.run();
    }
    for per_turn in [1, 8] {
        let allocated = allocations_of(&mut harness, &harness::fetch(0, 30, 64 * 1024), per_turn);
        assert_eq!(allocated, 0, "{per_turn} a turn, {COUNTED} requests");
    }
    assert!(harness.counts.ranges > COUNTED as u64, "the responses have file ranges");
}

#[test]
fn a_produce_and_its_fetch_from_the_tail_allocate_nothing() {
    let mut harness = Harness::new(1, 8);
    let produce = harness::produce(0, &harness::batch(1, 1024));
    let mut allocated = 0;
    for (offset, produce) in harness::receive_buffer(&produce, WARM_COUNT + COUNTED).into_iter().enumerate() {
        let fetch = harness::fetch(0, offset as i64, 64 * 1024)[..].into();
        let before = allocations::totals().0;
        let jobs = harness.counts.jobs;
        for frame in [produce, fetch] {
            harness.push_frame(0, frame);
            harness.run();
        }
        if offset >= WARM_COUNT && harness.counts.jobs == jobs {
            allocated += allocations::totals().0 - before;
        }
    }
    // The list of pending index entries grows again after each of their writes.
    assert!(allocated <= 32, "{allocated} in {COUNTED} rounds");
    assert_eq!(harness.counts.tail_ranges as usize, WARM_COUNT + COUNTED - 1);
}

#[test]
fn eight_produce_requests_in_one_turn_share_one_write() {
    let mut harness = Harness::new(1, 8);
    let frame = harness::produce(0, &harness::batch(1, 100));
    let before = harness.counts;
    for (connection, frame) in (0..8).zip(harness::receive_buffer(&frame, 8)) {
        harness.push_frame(connection, frame);
    }
    harness.run();
    assert_eq!(harness.counts.appends - before.appends, 1);
    assert_eq!(harness.counts.buffers - before.buffers, 8);
    assert_eq!(
        harness.counts.turns - before.turns,
        2,
        "one turn for the frames, one for the end of the write"
    );
    assert!(harness.counts.sent_bytes > before.sent_bytes);
}

#[test]
fn partition_report_is_limited_to_one_slice() {
    let harness = Harness::new(2 * SLICE_COUNT as i32, 1);
    assert_eq!(harness.report_partitions(10_000), SLICE_COUNT);
}

#[test]
fn a_request_keeps_to_its_budget_of_instructions() {
    if skips::is_missing("valgrind") {
        return;
    }
    let program = release_build();
    for (work, requests, budget) in
        [("produce", &PRODUCES, PRODUCE_INSTRUCTIONS_MAX), ("fetch", &FETCHES, FETCH_INSTRUCTIONS_MAX)]
    {
        let each = requests.total / 6_400;
        println!("{work}: {each} instructions a request, at most {budget}");
        assert!(each <= budget, "{work}: {each} instructions a request, at most {budget}");
        assert!(each >= budget / 2, "{work}: {each} instructions a request: lower the budget of {budget}");
    }
    let each = (instructions(&program, "look", 300) - instructions(&program, "look", 100)) / 200;
    println!("look: {each} instructions a slice, at most {REPORT_INSTRUCTIONS_MAX}");
    assert!(each <= REPORT_INSTRUCTIONS_MAX, "{each} instructions a slice");
}

#[test]
fn a_hundred_thousand_acls_add_few_instructions_to_a_produce() {
    if skips::is_missing("valgrind") {
        return;
    }
    let plain = PRODUCES.total / 6_400;
    let authorized = profile_requests("produce-acls").total / 6_400;
    let percent = 100.0 * (authorized as f64 / plain as f64 - 1.0);
    println!("produce: {authorized} instructions with ACLs, {plain} without, {percent:.2} % more");
    assert!(authorized > plain, "the authorizer is not called");
    assert!(percent <= ACLS_PERCENT_MAX, "{percent:.2} %");
}

#[test]
fn produce_with_acls_allocates_nothing() {
    let mut harness = Harness::with_acls(1, 8, 1_000);
    let allocated = allocations_of(&mut harness, &harness::produce(0, &harness::batch(1, 100)), 8);
    assert!(allocated <= 4, "{allocated} in {COUNTED} requests");
    assert!(harness.counts.buffers >= COUNTED as u64, "the requests are appended");
}

#[test]
fn metrics_take_a_small_part_of_the_instructions_of_a_request() {
    if skips::is_missing("valgrind") || skips::is_missing("addr2line") {
        return;
    }
    let program = release_build();
    for (work, requests) in [("produce", &PRODUCES), ("fetch", &FETCHES)] {
        let all = requests.total / 6_400;
        let metrics = requests.count_lines(&program, counts_for_metrics) / 6_400;
        let percent = 100.0 * metrics as f64 / all as f64;
        println!("{work}: {metrics} of {all} instructions a request count for metrics, {percent:.2} %");
        assert!(metrics >= 20, "{work}: the lines that count were not found");
        assert!(percent <= METRICS_PERCENT_MAX, "{work}: {percent:.2} %");
    }
}

/// Whether a source line of the broker is in `metrics.rs` or accesses a metric.
fn counts_for_metrics(file: &str, number: usize) -> bool {
    let Some((_, name)) = file.split_once("shards/broker/src/") else { return false };
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shards/broker/src").join(name);
    let text = std::fs::read_to_string(path).expect("the program was built from it");
    let line = number.checked_sub(1).and_then(|index| text.lines().nth(index)).unwrap_or_default();
    name == "metrics.rs" || line.contains("metrics.") || line.contains("counts.")
}

/// The measured program: `PATTERN_BIN`, or else it is built here in the release profile.
fn release_build() -> PathBuf {
    if let Some(path) = std::env::var_os("PATTERN_BIN").filter(|path| !path.is_empty()) {
        return path.into();
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let built = Command::new(cargo)
        .args(["build", "--quiet", "--release", "--package", "benches", "--bin", "pattern"])
        .current_dir(&root)
        // The test may run under a preloaded library that fakes the clock. The compiler needs the real clock.
        .env_remove("LD_PRELOAD")
        .status()
        .expect("cargo can be started");
    assert!(built.success(), "the release build failed");
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or(root.join("target"), PathBuf::from);
    target.join("release/pattern")
}

/// Profiles 6,400 requests. Subtracting two runs removes the cost of startup.
fn profile_requests(work: &str) -> Profile {
    let program = release_build();
    Profile::of(&program, work, 9_600).without(&Profile::of(&program, work, 3_200))
}

fn instructions(program: &Path, work: &str, count: u32) -> u64 {
    Profile::of(program, work, count).total
}

#[test]
fn an_authorization_check_allocates_nothing() {
    use metadata::authorizer::{ALLOW_EVERYONE, Action, Authorizer, CLASS};
    use protocol::enums::{AclOperation, ResourceType};

    let mut image = metadata::image::Image::empty();
    let mut rng = protocol::Rng::new(1);
    let operation = AclOperation::Write;
    let resource = ResourceType::Topic;
    for number in 0..1000 {
        let acl = metadata::access::Acl {
            resource_type: resource.code(),
            resource_name: format!("t{number}"),
            pattern_type: 3 + (number % 2) as i8,
            principal: "User:u".to_owned(),
            host: "10.0.0.0/8".to_owned(),
            operation: operation.code(),
            permission: 3,
        };
        let record = metadata::records::Record::Acl { id: protocol::Uuid::random(&mut rng), acl: acl.into() };
        image.apply(&record).unwrap();
    }
    let props = [(ALLOW_EVERYONE.to_owned(), "true".to_owned())].into();
    let authorizer = Authorizer::read(CLASS, &props).unwrap().unwrap();
    let acls = Some(&image.acl_index);
    let strict = Authorizer::read(CLASS, &Default::default()).unwrap().unwrap();
    let before = allocations::totals().0;
    let address = [10, 0, 0, 1].into();
    let allowed = [("User:u", "t500"), ("User:u", "t1x"), ("User:v", "t500"), ("User:v", "other")].map(
        |(principal, name)| {
            authorizer.decide(acls, &Action { principal, address, operation, resource, name }).is_allowed()
        },
    );
    assert!(strict.decide_any_topic_write(acls, "User:u", address).is_allowed());
    assert_eq!((allowed, allocations::totals().0), ([true, true, false, true], before));
}
