//! The kinds of coordinators, and what their host does differently for each.

use protocol::Uuid;
use protocol::compress::Compression;

use super::journal::{self, Limits};
use super::{SHARE_STATE_TOPIC, TOPIC, TRANSACTION_TOPIC};
use crate::node::Node;

/// The discriminant indexes the metrics that are kept per kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CoordinatorKind {
    Transaction,
    Group,
    Share,
}

impl CoordinatorKind {
    /// The kind whose records this topic holds.
    #[must_use]
    pub fn of_topic(name: &str) -> Option<Self> {
        [Self::Transaction, Self::Group, Self::Share].into_iter().find(|kind| kind.topic() == name)
    }

    #[must_use]
    pub fn topic(self) -> &'static str {
        match self {
            Self::Transaction => TRANSACTION_TOPIC,
            Self::Group => TOPIC,
            Self::Share => SHARE_STATE_TOPIC,
        }
    }

    /// For log messages.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Transaction => "transactions",
            Self::Group => "groups",
            Self::Share => "share state",
        }
    }

    pub(super) fn compression(self, node: &Node) -> Compression {
        let fixed = &node.identity.config.fixed;
        match self {
            Self::Transaction => Compression::NONE,
            Self::Group => journal::compression(fixed.offsets_topic_compression_codec),
            Self::Share => journal::compression(fixed.share_coordinator_state_topic_compression_codec),
        }
    }

    /// How long a response waits for its write to be committed.
    pub(super) fn write_timeout_ms(self, node: &Node) -> i64 {
        let fixed = &node.identity.config.fixed;
        i64::from(match self {
            Self::Transaction => fixed.request_timeout_ms,
            Self::Group => fixed.offsets_commit_timeout_ms,
            Self::Share => fixed.share_coordinator_write_timeout_ms,
        })
    }

    /// The batch size limits for the coordinator's topic. A transaction's state record may exceed
    /// `max.message.bytes`. Otherwise, after that limit is lowered, the transaction could never complete, and
    /// would block the expiration of other transactions.
    pub(super) fn limits(self, node: &Node, topic: Uuid) -> Limits {
        let config = node.topic_config(topic);
        let config = config.as_deref();
        let segment_size_max = config.map_or(0, |config| config.segment_bytes().max(0) as usize);
        let batch_size_max = config.map_or(0, |config| config.max_message_bytes.max(0) as usize);
        let batch_size_max = batch_size_max.min(segment_size_max);
        let write_size_max = match self {
            Self::Transaction => segment_size_max,
            Self::Group | Self::Share => batch_size_max,
        };
        Limits { batch_size_max, write_size_max }
    }
}
