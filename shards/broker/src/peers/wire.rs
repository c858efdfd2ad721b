//! Frames requests to other nodes and parses their responses.
//!
//! A caller encodes its request and decodes the response in one version. Both are converted here for an older
//! peer; a request that the older version cannot express is not sent. A client's request is wrapped in an
//! Envelope (KIP-590).

use std::borrow::Cow;
use std::net::IpAddr;

use bytes::Bytes;
use protocol::client::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use protocol::client::default_principal_data::DefaultPrincipalData;
use protocol::client::envelope::{EnvelopeRequest, EnvelopeResponse};
use protocol::client::update_features::UpdateFeaturesResponse;
use protocol::header::{put_request_header, read_response_header};
use protocol::{ApiKey, ErrorCode, Message, Reader, Request, client};

use crate::messages::client::Client;
use crate::messages::peer::{PeerError, PeerRequest};

/// The header fields that a response must match.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    key: ApiKey,
    version: i16,
    correlation_id: i32,
}

/// The API versions that a peer supports.
#[derive(Default)]
pub struct Versions(Vec<ApiVersion>);

impl Versions {
    /// Decodes the response to [`put_api_versions`].
    pub fn read(sent: Sent, frame: &Bytes) -> Option<Self> {
        let body = sent.body_of(frame)?;
        let response = ApiVersionsResponse::decode(&mut Reader::new(&body), sent.version).ok()?;
        (response.error_code == 0).then_some(Self(response.api_keys))
    }

    fn newest_up_to(&self, key: ApiKey, version: i16) -> Option<i16> {
        let served = self.0.iter().find(|served| served.api_key == key.code())?;
        (served.min_version <= version).then_some(version.min(served.max_version))
    }
}

/// Appends the first request of a connection, in a version that every node with KRaft serves.
pub fn put_api_versions(out: &mut Vec<u8>, client_id: &str) -> Sent {
    let sent = Sent { key: ApiKey::ApiVersions, version: 3, correlation_id: 0 };
    let request = ApiVersionsRequest {
        client_software_name: "corelog".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    let put = encode(&request, sent.version).and_then(|body| sent.put_frame(out, client_id, &body));
    put.expect("its few strings are short");
    sent
}

/// Appends a request of the authentication, whose versions every node with KRaft serves.
pub fn put_sasl(out: &mut Vec<u8>, key: ApiKey, version: i16, client_id: &str, body: &[u8]) -> Option<Sent> {
    let sent = Sent { key, version, correlation_id: 0 };
    sent.put_frame(out, client_id, body).map(|()| sent)
}

/// Appends a request frame. Returns `None` if the peer does not support it; the caller must then truncate
/// `out`.
pub fn put_request(
    out: &mut Vec<u8>,
    versions: &Versions,
    correlation_id: i32,
    client_id: &str,
    request: &PeerRequest,
) -> Option<Sent> {
    let key = ApiKey::try_from(request.key).ok()?;
    let sent = Sent { key, version: versions.newest_up_to(key, request.version)?, correlation_id };
    let converted;
    let body = if sent.version == request.version {
        &request.body
    } else {
        converted = convert(key, Side::Request, request.body.clone(), request.version, sent.version)?;
        &converted
    };
    match &request.client {
        Some(client) => sent.envelope().put_frame(out, client_id, &wrap(sent, client, body)?)?,
        None => sent.put_frame(out, client_id, body)?,
    }
    Some(sent)
}

/// Extracts the result from a response frame. Returns `None` if the frame is malformed or belongs to another
/// request.
pub fn read_response(sent: Sent, request: &PeerRequest, frame: &Bytes) -> Option<Result<Bytes, PeerError>> {
    let body = if request.client.is_some() {
        let outer = sent.envelope().body_of(frame)?;
        let envelope = EnvelopeResponse::decode(&mut Reader::new(&outer), 0).ok()?;
        match ErrorCode::try_from(envelope.error_code) {
            Ok(ErrorCode::None) => sent.body_of(&envelope.response_data?.into_owned().into())?,
            Ok(ErrorCode::NotController) => return Some(Err(PeerError::Disconnected)),
            _ => return Some(Err(PeerError::Unsupported)),
        }
    } else {
        sent.body_of(frame)?
    };
    convert(sent.key, Side::Response, body, sent.version, request.version).map(Ok)
}

impl Sent {
    fn envelope(self) -> Self {
        Self { key: ApiKey::Envelope, version: 0, ..self }
    }

    fn put(self, out: &mut Vec<u8>, client_id: &str, body: &[u8]) -> Option<()> {
        put_request_header(out, self.key, self.version, self.correlation_id, Some(client_id)).ok()?;
        out.extend_from_slice(body);
        Some(())
    }

    fn put_frame(self, out: &mut Vec<u8>, client_id: &str, body: &[u8]) -> Option<()> {
        let from = out.len();
        out.extend_from_slice(&[0; 4]);
        self.put(out, client_id, body)?;
        let len = i32::try_from(out.len() - from - 4).ok()?;
        out[from..from + 4].copy_from_slice(&len.to_be_bytes());
        Some(())
    }

    pub fn body_of(self, frame: &Bytes) -> Option<Bytes> {
        let mut reader = Reader::new(frame);
        let correlation_id = read_response_header(&mut reader, self.key, self.version).ok()?;
        (correlation_id == self.correlation_id).then(|| frame.slice(frame.len() - reader.remaining()..))
    }
}

/// The body of the Envelope around a client's request.
fn wrap(inner: Sent, client: &Client, body: &[u8]) -> Option<Bytes> {
    let mut data = Vec::new();
    inner.put(&mut data, &client.id, body)?;
    let (kind, name) = client.principal.split_once(':')?;
    let who = DefaultPrincipalData {
        type_: kind.into(),
        name: name.into(),
        token_authenticated: client.is_token_authenticated,
    };
    let mut principal = 0_i16.to_be_bytes().to_vec();
    who.encode(&mut principal, 0).ok()?;
    let envelope = EnvelopeRequest {
        request_data: data.into(),
        request_principal: Some(principal.into()),
        client_host_address: Cow::Owned(match client.address.ip() {
            IpAddr::V4(address) => address.octets().to_vec(),
            IpAddr::V6(address) => address.octets().to_vec(),
        }),
    };
    encode(&envelope, 0)
}

#[derive(Clone, Copy)]
enum Side {
    Request,
    Response,
}

/// Converts a body to another version.
fn convert(key: ApiKey, side: Side, body: Bytes, from: i16, to: i16) -> Option<Bytes> {
    if from == to {
        return Some(body);
    }
    if let (ApiKey::UpdateFeatures, Side::Response) = (key, side) {
        // Version 2 has one error for all features.
        let mut response = UpdateFeaturesResponse::decode(&mut Reader::new(&body), from).ok()?;
        if let Some(row) = std::mem::take(&mut response.results).into_iter().find(|row| row.error_code != 0) {
            response.error_code = row.error_code;
            response.error_message = row.error_message;
        }
        return encode(&response, to);
    }
    macro_rules! by_api {
        ($($module:ident::$request:ident from $oldest:literal,)*) => {
            $(if key == client::$module::$request::KEY && from.min(to) >= $oldest {
                return rewrite::<client::$module::$request>(side, &body, from, to);
            })*
        };
    }
    // Older versions carry the same data in different fields.
    by_api! {
        add_partitions_to_txn::AddPartitionsToTxnRequest from 4,
        add_raft_voter::AddRaftVoterRequest from 0,
        api_versions::ApiVersionsRequest from 3,
        alter_partition_reassignments::AlterPartitionReassignmentsRequest from 0,
        begin_quorum_epoch::BeginQuorumEpochRequest from 0,
        broker_heartbeat::BrokerHeartbeatRequest from 0,
        broker_registration::BrokerRegistrationRequest from 0,
        describe_log_dirs::DescribeLogDirsRequest from 1,
        fetch::FetchRequest from 15,
        fetch_snapshot::FetchSnapshotRequest from 0,
        list_offsets::ListOffsetsRequest from 4,
        read_share_group_state_summary::ReadShareGroupStateSummaryRequest from 0,
        update_features::UpdateFeaturesRequest from 1,
        vote::VoteRequest from 0,
        write_share_group_state::WriteShareGroupStateRequest from 0,
        write_txn_markers::WriteTxnMarkersRequest from 1,
    }
    None
}

fn rewrite<'a, Q: Request<'a>>(side: Side, body: &'a [u8], from: i16, to: i16) -> Option<Bytes> {
    let reader = &mut Reader::new(body);
    match side {
        Side::Request => encode(&Q::decode(reader, from).ok()?, to),
        Side::Response => encode(&Q::Response::decode(reader, from).ok()?, to),
    }
}

fn encode<'a>(message: &impl Message<'a>, version: i16) -> Option<Bytes> {
    let mut body = Vec::new();
    message.encode(&mut body, version).ok()?;
    Some(body.into())
}

#[cfg(test)]
mod tests {
    use protocol::client::update_features::{UpdatableFeatureResult, UpdateFeaturesRequest};
    use protocol::client::vote::{RequestPartitionData, RequestTopicData, VoteRequest};
    use protocol::header::put_response_header;

    use super::*;

    /// Encodes a request for a peer that supports up to `max_version`.
    fn send<'a, Q: Request<'a>>(request: &Q, max_version: i16) -> Option<(Sent, PeerRequest)> {
        let key = Q::KEY.code();
        let version = Q::MAX_VERSION;
        let request = PeerRequest { key, version, body: encode(request, version).unwrap(), client: None };
        let versions = Versions(vec![ApiVersion { api_key: key, min_version: 0, max_version }]);
        Some((put_request(&mut Vec::new(), &versions, 7, "me", &request)?, request))
    }

    fn frame<'a>(sent: Sent, response: &impl Message<'a>) -> Bytes {
        let mut frame = Vec::new();
        put_response_header(&mut frame, sent.key, sent.version, sent.correlation_id);
        response.encode(&mut frame, sent.version).unwrap();
        frame.into()
    }

    #[test]
    fn a_pre_vote_never_reaches_an_older_peer_as_a_vote() {
        let version = |pre_vote, max_version| {
            let partitions = vec![RequestPartitionData { pre_vote, ..Default::default() }];
            let topics = vec![RequestTopicData { partitions, ..Default::default() }];
            send(&VoteRequest { topics, ..Default::default() }, max_version).map(|(sent, _)| sent.version)
        };
        assert_eq!([version(true, 9), version(false, 1), version(true, 1)], [Some(2), Some(1), None]);
    }

    #[test]
    fn update_features_v1_error_becomes_the_top_level_error() {
        let (sent, request) = send(&UpdateFeaturesRequest::default(), 1).unwrap();
        let results = vec![UpdatableFeatureResult { error_code: 95, ..Default::default() }];
        let frame = frame(sent, &UpdateFeaturesResponse { results, ..Default::default() });
        let body = read_response(sent, &request, &frame).unwrap().unwrap();
        assert_eq!(UpdateFeaturesResponse::decode(&mut Reader::new(&body), 2).unwrap().error_code, 95);
    }

    #[test]
    fn truncated_or_mismatched_response_frame_is_rejected() {
        let (sent, request) = send(&UpdateFeaturesRequest::default(), 1).unwrap();
        let frame = frame(sent, &UpdateFeaturesResponse::default());
        assert!(read_response(sent, &request, &frame).is_some());
        assert!(read_response(Sent { correlation_id: 8, ..sent }, &request, &frame).is_none());
        assert!((0..frame.len()).all(|len| read_response(sent, &request, &frame.slice(..len)).is_none()));
    }
}
