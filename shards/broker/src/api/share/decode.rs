//! Decodes and validates ShareFetch and ShareAcknowledge, on the shard or in a job.

use std::sync::Arc;

use protocol::client::share_acknowledge::ShareAcknowledgeRequest;
use protocol::client::share_fetch::ShareFetchRequest;
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use protocol::{ApiKey, ErrorCode, Offset, PartitionIndex, Uuid};

use crate::connections::authorization::Authority;
use crate::messages::client::Client;
use crate::messages::ids::PartitionKey;
use crate::messages::request_head::RequestHead;
use crate::messages::share::{AcknowledgeType, Acknowledgement, Demand, SessionUpdate, ShareRequest};
use crate::messages::share_session::Holder;

/// The length of a UUID in its usual form.
const MEMBER_ID_CHARS_MAX: usize = 36;

pub struct Decoder<'a, A> {
    pub node: &'a A,
    pub client: &'a Client,
    pub has_share_groups: bool,
}

impl<A: Authority> Decoder<'_, A> {
    /// `None` if the body is malformed. The error is that of the whole request.
    pub fn decode(&self, head: RequestHead, body: &[u8]) -> Option<Result<ShareRequest, ErrorCode>> {
        let reader = &mut Reader::new(body);
        Some(match head.key {
            ApiKey::ShareFetch => self.fetch(&ShareFetchRequest::decode(reader, head.version).ok()?),
            _ => self.acknowledge(&ShareAcknowledgeRequest::decode(reader, head.version).ok()?),
        })
    }

    fn fetch(&self, request: &ShareFetchRequest<'_>) -> Result<ShareRequest, ErrorCode> {
        let epoch = request.share_session_epoch;
        let mut decoded = self.begin(request.group_id.as_deref(), request.member_id.as_deref(), epoch)?;
        let mut update = SessionUpdate::default();
        for topic in &request.topics {
            for partition in &topic.partitions {
                let key = key_of(topic.topic_id, partition.partition_index);
                update.wanted.push(key);
                let batches = partition.acknowledgement_batches.iter();
                if batches.len() > 0 {
                    let batches =
                        batches.map(|it| (it.first_offset, it.last_offset, &it.acknowledge_types[..]));
                    decoded.acknowledgements.push((key, parse(batches, request.is_renew_ack)));
                }
            }
        }
        for topic in &request.forgotten_topics_data {
            update.forgotten.extend(topic.partitions.iter().map(|index| key_of(topic.topic_id, *index)));
        }
        for keys in [&mut update.wanted, &mut update.forgotten] {
            keys.sort_unstable();
            keys.dedup();
        }
        let limits = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
        if request.max_records < 0
            || !(0..=1).contains(&request.share_acquire_mode)
            || (request.is_renew_ack && limits != [0; 4])
            || (epoch == 0 && !decoded.acknowledgements.is_empty())
        {
            return Err(ErrorCode::InvalidRequest);
        }
        let demand = Demand {
            holder: Holder(0),
            records_max: request.max_records.into(),
            is_exact: request.share_acquire_mode == 1,
            batch_size: request.batch_size.into(),
            bytes_min: request.min_bytes.max(0) as u32,
            bytes_max: request.max_bytes.max(0) as u32,
            is_first: true,
        };
        decoded.update = Some(update);
        decoded.demand = (request.max_records > 0).then_some(demand);
        decoded.wait_ms_max = request.max_wait_ms.max(0);
        Ok(decoded)
    }

    fn acknowledge(&self, request: &ShareAcknowledgeRequest<'_>) -> Result<ShareRequest, ErrorCode> {
        let epoch = request.share_session_epoch;
        let mut decoded = self.begin(request.group_id.as_deref(), request.member_id.as_deref(), epoch)?;
        for topic in &request.topics {
            for partition in &topic.partitions {
                let key = key_of(topic.topic_id, partition.partition_index);
                let batches = partition.acknowledgement_batches.iter();
                let batches = batches.map(|it| (it.first_offset, it.last_offset, &it.acknowledge_types[..]));
                decoded.acknowledgements.push((key, parse(batches, request.is_renew_ack)));
            }
        }
        Ok(decoded)
    }

    /// Checks the fields that both APIs have.
    fn begin(
        &self,
        group: Option<&str>,
        member: Option<&str>,
        epoch: i32,
    ) -> Result<ShareRequest, ErrorCode> {
        if !self.has_share_groups {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let group = group.ok_or(ErrorCode::InvalidRequest)?;
        if !self.client.allows(self.node, AclOperation::Read, ResourceType::Group, group) {
            return Err(ErrorCode::GroupAuthorizationFailed);
        }
        let member = member.filter(|id| (1..=MEMBER_ID_CHARS_MAX).contains(&id.chars().count()));
        Ok(ShareRequest {
            group: Arc::from(group),
            member: Arc::from(member.ok_or(ErrorCode::InvalidRequest)?),
            epoch,
            acknowledgements: Vec::new(),
            are_acknowledgements_authorized: false,
            update: None,
            demand: None,
            wait_ms_max: 0,
        })
    }
}

/// Validates the acknowledgement batches of a partition (first offset, last offset, types) and merges
/// adjacent ranges with the same acknowledge type.
fn parse<'a>(
    batches: impl Iterator<Item = (i64, i64, &'a [i8])>,
    is_renewal: bool,
) -> Result<Vec<Acknowledgement>, ErrorCode> {
    use AcknowledgeType::{Accept, Gap, Reject, Release, Renew};
    let mut parsed = Vec::<Acknowledgement>::new();
    let mut previous_last = -1;
    for (first, last, types) in batches {
        if first > last || first < previous_last || last == i64::MAX {
            return Err(ErrorCode::InvalidRequest);
        }
        if types.len() != 1 && types.len() as u64 != last.abs_diff(first) + 1 {
            return Err(ErrorCode::InvalidRequest);
        }
        previous_last = last;
        for (code, offset) in types.iter().zip(first..=last) {
            let kind = [Gap, Accept, Release, Reject, Renew].into_iter().find(|kind| *kind as i8 == *code);
            let kind = kind.filter(|kind| *kind != Renew || is_renewal).ok_or(ErrorCode::InvalidRequest)?;
            let first = Offset(offset);
            let end = Offset(if types.len() == 1 { last } else { offset } + 1);
            match parsed.last_mut() {
                Some(previous) if (previous.end, previous.kind) == (first, kind) => previous.end = end,
                _ => parsed.push(Acknowledgement { first, end, kind }),
            }
        }
    }
    Ok(parsed)
}

fn key_of(topic: Uuid, partition: i32) -> PartitionKey {
    PartitionKey { topic, partition: PartitionIndex(partition) }
}
