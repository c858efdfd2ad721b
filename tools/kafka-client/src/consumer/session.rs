//! The consumer's side of a fetch session with one broker (KIP-227).
//!
//! Invariant: while `epoch` is above 0, `offsets` equals the broker's copy of the session. A session is
//! dropped with its connection, since a request that was in flight may or may not have changed that copy.

use protocol::ErrorCode;
use protocol::client::fetch::{FetchRequest, ForgottenTopic};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct FetchSession {
    /// 0 until the broker has created a session.
    id: i32,
    /// The epoch of the next request. 0 is a full request, which replaces the session `id`.
    epoch: i32,
    /// The fetch offsets by topic and partition.
    offsets: BTreeMap<String, BTreeMap<i32, i64>>,
}

impl FetchSession {
    /// Reduces a full request to what has changed since the previous one.
    pub fn apply(&mut self, request: &mut FetchRequest<'_>) {
        request.session_id = self.id;
        request.session_epoch = self.epoch;
        let offsets = request.topics.iter().map(|topic| {
            let offsets = topic.partitions.iter().map(|row| (row.partition, row.fetch_offset));
            (topic.topic.to_string(), offsets.collect())
        });
        let mut previous = std::mem::replace(&mut self.offsets, offsets.collect());
        if self.epoch == 0 {
            return;
        }
        request.topics.retain_mut(|topic| {
            if let Some(known) = previous.get_mut(&*topic.topic) {
                topic.partitions.retain(|row| known.remove(&row.partition) != Some(row.fetch_offset));
            }
            !topic.partitions.is_empty()
        });
        for (topic, rest) in previous.into_iter().filter(|(_, rest)| !rest.is_empty()) {
            let topic = topic.into();
            let partitions = rest.into_keys().collect();
            request.forgotten_topics_data.push(ForgottenTopic { topic, partitions, ..Default::default() });
        }
    }

    /// Updates the session id and epoch from a Fetch response. Returns `false` for an error that a full Fetch
    /// request would not resolve.
    pub fn on_response(&mut self, error_code: i16, session_id: i32) -> bool {
        (self.id, self.epoch) = match ErrorCode::try_from(error_code) {
            Ok(ErrorCode::None) if session_id == 0 => (0, 0),
            Ok(ErrorCode::None) => (session_id, self.epoch.checked_add(1).unwrap_or(1)),
            Ok(ErrorCode::FetchSessionIdNotFound) if self.epoch > 0 => (0, 0),
            Ok(ErrorCode::InvalidFetchSessionEpoch) if self.epoch > 0 => (self.id, 0),
            _ => return false,
        };
        true
    }
}
