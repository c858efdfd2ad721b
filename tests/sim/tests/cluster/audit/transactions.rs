//! The invariants of transaction coordinators (T6, T7). Markers and responses are checked against a replay of
//! the committed records of `__transaction_state`.

use std::collections::{BTreeMap, BTreeSet};

use broker::coordinators::TRANSACTION_TOPIC;
use broker::messages::ids::PartitionKey;
use broker::partitions::partition::Partition;
use protocol::Reader;
use protocol::records::EndTxnMarker;
use protocol::transaction::transaction_log::{TransactionLogKey, TransactionLogValue};

use super::Files;
use super::ledger::{self, Entry};

/// The transaction states, indexed by their code in `__transaction_state`.
const STATES: [&str; 6] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];

/// A producer id and epoch.
type Producer = (i64, i16);

/// A PrepareCommit or PrepareAbort record.
#[derive(Clone, Copy, Debug)]
struct Decision {
    /// The coordinator epoch in which the decision was first written.
    coordinator_epoch: i32,
    /// Set under KIP-890, where the marker has the bumped producer epoch.
    has_own_epoch: bool,
}

/// The committed transaction state.
#[derive(Default)]
pub struct Transactions {
    /// By transactional id.
    pub states: BTreeMap<String, (&'static str, Producer)>,
    /// Every producer id and epoch that any transactional id has had.
    pub producers: BTreeSet<Producer>,
    /// By the marker's producer, and whether it commits.
    decisions: BTreeMap<(Producer, bool), Decision>,
    /// The epoch of the transaction that a producer id has open in a partition.
    open: protocol::Map<(PartitionKey, i64), i16>,
    /// The coordinator epoch of a producer's last marker in a partition.
    coordinator_epochs: protocol::Map<(PartitionKey, i64), i32>,
}

impl Transactions {
    /// Processes a committed batch of any partition.
    pub fn take(&mut self, files: Files<'_>, partition: &Partition, entry: Entry) {
        if !entry.is_control && &*partition.topic != TRANSACTION_TOPIC {
            if entry.is_transactional {
                self.open.entry((partition.key, entry.producer.0)).or_insert(entry.producer.1);
            }
            return;
        }
        let mut records = Vec::new();
        ledger::visit(files.disk, &files.dir_of(partition), entry.base, entry.end, false, |batch| {
            let all = batch.records().into_iter().flatten().flatten();
            records.extend(all.map(|it| [it.key, it.value].map(|part| part.unwrap_or_default().to_vec())));
        });
        assert_eq!(records.len() as i64, entry.end - entry.base, "T7 records cannot be read: {entry:?}");
        for [key, value] in records {
            if entry.is_control {
                self.mark(
                    partition.key,
                    entry,
                    EndTxnMarker::parse(Some(&key), Some(&value)).expect("a marker"),
                );
            } else {
                let key = TransactionLogKey::decode(&mut Reader::new(&key[2..]), 0).expect("a sound key");
                let value = TransactionLogValue::decode(&mut Reader::new(&value[2..]), value[1].into());
                self.step(&key.transactional_id, entry.epoch, &value.expect("a sound value"));
            }
        }
    }

    fn step(&mut self, id: &str, coordinator_epoch: i32, value: &TransactionLogValue<'_>) {
        let state = STATES[value.transaction_status as usize];
        let producer = (value.producer_id, value.producer_epoch);
        let (was, earlier) =
            self.states.insert(id.to_owned(), (state, producer)).unwrap_or(("", (producer.0, -1)));
        // No run is long enough to exhaust the epochs of a producer id.
        // A coordinator repeats a state to find out whether it has been replaced (KAFKA-21181).
        let is_repeated = (was, earlier) == (state, producer) && !state.starts_with("Prepare");
        let is_legal = producer.0 == earlier.0
            && matches!(
                (was, state, producer.1 - earlier.1),
                ("" | "Empty" | "CompleteCommit" | "CompleteAbort", "Empty", 1)
                    | ("Empty" | "CompleteCommit" | "CompleteAbort", "PrepareCommit" | "PrepareAbort", 1)
                    | ("Empty" | "Ongoing" | "CompleteCommit" | "CompleteAbort", "Ongoing", 0)
                    | ("Ongoing", "PrepareCommit" | "PrepareAbort", 0 | 1)
                    | ("PrepareCommit", "CompleteCommit", 0)
                    | ("PrepareAbort", "CompleteAbort", 0)
            );
        assert!(
            is_legal || is_repeated,
            "T7 a step that cannot be: {id} from {was} {earlier:?} to {state} {producer:?}"
        );
        self.producers.insert(producer);
        if state.starts_with("Prepare") {
            let decision =
                Decision { coordinator_epoch, has_own_epoch: value.client_transaction_version >= 2 };
            let known = self.decisions.entry((producer, state == "PrepareCommit")).or_insert(decision);
            known.has_own_epoch &= decision.has_own_epoch;
        }
    }

    fn mark(&mut self, key: PartitionKey, entry: Entry, marker: EndTxnMarker) {
        let (id, epoch) = entry.producer;
        let at = format_args!("{marker:?} in {entry:?} of {key:?}");
        let last = self.coordinator_epochs.insert((key, id), marker.coordinator_epoch);
        assert!(last <= Some(marker.coordinator_epoch), "T7 a deposed coordinator has marked: {at}");
        let Some(decision) = self.decisions.get(&(entry.producer, marker.commit)) else {
            panic!("T6 a marker that no coordinator has decided: {at}");
        };
        assert!(
            decision.coordinator_epoch <= marker.coordinator_epoch,
            "T7 a marker is older than its decision: {at}"
        );
        if let Some(open) = self.open.remove(&(key, id)) {
            let fits = epoch == open + 1 || (epoch == open && !decision.has_own_epoch);
            assert!(fits, "T6 a marker ends another transaction: of epoch {open}, {at}");
        }
    }
}
