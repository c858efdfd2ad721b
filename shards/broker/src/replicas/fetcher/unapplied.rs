//! The response to a full fetch of thousands of partitions, which is applied in steps (`budget.rs`).
//!
//! Its fetch counts as in flight until the last step. It has not offered to pipeline, so no other response
//! can follow it.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use protocol::Uuid;
use protocol::client::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};

use crate::peers;

pub(super) struct Unapplied {
    pub body: Bytes,
    session_id: i32,
    throttle_time_ms: i32,
    /// Each has its records as a range of `body`.
    entries: VecDeque<(Uuid, PartitionData<'static>, Option<Range<usize>>)>,
}

impl Unapplied {
    /// `None` if the response is corrupt or has a top-level error.
    pub fn decode(body: &Bytes) -> Option<Box<Self>> {
        let response = peers::read::<FetchRequest<'_>>(body).ok().filter(|it| it.error_code == 0)?;
        let mut entries =
            VecDeque::with_capacity(response.responses.iter().map(|it| it.partitions.len()).sum());
        for topic in response.responses {
            for mut entry in topic.partitions {
                let range = entry.records.take().filter(|it| !it.is_empty()).map(|records| {
                    let from = records.as_ptr() as usize - body.as_ptr() as usize;
                    from..from + records.len()
                });
                entries.push_back((topic.topic_id, entry.into_owned(), range));
            }
        }
        let FetchResponse { session_id, throttle_time_ms, .. } = response;
        Some(Box::new(Self { body: body.clone(), session_id, throttle_time_ms, entries }))
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Takes the next `count` partitions, as a response of their own. `body` is a clone of [`Self::body`].
    pub fn next_part<'a>(&mut self, body: &'a Bytes, count: usize) -> FetchResponse<'a> {
        let responses =
            self.entries.drain(..count.min(self.entries.len())).map(|(topic_id, entry, range)| {
                let partitions =
                    vec![PartitionData { records: range.map(|range| body[range].into()), ..entry }];
                FetchableTopicResponse { topic_id, partitions, ..Default::default() }
            });
        let responses = responses.collect();
        FetchResponse {
            session_id: self.session_id,
            throttle_time_ms: self.throttle_time_ms,
            responses,
            ..Default::default()
        }
    }
}
