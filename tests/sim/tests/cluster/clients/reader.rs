//! `read_committed` consumers that fetch from leaders and followers.
//!
//! Every fetched batch must be in the ledger, and a leader must never report consumed records as missing.

use client::decode_committed;
use history::{Event, Value};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::records::Batches;
use protocol::{ErrorCode, Offset, ProducerId};
use sim::notes::{Verdict, code, number_of};

use super::{Client, KEPT, Route, judge, partitions_of};
use crate::audit::Entry;
use crate::plan::pick;

impl Client {
    pub(super) async fn read(&mut self, topic: &'static str) {
        let mut next = vec![Offset::ZERO; partitions_of(topic) as usize];
        while self.goes_on() {
            let partition = self.rng.below(next.len() as u64) as u32;
            match self.fetch(topic, partition as i32, &mut next[partition as usize]).await {
                Some(records) if topic == KEPT && !records.is_empty() => {
                    self.world().notes.events.push(Event::Read {
                        reader: self.me as u32,
                        partition,
                        records,
                    });
                }
                Some(_) => {}
                None => self.back_off().await,
            }
            self.pause(60).await;
        }
    }

    /// Reads every record that the history covers.
    pub async fn drain(&mut self) {
        for partition in 0..partitions_of(KEPT) {
            let mut next = Offset::ZERO;
            let mut records = Vec::new();
            let end = |client: &Self| {
                let route = client.routes.get(&(KEPT, partition));
                route.map_or(i64::MAX, |route| client.world().cluster.audit.committed_end(route.key))
            };
            while next.0 < end(self) {
                match self.fetch(KEPT, partition, &mut next).await {
                    Some(more) => records.extend(more),
                    None => self.back_off().await,
                }
            }
            self.world().notes.events.push(Event::Drained { partition: partition as u32, records });
        }
    }

    async fn fetch(
        &mut self,
        topic: &'static str,
        partition: i32,
        next: &mut Offset,
    ) -> Option<Vec<(i64, Value)>> {
        let route = self.route(topic, partition).await?;
        let broker = if self.rng.one_in(3) { pick(&mut self.rng, &route.replicas) } else { route.leader };
        let partitions = vec![FetchPartition {
            partition,
            current_leader_epoch: route.epoch,
            fetch_offset: next.0,
            partition_max_bytes: pick(&mut self.rng, &[300, 1 << 20, 1 << 20]),
            ..Default::default()
        }];
        let request = FetchRequest {
            max_wait_ms: 300,
            min_bytes: 1,
            isolation_level: 1,
            topics: vec![FetchTopic { topic: topic.into(), topic_id: route.key.topic, partitions }],
            ..Default::default()
        };
        let version = pick(&mut self.rng, &[12, 17]);
        self.request(broker, version, &request, |client, response| {
            client.take(topic, &route, broker, &response.responses[0].partitions[0], next)
        })
        .await?
    }

    pub(super) fn take(
        &self,
        topic: &str,
        route: &Route,
        broker: i32,
        row: &PartitionData<'_>,
        next: &mut Offset,
    ) -> Option<Vec<(i64, Value)>> {
        let error = code(row.error_code);
        let from = next.0;
        let at = format_args!(
            "{topic}-{} from {from} at {broker} in {}: {error:?}",
            route.key.partition, route.epoch
        );
        self.log(format_args!("fetches {at}"));
        let audit = &mut self.world().cluster.audit;
        if error == ErrorCode::OffsetOutOfRange {
            let deleted = audit.deletes(route.key, 0);
            let state = audit.image.partition(route.key.topic, route.key.partition);
            let leads =
                state.is_some_and(|state| (state.leader.0, state.leader_epoch.0) == (broker, route.epoch));
            assert!(from <= deleted || !leads, "P7 what was read is not there: {at}");
            *next = Offset(from.max(deleted));
            return None;
        }
        // A replica that lags may read a remote segment that retention has deleted. Kafka returns this too.
        if error == ErrorCode::UnknownServerError && from < audit.deletes(route.key, 0) {
            return None;
        }
        if judge(row.error_code) != Verdict::Good {
            return None;
        }
        let bytes = row.records.as_deref().unwrap_or_default();
        for entry in Batches::new(bytes).map_while(Result::ok).map(|batch| Entry::of(&batch)) {
            assert_eq!(
                Some(entry),
                audit.committed(route.key, entry.base),
                "P7 what is served is not committed: {at}"
            );
            audit.mark(if broker == route.leader {
                "a batch is read"
            } else {
                "a batch is read from a follower"
            });
        }
        let aborted = row.aborted_transactions.iter().flatten();
        let aborted = aborted.map(|it| (Offset(it.first_offset), ProducerId(it.producer_id))).collect();
        let (records, behind) = decode_committed(bytes, *next, aborted).expect("S6 records are sound");
        *next = behind;
        Some(records.into_iter().map(|it| (it.offset.0, number_of(&it.value.unwrap_or_default()))).collect())
    }
}
