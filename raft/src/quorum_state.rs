//! The text of the file `quorum-state`: the epoch, its leader and this node's vote.
//!
//! There are two formats, selected by `data_version`: 0 with `kraft.version` 0 (lists the voters, omits the
//! voted directory id), 1 with `kraft.version` 1. Field order and spacing are Kafka's. For durability, see
//! `RaftEffect::WriteQuorumState`.
//!
//! - Reading is bounded and never panics; invalid input returns an error.

use std::fmt::Write;

use protocol::{BrokerId, LeaderEpoch, Uuid};
use serde_json::Value;

use crate::types::{ReplicaKey, VoterSet};

/// A larger file is rejected without parsing. Kafka's files take about 100 bytes plus 30 per voter.
pub const QUORUM_STATE_BYTES_MAX: usize = 1 << 20;

/// The election state that must survive a restart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Election {
    /// The highest epoch seen.
    pub epoch: LeaderEpoch,
    /// The leader of `epoch`, if known.
    pub leader: Option<BrokerId>,
    /// The candidate that this node voted for in `epoch`. A leader does not store its own vote.
    pub voted: Option<ReplicaKey>,
}

impl Election {
    /// Before the first election.
    pub const NONE: Self = Self { epoch: LeaderEpoch(0), leader: None, voted: None };
}

/// Why a `quorum-state` file can not be used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QuorumStateError {
    /// Longer than [`QUORUM_STATE_BYTES_MAX`].
    TooLarge,
    /// Not a JSON object.
    NotJson,
    /// A `data_version` other than 0 and 1, or none.
    UnknownVersion,
    /// A required field is missing, a number is out of range, or a directory id is invalid.
    BadField(&'static str),
}

impl std::fmt::Display for QuorumStateError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::TooLarge => write!(f, "the file is too large"),
            Self::NotJson => write!(f, "not a JSON object"),
            Self::UnknownVersion => write!(f, "unknown data_version"),
            Self::BadField(name) => write!(f, "missing or invalid field {name}"),
        }
    }
}

/// Reads the file's content.
pub fn read(text: &[u8]) -> Result<Election, QuorumStateError> {
    if text.len() > QUORUM_STATE_BYTES_MAX {
        return Err(QuorumStateError::TooLarge);
    }
    let value: Value = serde_json::from_slice(text).map_err(|_| QuorumStateError::NotJson)?;
    let object = value.as_object().ok_or(QuorumStateError::NotJson)?;
    let number = |name: &'static str, default: Option<i32>| match object.get(name) {
        None => default.ok_or(QuorumStateError::BadField(name)),
        Some(value) => {
            value.as_i64().and_then(|n| i32::try_from(n).ok()).ok_or(QuorumStateError::BadField(name))
        }
    };
    let version = match object.get("data_version").and_then(Value::as_i64) {
        Some(version @ (0 | 1)) => version,
        _ => return Err(QuorumStateError::UnknownVersion),
    };
    let epoch = number("leaderEpoch", None)?;
    if epoch < 0 {
        return Err(QuorumStateError::BadField("leaderEpoch"));
    }
    let leader = number("leaderId", Some(-1))?;
    let voted = number("votedId", Some(-1))?;
    let directory = match object.get("votedDirectoryId") {
        Some(text) if version == 1 => {
            text.as_str().and_then(Uuid::parse).ok_or(QuorumStateError::BadField("votedDirectoryId"))?
        }
        _ => Uuid::ZERO,
    };
    Ok(Election {
        epoch: LeaderEpoch(epoch),
        leader: (leader >= 0).then_some(BrokerId(leader)),
        voted: (voted >= 0).then_some(ReplicaKey { id: BrokerId(voted), directory }),
    })
}

/// The static voters that the file names; none with `kraft.version` 1.
#[must_use]
pub fn static_voters(text: &[u8]) -> Vec<BrokerId> {
    let value: Value = serde_json::from_slice(text).unwrap_or_default();
    let id = |voter: &Value| i32::try_from(voter["voterId"].as_i64()?).ok().map(BrokerId);
    value["currentVoters"].as_array().into_iter().flatten().filter_map(id).collect()
}

/// Serializes `election` in the format for `kraft_version`.
#[must_use]
pub fn write(election: &Election, kraft_version: i16, voters: &VoterSet) -> String {
    let leader = election.leader.unwrap_or(BrokerId::NONE);
    let (voted, directory) =
        election.voted.map_or((BrokerId::NONE, Uuid::ZERO), |key| (key.id, key.directory));
    let epoch = election.epoch;
    let mut text = String::with_capacity(160);
    let written = if kraft_version == 0 {
        let mut list = String::new();
        for voter in voters.list() {
            let comma = if list.is_empty() { "" } else { "," };
            write!(list, "{comma}{{\"voterId\":{}}}", voter.key.id).expect("writing to a String cannot fail");
        }
        write!(
            text,
            "{{\"clusterId\":\"\",\"leaderId\":{leader},\"leaderEpoch\":{epoch},\"votedId\":{voted},\
             \"appliedOffset\":0,\"currentVoters\":[{list}],\"data_version\":0}}"
        )
    } else {
        write!(
            text,
            "{{\"leaderId\":{leader},\"leaderEpoch\":{epoch},\"votedId\":{voted},\
             \"votedDirectoryId\":\"{directory}\",\"data_version\":1}}"
        )
    };
    written.expect("writing to a String cannot fail");
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::RaftConfig;

    fn voters(ids: &[i32]) -> VoterSet {
        let list: Vec<_> = ids.iter().map(|&id| (id, "h", 1)).collect();
        RaftConfig::controller(BrokerId(1), Uuid::ZERO, "c").with_static_voters(&list).static_voters
    }

    /// Files written by Kafka 4.4, 4.0 and 3.9.
    const KAFKA: [(&str, i16, &[i32]); 4] = [
        (
            r#"{"clusterId":"","leaderId":1,"leaderEpoch":3,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}"#,
            0,
            &[1],
        ),
        (
            r#"{"clusterId":"","leaderId":1,"leaderEpoch":1,"votedId":1,"appliedOffset":0,"currentVoters":[{"voterId":1},{"voterId":2},{"voterId":3}],"data_version":0}"#,
            0,
            &[3, 1, 2],
        ),
        (
            r#"{"leaderId":1,"leaderEpoch":3,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}"#,
            1,
            &[1],
        ),
        (
            r#"{"leaderId":-1,"leaderEpoch":7,"votedId":2,"votedDirectoryId":"iO6Nhq7CRweXn2o8RMYyOw","data_version":1}"#,
            1,
            &[1],
        ),
    ];

    #[test]
    fn kafka_quorum_state_files_round_trip() {
        for (text, kraft_version, ids) in KAFKA {
            let election = read(text.as_bytes()).unwrap();
            assert_eq!(write(&election, kraft_version, &voters(ids)), text);
        }
    }

    #[test]
    fn malformed_quorum_state_returns_an_error() {
        for text in ["", "null", "[]", "{", "{}", r#"{"data_version":2,"leaderEpoch":1}"#] {
            assert!(read(text.as_bytes()).is_err(), "{text}");
        }
        assert_eq!(
            read(br#"{"leaderEpoch":99999999999,"data_version":0}"#),
            Err(QuorumStateError::BadField("leaderEpoch"))
        );
        let deep = "[".repeat(100_000);
        assert_eq!(read(deep.as_bytes()), Err(QuorumStateError::NotJson));
        let mut rng = protocol::Rng::new(5);
        for (text, ..) in KAFKA {
            for cut in 0..text.len() {
                let _ = read(&text.as_bytes()[..cut]);
            }
            for _ in 0..2000 {
                let mut bytes = text.as_bytes().to_vec();
                let at = rng.below(bytes.len() as u64) as usize;
                bytes[at] ^= 1 << rng.below(8);
                let _ = read(&bytes);
            }
        }
    }
}
