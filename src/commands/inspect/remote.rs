//! `corelog inspect --remote`: compares the remote store with `__remote_log_metadata`, which it reads from
//! the cluster as a client.
//!
//! It also works on an Apache Kafka cluster, and changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use client::FetchOptions;
use kafka_client::admin::offsets::{EARLIEST, LATEST};
use kafka_client::cluster::{self, Cluster, Route};
use kafka_client::failure::Exception;
use objects::{Audit, Config, Expected, Host, Store};
use protocol::{Offset, PartitionIndex, Uuid};
use storage::jobs::disk::StdDisk;
use storage::remote::RemoteLog;
use storage::remote::records::{METADATA_TOPIC, SegmentRecord};
use storage::store::StoredSegment;

use crate::{output, settings};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteOptions {
    /// A broker's `server.properties`.
    pub file: String,
    pub bootstrap_server: String,
    pub command_config: Option<String>,
}

/// The remote segments of each partition, with the name of its topic.
type Logs = BTreeMap<(Uuid, PartitionIndex), (Arc<str>, RemoteLog)>;

/// Consecutive responses without records, below the end offset, after which the topic counts as unreadable.
const EMPTY_FETCHES_MAX: u32 = 20;

pub fn run(options: &RemoteOptions) -> u8 {
    match report(options) {
        Ok((text, code)) => output::print(&text, code),
        Err(cause) => {
            output::print_error(&format!("corelog: {}", output::visible(&cause)));
            1
        }
    }
}

fn report(options: &RemoteOptions) -> Result<(String, u8), String> {
    let config = Config::read(&settings::load(&options.file, &[])?.config)?;
    let config = config.ok_or_else(|| format!("{} is not of a broker with tiered storage", options.file))?;
    let host = Host {
        disk: Arc::new(StdDisk),
        charge_read: Arc::new(|_, _| std::time::Duration::ZERO),
        log: Arc::new(|_, _, _| {}),
        memory_bytes: 0,
        cpus_count: 1,
        on_thread_start: Arc::new(|| {}),
    };
    let unreadable = |exception: Exception| format!("{METADATA_TOPIC} cannot be read: {exception}");
    let mut cluster = cluster::load(options.command_config.as_deref())
        .and_then(|props| Cluster::new(&options.bootstrap_server, false, props))
        .map_err(unreadable)?;
    let mut logs = Logs::new();
    let audit = Store::open(config, host)?.audit(|| {
        logs = read_metadata(&mut cluster).map_err(unreadable)?;
        Ok(segments(&logs))
    })?;
    let topics = cluster.topics(None).map_err(|exception| format!("topics cannot be listed: {exception}"))?;
    Ok(describe(&logs, &topics.iter().map(|topic| topic.id).collect(), &audit))
}

fn read_metadata(cluster: &mut Cluster) -> Result<Logs, Exception> {
    let topic =
        cluster.topics(Some(&[METADATA_TOPIC]))?.pop().ok_or_else(|| Exception::terse("no metadata"))?;
    if topic.error_code != 0 {
        return Err(Exception::of_code(topic.error_code, None));
    }
    let mut logs = Logs::new();
    for index in topic.partitions.iter().map(|partition| partition.index) {
        let name = (METADATA_TOPIC.to_owned(), index);
        let mut offset_at = |time: i64| {
            let offset = cluster.offsets(&[(name.clone(), time)])?.remove(&name);
            offset.unwrap_or_else(|| Err(Exception::terse("no offset"))).map(Offset)
        };
        let mut offset = offset_at(EARLIEST)?;
        let end = offset_at(LATEST)?;
        let mut empty_count = 0;
        while offset < end {
            let leader = cluster.leader(METADATA_TOPIC, index)?;
            let fetch = FetchOptions { max_bytes: 4 << 20, ..FetchOptions::default() };
            let fetched = cluster.call("fetch", Route::Broker(leader), |connection| {
                connection.fetch(METADATA_TOPIC, index, offset, &fetch)
            })?;
            for record in &fetched.records {
                let Some(value) = &record.value else { continue };
                let invalid = |_| {
                    Exception::terse(format!(
                        "invalid record at offset {} of partition {index}",
                        record.offset
                    ))
                };
                if let Some(SegmentRecord { topic, topic_id, partition, change }) =
                    SegmentRecord::decode(value).map_err(invalid)?
                {
                    let new = || (Arc::from(&*topic), RemoteLog::default());
                    logs.entry((topic_id, partition)).or_insert_with(new).1.apply(change);
                }
            }
            empty_count = if fetched.next_offset > offset { 0 } else { empty_count + 1 };
            if empty_count > EMPTY_FETCHES_MAX {
                return Err(Exception::terse(format!("partition {index} has no records at offset {offset}")));
            }
            offset = offset.max(fetched.next_offset);
        }
    }
    logs.retain(|_, (_, log)| !log.is_empty());
    Ok(logs)
}

fn segments(logs: &Logs) -> Vec<(StoredSegment, Expected)> {
    let mut segments = Vec::new();
    for (&(topic_id, partition), (topic, log)) in logs {
        for segment in log.segments() {
            let expected = if segment.is_finished() { Expected::All } else { Expected::Any };
            segments.push((segment.stored(topic, topic_id, partition), expected));
        }
    }
    segments
}

/// The report and the exit code.
fn describe(logs: &Logs, topic_ids: &BTreeSet<Uuid>, audit: &Audit) -> (String, u8) {
    let mut rows: Vec<_> =
        logs.iter().map(|((id, partition), (topic, log))| (topic, *partition, id, log)).collect();
    rows.sort_by_key(|&(topic, partition, ..)| (topic, partition));
    let width = rows.iter().map(|(topic, ..)| topic.len() + 6).max().unwrap_or(0).max(9);
    let mut out = format!(
        "{:width$} {:>12} {:>12} {:>8} {:>14} {:>10}\n",
        "PARTITION", "START", "END", "SEGMENTS", "BYTES", "UNFINISHED"
    );
    for (topic, partition, id, log) in rows {
        let shown = |offset: Option<Offset>| offset.map_or("-".to_owned(), |offset| offset.to_string());
        let start = shown(log.finished().map(|segment| segment.base).min());
        let end = shown(log.finished().map(|segment| segment.last.plus(1)).max());
        let (count, bytes) = log.finished_size();
        let unfinished = log.unfinished().count();
        let name = format!("{}-{partition}", output::visible(topic));
        let _ = writeln!(out, "{name:width$} {start:>12} {end:>12} {count:>8} {bytes:>14} {unfinished:>10}");
        if !topic_ids.contains(id) {
            let _ = writeln!(out, "  topic id {id} is deleted, or this user may not describe it");
        }
    }
    out.push('\n');
    let Audit { objects_count, bytes, missing, wrong_size, orphaned } = audit;
    for key in missing {
        let _ = writeln!(out, "missing: {}", output::visible(key));
    }
    for (key, size, expected) in wrong_size {
        let _ = writeln!(out, "wrong size: {} ({size} bytes, not {expected})", output::visible(key));
    }
    for (key, size) in orphaned {
        let _ = writeln!(out, "orphaned: {} ({size} bytes)", output::visible(key));
    }
    let counts = [missing.len(), wrong_size.len(), orphaned.len()];
    let [missing, wrong_size, orphaned] = counts;
    let _ = writeln!(
        out,
        "{objects_count} objects, {bytes} bytes: {missing} missing, {wrong_size} of the wrong size, {orphaned} orphaned"
    );
    (out, if counts == [0; 3] { 0 } else { 2 })
}
