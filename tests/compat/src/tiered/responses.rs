//! The leader's responses about every offset, timestamp and epoch of a tiered partition that nothing is
//! written to. They must not depend on whether the leader is Kafka or Corelog.

use std::time::{Duration, Instant};

use client::Connection;
use it::tiered::{LATEST, TOPIC, Tiered};
use protocol::ErrorCode;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

/// A new leader first has to read the remote log metadata.
const TIMEOUT: Duration = Duration::from_secs(40);

/// One line for each request.
pub struct Responses {
    /// The leader epoch at the time of recording. OffsetForLeaderEpoch was sent for every lower epoch.
    epoch: i32,
    lines: Vec<String>,
}

impl Responses {
    pub fn record(tiered: &Tiered) -> Self {
        let mut leader = tiered.leader().expect("the partition has a leader");
        let epoch = list_offset(&mut leader, LATEST, 0).expect("the leader responds").3;
        Self { epoch, lines: collect(tiered, epoch).expect("the leader responds") }
    }

    /// Waits until the present leader gives the same responses.
    pub fn compare(&self, tiered: &Tiered) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let lines = collect(tiered, self.epoch).unwrap_or_default();
            if lines == self.lines {
                return;
            }
            let differences = self.lines.iter().zip(&lines).filter(|(before, now)| before != now);
            let differences: Vec<_> =
                differences.map(|(before, now)| format!("- {before}\n+ {now}")).collect();
            assert!(
                Instant::now() < deadline,
                "the new leader responds otherwise:\n{}",
                differences.join("\n")
            );
            std::thread::sleep(Duration::from_millis(500));
        }
    }
}

fn collect(tiered: &Tiered, epoch: i32) -> Option<Vec<String>> {
    let leader = &mut tiered.leader()?;
    let mut lines = Vec::new();
    let times = tiered.timestamps().flat_map(|timestamp| [timestamp.0, timestamp.0 + 1]);
    for (index, time) in (-6..=0).chain(times).chain([i64::MAX]).enumerate() {
        for isolation_level in (0..2).filter(|level| time <= 0 || index as i8 & 1 == *level) {
            let (error, offset, timestamp, epoch) = list_offset(leader, time, isolation_level)?;
            // The latest offset comes with the epoch of the present leader.
            let epoch = (time != LATEST).then_some(epoch);
            lines.push(format!(
                "ListOffsets {time} {isolation_level}: {error} {offset} {timestamp} {epoch:?}"
            ));
        }
    }
    for leader_epoch in 0..epoch {
        let partitions = vec![OffsetForLeaderPartition { leader_epoch, ..Default::default() }];
        let topics = vec![OffsetForLeaderTopic { topic: TOPIC.into(), partitions }];
        let response = leader.call(&OffsetForLeaderEpochRequest { replica_id: -1, topics }, 4).ok()?;
        lines.push(format!("OffsetForLeaderEpoch {leader_epoch}: {:?}", response.topics.first()?.partitions));
    }
    for offset in 0..list_offset(leader, LATEST, 0)?.1 {
        lines.push(format!("Fetch {offset}: {}", fetch(leader, offset)?));
    }
    Some(lines)
}

/// The error, offset, timestamp and leader epoch.
fn list_offset(leader: &mut Connection, timestamp: i64, isolation_level: i8) -> Option<(i16, i64, i64, i32)> {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions }];
    let request = ListOffsetsRequest { replica_id: -1, isolation_level, topics, timeout_ms: 30_000 };
    let mut send = || {
        let response = leader.call(&request, 11).ok()?;
        let row = response.topics.first()?.partitions.first()?;
        Some((row.error_code, row.offset, row.timestamp, row.leader_epoch))
    };
    // Now and then, Kafka responds to a remote look-up with this error long before the timeout.
    match send()? {
        (error, ..) if error == ErrorCode::RequestTimedOut.code() => send(),
        row => Some(row),
    }
}

/// Fetches one batch with `read_committed` and formats its header.
fn fetch(leader: &mut Connection, fetch_offset: i64) -> Option<String> {
    const HEADER_BYTES: usize = 61;
    let partitions = vec![FetchPartition { fetch_offset, partition_max_bytes: 1, ..Default::default() }];
    let topics = vec![FetchTopic { topic: TOPIC.into(), partitions, ..Default::default() }];
    let request =
        FetchRequest { max_wait_ms: 10_000, min_bytes: 1, isolation_level: 1, topics, ..Default::default() };
    let response = leader.call(&request, 12).ok()?;
    let row = response.responses.first()?.partitions.first()?;
    let records = row.records.as_deref().unwrap_or_default();
    let header: String = records.iter().take(HEADER_BYTES).map(|byte| format!("{byte:02x}")).collect();
    // Brokers may also list transactions that begin after the batch.
    let aborted = row.aborted_transactions.iter().flatten().filter(|it| it.first_offset <= fetch_offset);
    let aborted: Vec<_> = aborted.map(|it| (it.producer_id, it.first_offset)).collect();
    let offsets = [row.log_start_offset, row.last_stable_offset, row.high_watermark];
    Some(format!("{} {offsets:?} {aborted:?} {} {header}", row.error_code, records.len()))
}
