//! The record of what drivers have changed, as cluster-wide dynamic broker configs.
//!
//! As in the record of a drain, the data is in the keys, since DescribeConfigs hides the value of an unknown
//! config. After `corelog.moves.` a key is one of:
//!
//! ```text
//! driver/NAME/BEAT    leaving/BROKER    cordon/BROKER    removed/BROKER    rate/INDEX/BYTES_PER_SECOND
//! owner/BROKER/NAME
//! move/TOPIC/TOPIC_ID/PARTITION/FROM/TO/BYTES/REASON/LEADER_THROTTLES/FOLLOWER_THROTTLES/DIRS
//! ```
//!
//! Invariants:
//! - a key that does not encode back to itself is ignored, so every entry can be deleted;
//! - a move is stored with a reason that 0.2.0 knows. Its drivers would otherwise unthrottle the move.

use super::admin::{Admin, Change};
use super::moves;
use super::throttle::RATES;
use crate::admin::configs::{Op, Resource};
use crate::admin::offsets::PartitionName;
use crate::drain::drained_broker_of;
use crate::failure::Exception;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use planner::{Move, Reason};
use std::collections::{BTreeMap, BTreeSet};

const PREFIX: &str = "corelog.moves.";
/// Stands for a dot in a topic name, because brokers classify a key by the words between its dots.
pub(crate) const DOT: &str = "~";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub moves: Vec<RecordedMove>,
    /// The brokers whose decommission has begun.
    pub leaving: BTreeSet<i32>,
    /// The drivers that hold or claim the lease, with their heartbeats.
    pub drivers: BTreeMap<String, BTreeSet<u64>>,
    /// The brokers that a driver has cordoned.
    pub(crate) cordoned: BTreeSet<i32>,
    /// The brokers whose decommission has finished, until their ids are in use again.
    pub(super) removed: BTreeSet<i32>,
    /// The names under which decommissions were begun, until their brokers are readmitted.
    pub(super) owners: BTreeSet<(i32, String)>,
    /// For each of `RATES`, the value that a driver has set, and the value now.
    pub(crate) own_rates: [Option<u64>; 3],
    pub(crate) rates: [Option<Option<u64>>; 3],
    /// The keys of each drained broker's record.
    pub(super) drains: BTreeMap<i32, Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedMove {
    pub planned: Move,
    pub(super) topic_id: String,
    /// The brokers that the driver adds to the topic's throttled replicas, as leaders and as followers.
    pub(super) throttled: [Vec<i32>; 2],
}

#[derive(Debug, PartialEq)]
pub(super) enum Entry {
    Driver(String, u64),
    Leaving(i32),
    Cordon(i32),
    Removed(i32),
    Owner(i32, String),
    Rate(usize, u64),
    Move(RecordedMove),
}

impl Record {
    /// Needs DescribeConfigs on the cluster.
    pub fn read(admin: &mut dyn Admin) -> Result<Self, Exception> {
        let configs = admin.configs(Resource::Broker, "")?;
        let rates = RATES.map(|key| configs.get(key).map(|value| value.as_ref()?.trim().parse().ok()));
        let mut record = Self { rates, ..Self::default() };
        for key in configs.into_keys() {
            match Entry::decode(&key) {
                Some(Entry::Driver(name, beat)) => record.drivers.entry(name).or_default().extend([beat]),
                Some(Entry::Leaving(id)) => record.leaving.extend([id]),
                Some(Entry::Cordon(id)) => record.cordoned.extend([id]),
                Some(Entry::Removed(id)) => record.removed.extend([id]),
                Some(Entry::Owner(id, name)) => record.owners.extend([(id, name)]),
                Some(Entry::Rate(index, rate)) => record.own_rates[index] = Some(rate),
                Some(Entry::Move(recorded)) => record.moves.push(recorded),
                None => {
                    if let Some(id) = drained_broker_of(&key) {
                        record.drains.entry(id).or_default().push(key);
                    }
                }
            }
        }
        Ok(record)
    }

    /// Adds, in memory, the drains that are saved only in files.
    pub fn add_drained(&mut self, brokers: impl IntoIterator<Item = i32>) {
        for broker in brokers {
            self.drains.entry(broker).or_default();
        }
    }

    /// The changes that delete a broker's owners, except `kept`.
    pub(super) fn disown(&self, broker: i32, kept: Option<&str>) -> impl Iterator<Item = Change> {
        let owners = self.owners.iter().filter(move |(id, name)| *id == broker && Some(&**name) != kept);
        owners.map(|(id, name)| Entry::Owner(*id, name.clone()).delete())
    }
}

/// Changes the cluster-wide configs atomically.
pub(super) fn write(
    admin: &mut dyn Admin,
    changes: impl IntoIterator<Item = Change>,
) -> Result<(), Exception> {
    let changes: Vec<Change> = changes.into_iter().collect();
    if changes.is_empty() { Ok(()) } else { admin.alter(Resource::Broker, "", &changes) }
}

impl RecordedMove {
    #[must_use]
    pub fn name(&self) -> PartitionName {
        moves::name(&self.planned)
    }
}

impl Entry {
    pub(super) fn set(&self) -> Change {
        (self.encode(), Op::Set, Some("true".to_owned()))
    }

    pub(super) fn delete(&self) -> Change {
        (self.encode(), Op::Delete, None)
    }

    fn encode(&self) -> String {
        match self {
            Self::Driver(name, beat) => format!("{PREFIX}driver/{name}/{beat}"),
            Self::Leaving(id) => format!("{PREFIX}leaving/{id}"),
            Self::Cordon(id) => format!("{PREFIX}cordon/{id}"),
            Self::Removed(id) => format!("{PREFIX}removed/{id}"),
            Self::Owner(id, name) => format!("{PREFIX}owner/{id}/{name}"),
            Self::Rate(index, rate) => format!("{PREFIX}rate/{index}/{rate}"),
            Self::Move(recorded) => format!("{PREFIX}move/{}", encode_move(recorded).join("/")),
        }
    }

    fn decode(key: &str) -> Option<Self> {
        let fields: Vec<&str> = key.strip_prefix(PREFIX)?.split('/').collect();
        let entry = match fields[..] {
            ["driver", name, beat] => Self::Driver(name.to_owned(), beat.parse().ok()?),
            ["leaving", id] => Self::Leaving(id.parse().ok()?),
            ["cordon", id] => Self::Cordon(id.parse().ok()?),
            ["removed", id] => Self::Removed(id.parse().ok()?),
            ["owner", id, name] => Self::Owner(id.parse().ok()?, name.to_owned()),
            ["rate", index, rate] => {
                Self::Rate(index.parse().ok().filter(|index| *index < RATES.len())?, rate.parse().ok()?)
            }
            ["move", ref fields @ ..] => Self::Move(decode_move(fields.try_into().ok()?)?),
            _ => return None,
        };
        (entry.encode() == key).then_some(entry)
    }
}

fn encode_move(RecordedMove { planned, topic_id, throttled }: &RecordedMove) -> [String; 10] {
    let ids = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>().join("-");
    let dirs = planned.dirs.iter().map(|(id, path)| format!("{id}:{}", URL_SAFE_NO_PAD.encode(path)));
    let reason = match planned.reason {
        Reason::FailedDisk(id) => Reason::DeadBroker(id),
        reason if reason.is_load() => Reason::Replicas,
        reason => reason,
    };
    let reason =
        reason.broker().map_or_else(|| reason.name().to_owned(), |id| format!("{}:{id}", reason.name()));
    [
        planned.topic.replace('.', DOT),
        topic_id.clone(),
        planned.partition.to_string(),
        ids(&planned.from),
        ids(&planned.to),
        planned.bytes.to_string(),
        reason,
        ids(&throttled[0]),
        ids(&throttled[1]),
        dirs.collect::<Vec<_>>().join("+"),
    ]
}

fn decode_move(fields: [&str; 10]) -> Option<RecordedMove> {
    let [topic, topic_id, partition, from, to, bytes, reason, leaders, followers, dirs] = fields;
    let ids = |text: &str| text.split_terminator('-').map(|id| id.parse().ok()).collect::<Option<Vec<i32>>>();
    let dir = |text: &str| {
        let (id, path) = text.split_once(':')?;
        Some((id.parse().ok()?, String::from_utf8(URL_SAFE_NO_PAD.decode(path).ok()?).ok()?))
    };
    let planned = Move {
        topic: topic.replace(DOT, "."),
        partition: partition.parse().ok()?,
        from: ids(from)?,
        to: ids(to)?,
        dirs: dirs.split_terminator('+').map(dir).collect::<Option<_>>()?,
        bytes: bytes.parse().ok()?,
        reason: decode_reason(reason)?,
    };
    Some(RecordedMove { planned, topic_id: topic_id.to_owned(), throttled: [ids(leaders)?, ids(followers)?] })
}

fn decode_reason(text: &str) -> Option<Reason> {
    let (name, id) = text.split_once(':').unwrap_or((text, "0"));
    Reason::from_name(name, id.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_move_decodes_with_its_throttles_and_log_dirs() {
        let key = "corelog.moves.move/a~ssl~b/id/7/1-2/1-14/900/full_disk:2/1-2//14:L2EgYg";
        let Some(Entry::Move(recorded)) = Entry::decode(key) else { panic!("it is a move") };
        assert_eq!(recorded.name(), ("a.ssl.b".to_owned(), 7));
        assert_eq!(recorded.throttled, [vec![1, 2], vec![]]);
        assert_eq!(recorded.planned.dirs, [(14, "/a b".to_owned())]);
        assert_eq!((recorded.planned.to, recorded.planned.reason), (vec![1, 14], Reason::FullDisk(2)));
    }

    #[test]
    fn a_move_is_stored_with_a_reason_of_0_2_0() {
        let key = |reason| format!("corelog.moves.move/t/id/7/1-2/1-4/900/{reason}/1-2/4/");
        let Some(Entry::Move(mut recorded)) = Entry::decode(&key("racks")) else { panic!("it is a move") };
        for (reason, stored) in [
            (Reason::FailedDisk(2), "dead_broker:2"),
            (Reason::Bytes, "replicas"),
            (Reason::Traffic, "replicas"),
            (Reason::LogDirs, "replicas"),
        ] {
            recorded.planned.reason = reason;
            assert_eq!(Entry::Move(recorded.clone()).encode(), key(stored));
        }
    }

    #[test]
    fn a_malformed_key_is_no_entry() {
        for key in ["", "rate/3/1", "leaving/+4", "leaving/4/", "move/t", "driver/a/x"] {
            assert_eq!(Entry::decode(&format!("{PREFIX}{key}")), None, "{key}");
        }
    }
}
