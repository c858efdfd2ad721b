//! The invariants of pipelined replication (W), checked against the fetches on the wire.

use std::collections::VecDeque;

use broker::messages::ids::PartitionKey;
use broker::messages::window::FETCHES_COUNT_MAX;
use broker::partitions::partition::Role;
use protocol::client::fetch::{FetchRequest, FetchResponse};
use protocol::header::{RequestHeader, read_response_header};
use protocol::records::Batches;
use protocol::{ApiKey, Map, PartitionIndex, Reader};

use super::{Audit, replica_on};
use crate::cluster::Host;

/// A follower's connection on which it has offered to pipeline, as the follower sees it.
#[derive(Default)]
pub struct Link {
    /// Whether each fetch in flight is pipelined.
    in_flight: VecDeque<bool>,
    /// From the last response.
    window: usize,
    /// The bytes of records in each response that the follower has not acknowledged.
    sizes: VecDeque<usize>,
    size_max: usize,
    /// The failed operations of the follower's disk, at the last response.
    faults_count: u64,
    /// Where each partition's next response has to start.
    next: Map<PartitionKey, i64>,
}

fn key_of(topic: protocol::Uuid, partition: i32) -> PartitionKey {
    PartitionKey { topic, partition: PartitionIndex(partition) }
}

fn pipelines(host: &Host) -> bool {
    host.node.as_ref().is_none_or(|node| node.identity.config.own.pipelines_replication)
}

impl Audit {
    pub(super) fn fetch_request(&mut self, hosts: &[Host], conn: usize, follower: usize, frame: &[u8]) {
        let mut reader = Reader::new(frame);
        let version = RequestHeader::decode(&mut reader).expect("a header").version;
        let request = FetchRequest::decode(&mut reader, version).expect("a sound request");
        let is_pipelined = request.written_count >= 0;
        if !request.may_pipeline && !is_pipelined && !self.links.contains_key(&conn) {
            return;
        }
        assert!(pipelines(&hosts[follower]), "W5 node {follower} pipelines, though that is turned off");
        let link = self.links.entry(conn).or_default();
        let is_alone = link.in_flight.is_empty();
        assert!(link.in_flight.iter().all(|it| *it), "W5 a fetch is sent behind an ordinary one on {conn}");
        assert!(is_alone || is_pipelined || link.window == 0, "W3 an open window is abandoned on {conn}");
        link.in_flight.push_back(is_pipelined);
        assert!(link.in_flight.len() <= FETCHES_COUNT_MAX + 2, "W4 too many fetches are in flight on {conn}");
        link.size_max = (request.max_bytes as usize).div_ceil(2);
        let count = if is_pipelined { request.written_count as usize } else { link.sizes.len() };
        link.sizes.drain(..count.min(link.sizes.len()));
        if !is_pipelined {
            link.next.clear();
            return;
        }
        for (topic, entry) in
            request.topics.iter().flat_map(|it| it.partitions.iter().map(move |row| (it, row)))
        {
            let replica = replica_on(&hosts[follower], key_of(topic.topic_id, entry.partition));
            let follows =
                |role| matches!(role, Role::Follower(_, epoch) if epoch.0 == entry.current_leader_epoch);
            let Some(log) = replica.filter(|it| follows(it.role)).map(|it| &it.log) else { continue };
            let written = if log.config().flush_messages == 1 { log.synced_end() } else { log.end() };
            assert!(
                entry.fetch_offset <= written.0,
                "W1 node {follower} acknowledges {entry:?} at {written}"
            );
            if written < log.planned_end() {
                self.mark("a fetch acknowledges records while later ones are being written");
            }
        }
    }

    pub(super) fn fetch_response(
        &mut self,
        hosts: &[Host],
        conn: usize,
        [follower, leader]: [usize; 2],
        frame: &[u8],
    ) {
        let Some(link) = self.links.get_mut(&conn) else { return };
        let is_pipelined = link.in_flight.pop_front().expect("a response has a request");
        let mut reader = Reader::new(frame);
        read_response_header(&mut reader, ApiKey::Fetch, 18).expect("a header");
        let response = FetchResponse::decode(&mut reader, 18).expect("a sound response");
        let was_open = std::mem::replace(&mut link.window, response.window as usize) > 0;
        assert!(link.window == 0 || pipelines(&hosts[leader]), "W5 node {leader} opens a window");
        if is_pipelined && !was_open {
            let is_empty = response.responses.is_empty() && link.window == 0;
            return assert!(is_empty, "W3 a closed window has sent {response:?} on {conn}");
        }
        let mut size = 0;
        for (topic, entry) in
            response.responses.iter().flat_map(|it| it.partitions.iter().map(move |row| (it, row)))
        {
            let key = key_of(topic.topic_id, entry.partition_index);
            let records = entry.records.as_deref();
            size += records.map_or(0, <[u8]>::len);
            if is_pipelined {
                let is_plain = entry.error_code == 0 && entry.diverging_epoch.epoch < 0 && entry.hole_end < 0;
                assert!(is_plain, "W3 a pipelined response has {entry:?}");
                let expected = link.next.get(&key).copied().unwrap_or(entry.start_offset);
                assert!(
                    expected >= 0 && entry.start_offset == expected,
                    "W2 {entry:?} does not start at {expected}"
                );
                let first = Batches::new(records.unwrap_or_default()).next().and_then(Result::ok);
                assert!(first.is_none_or(|it| it.last_offset().0 >= expected), "W2 {entry:?} is sent twice");
            }
            if entry.end_offset >= 0 {
                link.next.insert(key, entry.end_offset);
            }
        }
        let unacknowledged: usize = link.sizes.iter().sum();
        assert!(
            unacknowledged < link.size_max || size == 0 || !is_pipelined,
            "W4 {unacknowledged} bytes are in flight on {conn}"
        );
        link.sizes.push_back(size);
        let faults_count = hosts[follower].disk.faults_met();
        let has_failed = std::mem::replace(&mut link.faults_count, faults_count) < faults_count;
        let marks = [
            (is_pipelined && size > 0 && has_failed, "pipelined records arrive after a disk fault"),
            (is_pipelined && size > 0, "a pipelined fetch returns records"),
            (is_pipelined && unacknowledged + size >= link.size_max, "a window is full of bytes"),
            (
                is_pipelined && link.window > 0 && link.in_flight.is_empty(),
                "all fetches of a window are used",
            ),
            (is_pipelined && link.window == 0, "a window closes"),
        ];
        marks.into_iter().filter(|(has_occurred, _)| *has_occurred).for_each(|(_, what)| self.mark(what));
        let is_replaced = |key| {
            let replica = replica_on(&hosts[follower], key);
            replica.is_some_and(|it| !matches!(it.role, Role::Follower(id, _) if id.0 as usize == leader))
        };
        for topic in response.responses.iter().filter(|_| is_pipelined) {
            let mut entries = topic.partitions.iter().filter(|entry| entry.end_offset >= 0);
            if entries.any(|entry| is_replaced(key_of(topic.topic_id, entry.partition_index))) {
                self.mark("pipelined records arrive after an election");
            }
        }
    }

    /// A node has closed a connection that it had opened.
    pub fn connection_ends(&mut self, conn: usize) {
        if self.links.remove(&conn).is_some_and(|link| link.window > 0) {
            self.mark("a connection with an open window is lost");
        }
    }
}
