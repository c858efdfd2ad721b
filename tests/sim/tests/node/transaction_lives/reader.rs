//! A read_committed consumer with manual assignment, which resumes at its position after a failure.

use client::decode_committed;
use history::Event;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};
use protocol::{ErrorCode, Offset, ProducerId, Reader as Bytes};
use sim::client::{Cx, Destination, Link};
use sim::notes::{Notes, Verdict, judge, number_of};
use sim::operator::ClientEvent;
use sim::queue::{MS, SimEvent};

use super::{PARTITIONS, TOPIC};

/// The highest Fetch version that identifies topics by name.
const VERSION: i16 = 12;
const WAIT_MS: i32 = 200;

pub struct Reader {
    number: u32,
    link: Link<()>,
    next: [Offset; PARTITIONS],
    /// The last reported high watermark and last stable offset of each partition.
    ends: [(Offset, Offset); PARTITIONS],
    /// Set for a reader that collects all records and stops at the end.
    drained: Option<[Vec<(i64, u64)>; PARTITIONS]>,
    timer_at: u64,
}

impl Reader {
    /// Starts at the first record. With `drains`, reads all records once.
    pub fn new(number: u32, drains: bool) -> Self {
        Self {
            number,
            link: Link::default(),
            next: [Offset::ZERO; PARTITIONS],
            ends: [(Offset(i64::MAX), Offset::ZERO); PARTITIONS],
            drained: drains.then(Default::default),
            timer_at: 0,
        }
    }

    /// Whether the consumer has reached the high watermark of every partition.
    pub fn is_at_end(&self) -> bool {
        self.next.iter().zip(&self.ends).all(|(next, (end, _))| next >= end)
    }

    pub fn describe(&self) -> String {
        format!("reads from {:?}, up to (high watermark, last stable offset) {:?}", self.next, self.ends)
    }

    /// The drained records as history events.
    pub fn into_events(self) -> Vec<Event> {
        let drained = self.drained.into_iter().flatten();
        (0..).zip(drained).map(|(partition, records)| Event::Drained { partition, records }).collect()
    }

    pub fn on_event(&mut self, cx: &mut Cx<'_>, notes: &mut Notes, event: ClientEvent) {
        match event {
            ClientEvent::Timer => self.timer_at = 0,
            ClientEvent::Bytes(conn, bytes) => self.link.feed(conn, &bytes),
            ClientEvent::Gone(conn) => drop(self.link.gone(conn)),
        }
        while let Some((version, body, ())) = self.link.next_response() {
            let response = FetchResponse::decode(&mut Bytes::new(&body), version).expect("a sound answer");
            assert_eq!(response.error_code, 0, "there is no session");
            for row in response.responses.iter().flat_map(|topic| &topic.partitions) {
                self.takes(notes, row);
            }
        }
        self.link.check_time(cx);
        if self.link.in_flight() == 0 && self.link.connect_to(cx, Destination::Broker) {
            self.send_fetch(cx);
        }
        let now = cx.queue.now();
        if self.timer_at <= now {
            self.timer_at = now + 50 * MS;
            cx.queue.push(self.timer_at, SimEvent::Timer(cx.me));
        }
    }

    fn send_fetch(&mut self, cx: &mut Cx<'_>) {
        let partition = |(partition, next): (i32, &Offset)| FetchPartition {
            partition,
            fetch_offset: next.0,
            partition_max_bytes: if self.drained.is_some() { 1 << 20 } else { 500 },
            ..Default::default()
        };
        let partitions = (0..).zip(&self.next).map(partition).collect();
        let request = FetchRequest {
            max_wait_ms: WAIT_MS,
            min_bytes: 1,
            max_bytes: 1 << 20,
            isolation_level: 1,
            topics: vec![FetchTopic { topic: TOPIC.into(), partitions, ..Default::default() }],
            ..Default::default()
        };
        self.link.send(cx, VERSION, &request, WAIT_MS as u64, Some(()));
    }

    fn takes(&mut self, notes: &mut Notes, row: &PartitionData<'_>) {
        let place = row.partition_index as usize;
        let code = ErrorCode::try_from(row.error_code).expect("a known error");
        if code == ErrorCode::OffsetOutOfRange {
            // A power loss dropped records that were already consumed.
            return self.next[place] = Offset::ZERO;
        }
        if judge(code) == Verdict::Again {
            return;
        }
        let aborted = row.aborted_transactions.iter().flatten();
        let aborted = aborted.map(|row| (Offset(row.first_offset), ProducerId(row.producer_id))).collect();
        let bytes = row.records.as_deref().unwrap_or_default();
        let (records, next) = decode_committed(bytes, self.next[place], aborted).expect("sound records");
        self.next[place] = next;
        self.ends[place] = (Offset(row.high_watermark), Offset(row.last_stable_offset));
        let number = |value: Option<Vec<u8>>| number_of(&value.expect("a number was written"));
        let records = records.into_iter().map(|record| (record.offset.0, number(record.value)));
        let records: Vec<_> = records.collect();
        if let Some(drained) = &mut self.drained {
            drained[place].extend(records);
        } else if !records.is_empty() {
            notes.events.push(Event::Read { reader: self.number, partition: place as u32, records });
        }
    }
}
