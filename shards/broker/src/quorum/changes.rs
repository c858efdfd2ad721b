//! Holds the controller's response to a client's change until the shards have an image with that change.
//!
//! The response names no offset, so the leader is asked for its high watermark afterwards. The query is a
//! Fetch without a replica id, as in `diskless`: DescribeQuorum would need an ACL that brokers may lack.
//!
//! Invariants:
//! - A response is relayed unchanged, and within [`HOLD_MS_MAX`].
//! - A successful change that is relayed before its image is counted as an expired wait.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{ApiKey, Message, Mono, Offset, Reader, Request, client};
use raft::message::{Fetched, Response, code};
use raft::wire;

use super::publish::Feed;
use super::{Quorum, diskless};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{CoreId, Issuer, Token};
use crate::messages::peer::{Peer, PeerError, PeerRequest};

/// Kafka's controllers before KIP-1166 can take half of it to announce a commit.
const HOLD_MS_MAX: i64 = 1_000;
const RETRY_MS: i64 = 50;
const FETCH_VERSION: i16 = 15;

/// The shard that has forwarded a request, and its token.
type Forwarder = (CoreId, Token);

/// The clients' forwarded requests, by the token of this core's request or query.
#[derive(Default)]
pub(super) struct Changes {
    forwarded: BTreeMap<Token, (Forwarder, PeerRequest)>,
    held: BTreeMap<Token, Held>,
}

struct Held {
    to: Forwarder,
    body: Bytes,
    until: Mono,
    /// When the query is sent; `NEVER` once it is.
    query_at: Mono,
    /// The change is before this offset.
    end: Option<Offset>,
}

impl Changes {
    pub(super) fn awaits(&self, token: Token) -> bool {
        self.forwarded.contains_key(&token) || self.held.contains_key(&token)
    }

    /// Handles the response to a forwarded request, or to the query after it.
    pub(super) fn on_response(
        &mut self,
        now: Mono,
        token: Token,
        result: Result<Bytes, PeerError>,
    ) -> Option<Effect> {
        if let Some((to, request)) = self.forwarded.remove(&token) {
            let Some(body) = result.clone().ok().filter(|body| has_changed(&request, body)) else {
                return Some(Effect::PeerResponse { to: to.0, token: to.1, result });
            };
            let until = now.after_ms(HOLD_MS_MAX);
            self.held.insert(token, Held { to, body, until, query_at: now, end: None });
        } else if let Some(held) = self.held.get_mut(&token) {
            match result.map(|body| wire::decode_response(ApiKey::Fetch, FETCH_VERSION, &body, "")) {
                // A new leader has no high watermark until it has committed all earlier records.
                Ok(Some(Ok(Response::Fetch(Fetched { at, high_watermark: end @ Offset(0..), .. }))))
                    if at.error == code::NONE =>
                {
                    held.end = Some(end)
                }
                _ => held.query_at = now.after_ms(RETRY_MS),
            }
        }
        None
    }

    pub(super) fn deadline(&self) -> Mono {
        self.held.values().map(|held| held.until.min(held.query_at)).fold(Mono::NEVER, Mono::min)
    }
}

impl Quorum {
    /// Returns the requester that the controller responds to: this core, if the request is a client's.
    pub(super) fn intercept_change(&mut self, from: Forwarder, request: &PeerRequest) -> Forwarder {
        if request.client.is_none() {
            return from;
        }
        let token = self.node.token(Issuer::Quorum);
        self.changes.forwarded.insert(token, (from, request.clone()));
        (self.node.core, token)
    }

    /// Ends every pass: relays the responses that need wait no longer, and sends the queries that are due.
    pub(super) fn release_changes(&mut self, now: Mono, effects: &mut Effects) {
        let is_live = matches!(self.feed, Feed::Live);
        let shown_end = self.node.metadata_offset.plus(1);
        // The active controller publishes before it responds.
        let is_here = self.forwarding.is_here();
        let is_shown = |held: &Held| is_live && (is_here || held.end.is_some_and(|end| end <= shown_end));
        let is_due = |_: &Token, held: &mut Held| is_shown(held) || !is_live || held.until <= now;
        for (_, held) in self.changes.held.extract_if(.., is_due) {
            self.node.metrics.expired.metadata += u64::from(!is_shown(&held));
            effects.push(Effect::PeerResponse { to: held.to.0, token: held.to.1, result: Ok(held.body) });
        }
        for (&token, held) in self.changes.held.iter_mut().filter(|(_, held)| held.query_at <= now) {
            held.query_at = Mono::NEVER;
            let Some(raft) = self.running.as_ref().map(|running| &running.raft) else { continue };
            let epoch = raft.leader_and_epoch().epoch;
            let position = raft.log_position();
            let fetch = diskless::fetch_without_id(&self.identity.raft, epoch, position, 1);
            let key = ApiKey::Fetch.code();
            let version = FETCH_VERSION;
            let mut body = Vec::new();
            if wire::encode_request(&mut body, version, &fetch).is_ok() {
                let request = Box::new(PeerRequest { key, version, body: body.into(), client: None });
                effects.push(Effect::PeerRequest { token, peer: Peer::Controller, request });
            }
        }
    }
}

/// Whether the request changes the metadata, and the response shows that at least one entry has.
fn has_changed(request: &PeerRequest, response: &[u8]) -> bool {
    fn of<'a, Q: Request<'a>>(request: &'a PeerRequest, response: &'a [u8], is_dry: fn(Q) -> bool) -> bool {
        let version = request.version;
        let mut successes_count = 0;
        if let Ok(response) = Q::Response::decode(&mut Reader::new(response), version) {
            response.each_error_code(&mut |error| successes_count += usize::from(error == code::NONE));
        }
        // Only this response has a top-level code that says nothing of its entries.
        successes_count > usize::from(Q::KEY == ApiKey::AlterPartitionReassignments)
            && !Q::decode(&mut Reader::new(&request.body), version).is_ok_and(is_dry)
    }
    macro_rules! by_api {
        ($($module:ident::$request:ident $(unless $flag:ident)?,)*) => {
            $((request.key == client::$module::$request::KEY.code()
                && of::<client::$module::$request>(request, response, |_it| false $(|| _it.$flag)?)))||*
        };
    }
    by_api! {
        create_topics::CreateTopicsRequest unless validate_only,
        delete_topics::DeleteTopicsRequest,
        create_partitions::CreatePartitionsRequest unless validate_only,
        alter_partition_reassignments::AlterPartitionReassignmentsRequest,
        alter_configs::AlterConfigsRequest unless validate_only,
        incremental_alter_configs::IncrementalAlterConfigsRequest unless validate_only,
        create_acls::CreateAclsRequest,
        delete_acls::DeleteAclsRequest,
        alter_client_quotas::AlterClientQuotasRequest unless validate_only,
        alter_user_scram_credentials::AlterUserScramCredentialsRequest,
        create_delegation_token::CreateDelegationTokenRequest,
        renew_delegation_token::RenewDelegationTokenRequest,
        expire_delegation_token::ExpireDelegationTokenRequest,
        update_features::UpdateFeaturesRequest unless validate_only,
    }
}
