//! The periodic tasks, each with work on every partition, group or transactional id.

use super::changes::DELETE_DELAY_MS;
use super::logs::{self, EARLIEST, LATEST};
use super::{offsets, transactions};
use crate::cluster::{self, HOUR_MS};
use crate::host::Host;

const SYNC_CHECK_MS: u64 = 5_000;
const SCRUB_CHECK_MS: u64 = 300_000;
/// A coordinator times its tasks from when it has loaded.
const LOADED_BY_MS: u64 = HOUR_MS / 2;

pub fn run(host: &mut Host) {
    let size = host.size;
    sync(host);

    // The next append rolls the segments of the compacted topics.
    let compacted = size.local_topics().skip(size.of(100)).take(size.of(100));
    let configs =
        [("cleanup.policy", "compact"), ("segment.ms", "60000"), ("min.cleanable.dirty.ratio", "1")];
    host.apply(compacted.clone().flat_map(|topic| configs.map(|(key, value)| topic.config(key, value))));
    // Few are dirty enough, since a round follows each compaction.
    host.apply(compacted.take(size.of(10)).map(|topic| topic.config("min.cleanable.dirty.ratio", "0.1")));
    host.skip(HOUR_MS);
    logs::append(host, size.local_topics());
    logs::replicate(host, size.local_topics());
    scrub(host);

    measure_at(host, 100, 0, "checkpoints_are_written");
    let checkpoint =
        std::fs::read_to_string(host.dirs[0].join("replication-offset-checkpoint")).expect("it is written");
    assert!(checkpoint.lines().count() > size.local_partitions_count() / 2);

    measure_at(host, 101, 0, "cleaner_visits_all_logs");
    assert!(host.report().cleaner.last_before > 0);

    assert!(logs::producers_count(host, [logs::BUSY_TOPIC]) > size.of(10_000));
    measure_at(host, 102, 0, "all_producers_expire");
    assert_eq!(logs::producers_count(host, [logs::BUSY_TOPIC]), 0);

    retention(host);

    assert!(offsets::groups_count(host) >= size.groups_count());
    measure_at(host, 104, LOADED_BY_MS, "all_offsets_expire");
    assert!(offsets::groups_count(host) < 10);

    measure_at(host, 105, LOADED_BY_MS, "all_transactional_ids_expire");
    assert_eq!(transactions::listed_count(host, None), 0);

    lag(host);
}

/// Measures the task that `cluster::SETTINGS` starts at this hour, or up to `delay_ms` later.
fn measure_at(host: &mut Host, hour: u64, delay_ms: u64, name: &'static str) {
    host.skip(hour * HOUR_MS - 1_000 - host.elapsed_ms());
    host.pass(500);
    host.measure(name, |host| {
        host.skip(delay_ms);
        host.pass(2_000);
    });
}

fn sync(host: &mut Host) {
    let size = host.size;
    let interval = |ms| size.local_topics().map(move |topic| topic.config("flush.ms", ms));
    host.meter.suspend();
    host.apply(interval("1000"));
    // The first append is flushed at once, and the second waits for the timer.
    logs::append(host, size.local_topics());
    logs::append(host, size.local_topics());
    let before = host.io.file_work_count;
    host.measure("all_logs_are_flushed", |host| host.pass(2 * SYNC_CHECK_MS));
    assert!(host.io.file_work_count - before >= size.local_partitions_count());
    host.meter.suspend();
    host.apply(interval("9223372036854775807"));
}

fn scrub(host: &mut Host) {
    let before = host.report().scrub.passes;
    host.measure("scrubber_visits_all_logs", |host| {
        host.skip(SCRUB_CHECK_MS);
        host.pass(2_000);
    });
    assert!(host.report().scrub.passes > before);
}

fn retention(host: &mut Host) {
    let last = host.size.local_topics().last();
    measure_at(host, 103, 0, "retention_deletes_from_all_logs");
    assert!(logs::positions(host, last, EARLIEST) == logs::positions(host, last, LATEST));

    let dir = host.dirs[0].join(format!("{}-0", logs::BUSY_TOPIC.name()));
    let files_count = || std::fs::read_dir(&dir).expect("the log has a directory").count();
    let before = files_count();
    host.measure("deleted_segments_are_removed", |host| host.skip(DELETE_DELAY_MS));
    assert!(files_count() < before);
}

fn lag(host: &mut Host) {
    let size = host.size;
    logs::replicate(host, size.local_topics());
    logs::append(host, size.local_topics());
    // All periodic tasks start over while the follower is still in time. The ISR check is then the last one.
    host.meter.suspend();
    host.skip(205 * HOUR_MS);
    host.skip(105 * HOUR_MS + HOUR_MS / 2);
    assert!(host.io.controller_requests.is_empty());
    host.measure("follower_lags_in_all_partitions", |host| {
        host.skip(HOUR_MS);
        host.pass(1_000);
        assert_eq!(cluster::accept_isr_changes(host), size.local_partitions_count());
    });
}
