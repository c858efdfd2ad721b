//! The response to a full fetch of hundreds of partitions, which is decoded and applied in steps
//! (`budget.rs`).
//!
//! Its fetch counts as in flight until the last step. It has not offered to pipeline, so no other response
//! can follow it, and the tagged fields at its end are not read.

use bytes::Bytes;
use protocol::client::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::wire::{DecodeError, Reader};
use protocol::{Message, Mono, Uuid};

/// The version whose fields around the partitions this file reads.
const VERSION: i16 = 18;
const _: () = assert!(VERSION == FetchRequest::MAX_VERSION);

pub(super) struct Unapplied {
    pub body: Bytes,
    /// When the parts so far allow the next fetch.
    pub allowed_at: Mono,
    session_id: i32,
    throttle_time_ms: i32,
    /// The bytes at the end of `body` that are not decoded yet.
    remaining_size: usize,
    /// The topics that have not begun.
    topics_count: usize,
    /// The topic that has begun, and its partitions that are left.
    topic: Option<(Uuid, usize)>,
}

impl Unapplied {
    /// `None` if the response is corrupt or has a top-level error.
    pub fn decode(body: &Bytes) -> Option<Box<Self>> {
        let mut reader = Reader::new(body);
        let throttle_time_ms = reader.i32().ok()?;
        reader.i16().ok().filter(|error_code| *error_code == 0)?;
        let session_id = reader.i32().ok()?;
        let topics_count = reader.count_opt(true).ok()??;
        Some(Box::new(Self {
            body: body.clone(),
            allowed_at: Mono(0),
            session_id,
            throttle_time_ms,
            remaining_size: reader.remaining(),
            topics_count,
            topic: None,
        }))
    }

    pub fn is_empty(&self) -> bool {
        self.topics_count == 0 && self.topic.is_none()
    }

    /// Takes the next `count` partitions, as a response of their own. `body` is a clone of [`Self::body`].
    pub fn next_part<'a>(
        &mut self,
        body: &'a Bytes,
        mut count: usize,
    ) -> Result<FetchResponse<'a>, DecodeError> {
        let mut reader = Reader::new(&body[body.len() - self.remaining_size..]);
        let mut responses = Vec::new();
        while count > 0 && !self.is_empty() {
            let (topic_id, left_count) = match self.topic.take() {
                Some(topic) => topic,
                None => {
                    self.topics_count -= 1;
                    (reader.uuid()?, reader.count_opt(true)?.ok_or(DecodeError::Null)?)
                }
            };
            let taken_count = left_count.min(count);
            count -= taken_count.max(1);
            let partitions = (0..taken_count).map(|_| PartitionData::decode(&mut reader, VERSION));
            let partitions = partitions.collect::<Result<_, _>>()?;
            responses.push(FetchableTopicResponse { topic_id, partitions, ..Default::default() });
            if taken_count < left_count {
                self.topic = Some((topic_id, left_count - taken_count));
            } else {
                reader.tags(|_, _| Ok(false))?;
            }
        }
        self.remaining_size = reader.remaining();
        let Self { session_id, throttle_time_ms, .. } = *self;
        Ok(FetchResponse { session_id, throttle_time_ms, responses, ..Default::default() })
    }
}
