//! Streams groups (KIP-1071): KIP-848 with the tasks of a Kafka Streams topology in the place of partitions.
//!
//! The group works out which internal topics its topology needs; the host creates them. As in Kafka 4.4, a
//! topology is never updated and no warm-up task is assigned, though both are read from the log.
//!
//! | File | What it decides |
//! |---|---|
//! | `validation` | which heartbeats are invalid whatever their group |
//! | `heartbeat` | which heartbeats a group accepts, and their responses |
//! | `membership` | epochs, targets, and the removal of members |
//! | `topology` `repartition` | partition counts, tasks, and missing topics |
//! | `assignor` | what the targets are |
//! | `reconcile` | how a member gets to its target |
//! | `describe` | StreamsGroupDescribe |
//! | `endpoints` | the partitions of each endpoint |
//! | `group` `records` `tasks` | the state and its records |

pub mod assignor;
pub(crate) mod describe;
mod endpoints;
mod group;
pub(crate) mod heartbeat;
pub(crate) mod membership;
mod reconcile;
mod records;
mod repartition;
pub mod tasks;
pub mod topology;
pub(crate) mod validation;

use std::sync::Arc;

use protocol::client::create_topics::CreatableTopic;
use protocol::client::streams_group_heartbeat::{Status, StreamsGroupHeartbeatResponse};
use protocol::wire::{EncodeError, put_length};

pub use group::Group;

/// The result of a StreamsGroupHeartbeat.
#[derive(Clone, PartialEq, Default, Debug)]
pub struct HeartbeatResult {
    /// The response without its endpoint information, which is in `endpoints`.
    pub response: StreamsGroupHeartbeatResponse<'static>,
    /// The partitions of each endpoint; `None` if the member's endpoint information is up to date.
    pub endpoints: Option<Vec<endpoints::Entry>>,
    /// The internal topics that the host is to create, if the member is authorized.
    pub missing_topics: Arc<[CreatableTopic<'static>]>,
}

impl HeartbeatResult {
    /// Appends the response with its endpoints.
    pub fn encode(&self, out: &mut Vec<u8>, version: i16) -> Result<(), EncodeError> {
        self.response.encode(out, version)?;
        let Some(endpoints) = &self.endpoints else { return Ok(()) };
        // The response ends with a null list of endpoints, and without tagged fields.
        assert!(out.ends_with(&[0, 0]));
        out.truncate(out.len() - 2);
        put_length(out, endpoints.len(), true)?;
        endpoints.iter().for_each(|entry| out.extend_from_slice(entry));
        out.push(0);
        Ok(())
    }

    #[must_use]
    pub fn endpoints_size(&self) -> usize {
        self.endpoints.iter().flatten().map(|entry| entry.len()).sum()
    }
}

/// The codes of a heartbeat's `Status`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i8)]
pub enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
    MissingClientTags = 6,
}

impl StatusCode {
    fn with(self, detail: impl Into<String>) -> Status<'static> {
        Status { status_code: self as i8, status_detail: detail.into().into() }
    }
}
