//! Finds out that a connection may have reached the wrong node, as it does while DNS has an old address.
//!
//! Such a node rejects every request, and the requester retries on the same connection for ever. ApiVersions
//! v5 could name the node, but not on a controller's listener or before Kafka 4.4. So the link reads the
//! error codes, and connects again after `REJECTED_MS` without a success. That does no harm if the node was
//! right. A rejection is forgotten if no retry is rejected too, since a quiet link may see no success between
//! two ordinary changes of leader.
//!
//! While requests succeed, only one response a second is decoded here.

use bytes::Bytes;
use metadata::config::static_config::StaticConfig;
use protocol::{ApiKey, ErrorCode, Message, Mono, Reader, Request, client};

use crate::messages::peer::{PeerError, PeerRequest};

/// Longer than the right node usually takes to learn of its new role.
const REJECTED_MS: i64 = 3_000;
const SAMPLE_INTERVAL_MS: i64 = 1_000;
/// Allows for the delay of a retry beyond its back-off.
const RETRY_DELAY_MS_MAX: i64 = 500;
/// The longest back-off of the senders that no config sets it for, such as a repair.
const PAUSE_MS_MIN: i64 = 2_000;

/// What another node of this cluster responds, or a node of another cluster.
const REJECTIONS: [ErrorCode; 16] = [
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::NotController,
    ErrorCode::NotCoordinator,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::ReplicaNotAvailable,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::UnknownTopicId,
    ErrorCode::InconsistentTopicId,
    ErrorCode::FencedLeaderEpoch,
    ErrorCode::UnknownLeaderEpoch,
    ErrorCode::InvalidVoterKey,
    ErrorCode::InconsistentClusterId,
    ErrorCode::StaleBrokerEpoch,
    ErrorCode::BrokerIdNotRegistered,
    ErrorCode::ClusterAuthorizationFailed,
    ErrorCode::TopicAuthorizationFailed,
];

/// What the responses on one connection have shown.
#[derive(Default)]
pub struct Rejections {
    /// The first rejection since the last success.
    since: Option<Mono>,
    forget_at: Mono,
    sample_at: Mono,
}

/// How long it may take until the retry of a rejected request is rejected too.
pub fn retry_ms_max(config: &StaticConfig, request: &PeerRequest) -> i64 {
    let fixed = &config.fixed;
    let pause_ms = match request.key == ApiKey::Fetch.code() {
        // The partition returns only after the fetch in flight.
        true => i64::from(fixed.replica_fetch_backoff_ms) + i64::from(fixed.replica_fetch_wait_max_ms),
        // Heartbeats are the slowest of the others.
        false => 2 * i64::from(fixed.broker_heartbeat_interval_ms).max(PAUSE_MS_MIN),
    };
    with_delay(pause_ms)
}

fn with_delay(pause_ms: i64) -> i64 {
    pause_ms.max(PAUSE_MS_MIN) + RETRY_DELAY_MS_MAX
}

impl Rejections {
    /// Returns the latest error once the node has rejected all requests for `REJECTED_MS`.
    pub fn on_result(
        &mut self,
        now: Mono,
        request: &PeerRequest,
        result: &Result<Bytes, PeerError>,
        retry_ms_max: impl FnOnce() -> i64,
    ) -> Option<ErrorCode> {
        if self.since.is_none() && now < self.sample_at {
            return None;
        }
        let mut rejection = None;
        let mut others_count = 0;
        match result {
            // The Envelope was accepted. The errors within it are the client's.
            Ok(_) if request.client.is_some() => {}
            Ok(body) if fetch_begins_with_success(request, body) == Some(true) => others_count = 2,
            Ok(body) => each_error_code(request, body, &mut |code| match REJECTIONS
                .iter()
                .find(|error| error.code() == code)
            {
                Some(error) => rejection = Some(*error),
                None => others_count += 1,
            }),
            Err(PeerError::Unsupported) => rejection = Some(ErrorCode::UnsupportedVersion),
            Err(_) => rejection = Some(ErrorCode::NotController),
        }
        // One code may be that of the whole response. A Fetch has no other while its partitions back off.
        match rejection.filter(|_| others_count <= 1) {
            Some(error) => {
                self.since = self.since.filter(|_| now <= self.forget_at);
                self.forget_at = now.after_ms(retry_ms_max());
                return (self.since.get_or_insert(now).after_ms(REJECTED_MS) <= now).then_some(error);
            }
            None if request.key == ApiKey::Fetch.code() && others_count <= 1 => {}
            None => *self = Self { sample_at: now.after_ms(SAMPLE_INTERVAL_MS), ..Self::default() },
        }
        None
    }
}

/// Whether neither a Fetch response nor its first partition has an error. Its other partitions, which may be
/// thousands, need not be decoded then. `None` for another API, a version without topic ids, or no partition.
fn fetch_begins_with_success(request: &PeerRequest, body: &[u8]) -> Option<bool> {
    if request.key != ApiKey::Fetch.code() || request.version < 13 {
        return None;
    }
    let mut reader = Reader::new(body);
    let _throttle_time_ms = reader.i32().ok()?;
    let error_code = reader.i16().ok()?;
    let _session_id = reader.i32().ok()?;
    let _topics_count = reader.count_opt(true).ok()?.filter(|count| *count > 0)?;
    let _topic_id = reader.uuid().ok()?;
    let _partitions_count = reader.count_opt(true).ok()?.filter(|count| *count > 0)?;
    let _partition_index = reader.i32().ok()?;
    Some(error_code == 0 && reader.i16().ok()? == 0)
}

fn each_error_code(request: &PeerRequest, body: &[u8], visit: &mut dyn FnMut(i16)) {
    fn of<'a, Q: Request<'a>>(version: i16, body: &[u8], visit: &mut dyn FnMut(i16)) {
        if let Ok(response) = Q::Response::decode(&mut Reader::new(body), version) {
            response.each_error_code(visit);
        }
    }
    macro_rules! by_api {
        ($($module:ident::$request:ident,)*) => {
            $(if request.key == client::$module::$request::KEY.code() {
                return of::<client::$module::$request>(request.version, body, visit);
            })*
        };
    }
    by_api! {
        add_partitions_to_txn::AddPartitionsToTxnRequest,
        add_raft_voter::AddRaftVoterRequest,
        allocate_producer_ids::AllocateProducerIdsRequest,
        alter_partition::AlterPartitionRequest,
        assign_replicas_to_dirs::AssignReplicasToDirsRequest,
        begin_quorum_epoch::BeginQuorumEpochRequest,
        broker_heartbeat::BrokerHeartbeatRequest,
        broker_registration::BrokerRegistrationRequest,
        controller_registration::ControllerRegistrationRequest,
        create_topics::CreateTopicsRequest,
        delete_share_group_state::DeleteShareGroupStateRequest,
        end_quorum_epoch::EndQuorumEpochRequest,
        fetch::FetchRequest,
        fetch_snapshot::FetchSnapshotRequest,
        initialize_share_group_state::InitializeShareGroupStateRequest,
        list_offsets::ListOffsetsRequest,
        offset_for_leader_epoch::OffsetForLeaderEpochRequest,
        produce::ProduceRequest,
        read_share_group_state::ReadShareGroupStateRequest,
        read_share_group_state_summary::ReadShareGroupStateSummaryRequest,
        remove_raft_voter::RemoveRaftVoterRequest,
        update_raft_voter::UpdateRaftVoterRequest,
        vote::VoteRequest,
        write_share_group_state::WriteShareGroupStateRequest,
        write_txn_markers::WriteTxnMarkersRequest,
    }
}

#[cfg(test)]
mod tests {
    use protocol::client::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
    use protocol::client::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};

    use super::*;

    type Exchange = (PeerRequest, Result<Bytes, PeerError>);

    fn exchange<'a, Q: Request<'a>>(response: &Q::Response<'_>) -> Exchange {
        let key = Q::KEY.code();
        let version = Q::MAX_VERSION;
        let mut body = Vec::new();
        response.encode(&mut body, version).unwrap();
        (PeerRequest { key, version, body: Bytes::new(), client: None }, Ok(body.into()))
    }

    fn fetch(codes: &[i16]) -> Exchange {
        let partitions = codes.iter().map(|&error_code| PartitionData { error_code, ..Default::default() });
        let topic = FetchableTopicResponse { partitions: partitions.collect(), ..Default::default() };
        exchange::<FetchRequest<'_>>(&FetchResponse { responses: vec![topic], ..Default::default() })
    }

    fn heartbeat(error_code: i16) -> Exchange {
        exchange::<BrokerHeartbeatRequest>(&BrokerHeartbeatResponse { error_code, ..Default::default() })
    }

    /// Repeats the exchanges, one every 500 ms, and returns when the link connects again.
    fn reconnects_at_ms(exchanges: &[Exchange]) -> Option<i64> {
        let mut rejections = Rejections::default();
        let mut timed = (0..60_000).step_by(500).zip(exchanges.iter().cycle());
        timed.find_map(|(ms, (request, result))| {
            rejections.on_result(Mono(0).after_ms(ms), request, result, || with_delay(0)).map(|_| ms)
        })
    }

    #[test]
    fn link_connects_again_only_after_nothing_but_rejections() {
        assert_eq!(reconnects_at_ms(&[heartbeat(41)]), Some(3_000));
        assert_eq!(reconnects_at_ms(&[heartbeat(41), heartbeat(0)]), None);
        assert_eq!(reconnects_at_ms(&[fetch(&[6, 100]), fetch(&[])]), Some(3_000));
        assert_eq!(reconnects_at_ms(&[fetch(&[6]), fetch(&[0])]), None);
        assert_eq!(reconnects_at_ms(&[fetch(&[6, 0])]), None);
        assert_eq!(reconnects_at_ms(&[fetch(&[56])]), None);
        assert_eq!(reconnects_at_ms(&[(heartbeat(0).0, Err(PeerError::Unsupported))]), Some(3_000));
    }

    /// Between two elections, the responses to a quiet follower list no partition. A repair retries every
    /// 2 s and a round trip.
    #[test]
    fn link_forgets_a_rejection_that_no_other_follows() {
        for (quiet_count, expected) in [(3, Some(4_000)), (4, Some(5_000)), (5, None), (9, None)] {
            let exchanges =
                Vec::from_iter([fetch(&[6])].into_iter().chain((0..quiet_count).map(|_| fetch(&[]))));
            assert_eq!(reconnects_at_ms(&exchanges), expected, "{quiet_count}");
        }
    }
}
