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
    /// The response with its endpoints.
    #[must_use]
    pub fn full_response(&self) -> StreamsGroupHeartbeatResponse<'_> {
        let endpoints = self.endpoints.as_ref().map(|all| all.iter().map(endpoints::borrow).collect());
        StreamsGroupHeartbeatResponse { partitions_by_user_endpoint: endpoints, ..self.response.clone() }
    }

    /// Whether the number of endpoints and their partitions exceeds `count`.
    #[must_use]
    pub fn has_more_entries_than(&self, count: usize) -> bool {
        let mut sizes = self.endpoints.iter().flatten().flat_map(|it| {
            let topics = it.active_partitions.iter().chain(&it.standby_partitions);
            topics.map(|topic| topic.partitions.len()).chain([1])
        });
        sizes.try_fold(count, usize::checked_sub).is_none()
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
