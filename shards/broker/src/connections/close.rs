//! Why a request closes its connection. The client sees only a disconnect, so the reason is logged.
//!
//! `auth.rs` logs failed authentications, and the I/O layer the connections that it closes by itself.

use protocol::{ApiKey, ErrorCode};

use super::{Connections, Reply};
use crate::messages::effect::Effects;
use crate::messages::ids::{ConnId, RequestRef};
use crate::messages::log::{CLOSES_LOGGED_COUNT_MAX, CLOSING, Level, STUCK_SHARD};
use crate::node::Node;
use crate::timing::slow::printable;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CloseReason {
    Malformed,
    /// With the API key and version of the header.
    Unsupported(i16, i16),
    TooLarge(i16, i16),
    /// The request would cost much more than its size.
    Excessive,
    ResponseTooLarge,
    /// A Produce with `acks=0` has no response that could carry the error.
    ProduceFailed(ErrorCode),
    Corrupt,
    Controller,
    /// Other nodes connect before it has loaded, at every start.
    MetadataLogLoading,
    MetadataLog,
    StuckShard,
    /// A bug: the results that a request has waited for do not fit its API.
    NoResult,
}

impl CloseReason {
    fn text(self) -> &'static str {
        match self {
            Self::Malformed => "the request is malformed, or has too many entries",
            Self::Unsupported(..) => "the listener does not serve this API or version",
            Self::TooLarge(..) => "a request of this API may not exceed 8 MiB",
            Self::Excessive => "the request has too many entries, or repeats them too often",
            Self::ResponseTooLarge => "the response is too large to encode",
            Self::ProduceFailed(_) => "a Produce with acks=0 has failed",
            Self::Corrupt => "records were corrupt or unreadable after the response had begun",
            Self::Controller => "the controller cannot serve the forwarded request",
            Self::MetadataLogLoading => "the controller's metadata log is loading",
            Self::MetadataLog => "the disk of the controller's metadata log is full or hung",
            Self::StuckShard => STUCK_SHARD,
            Self::NoResult => "the broker cannot build a response",
        }
    }
}

impl Connections {
    /// Closes every connection at a shutdown, after the responses to its Produces in flight. As in Kafka, any
    /// other request gets no response.
    pub fn close_all(&mut self, effects: &mut Effects) {
        self.are_closing = true;
        let conns: Vec<ConnId> = self.connections.keys().copied().collect();
        conns.into_iter().for_each(|conn| self.maybe_close_for_shutdown(conn, effects));
    }

    /// Also for a connection that was accepted or moved here just before the shutdown.
    pub fn maybe_close_for_shutdown(&mut self, conn: ConnId, effects: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&conn).filter(|_| self.are_closing) else { return };
        let produces_count = connection.started.iter().filter(|request| request.is_produce).count();
        connection.fail(connection.first_sequence.wrapping_add(produces_count as u32));
        connection.maybe_close(conn, effects);
        if connection.is_over() {
            self.remove(conn);
        }
    }

    /// Completes a request by closing its connection, after the earlier responses. Returns whether another
    /// request may be able to start.
    #[cold]
    pub fn close(
        &mut self,
        node: &mut Node,
        request: RequestRef,
        reason: CloseReason,
        effects: &mut Effects,
    ) -> bool {
        self.log_close(node, request, reason, effects);
        self.respond(request, Reply::Close, effects.bytes.len(), effects)
    }

    /// Logs nothing if the client has left, or an earlier request closes the connection.
    pub fn log_close(
        &mut self,
        node: &mut Node,
        request: RequestRef,
        reason: CloseReason,
        effects: &mut Effects,
    ) {
        let is_pending = self.is_pending(request);
        let Some((client, trace)) = self.in_flight(request).filter(|_| is_pending) else { return };
        let mut fields = client.fields();
        fields.push(("principal", printable(&client.principal)));
        fields.push(("listener", node.listener(client.listener).name.clone()));
        let header = match reason {
            CloseReason::Unsupported(key, version) | CloseReason::TooLarge(key, version) => {
                Some((key, version))
            }
            _ => trace.head.map(|head| (head.key.code(), head.version)),
        };
        if let Some((code, version)) = header {
            let api = ApiKey::try_from(code).map_or_else(|_| code.to_string(), |key| key.name().to_owned());
            fields.extend([("api", api), ("version", version.to_string())]);
        }
        fields.push(("size", trace.request_size.saturating_sub(4).to_string()));
        if let Some(key) = trace.partition
            && let Some(topic) = node.topic(key.topic)
        {
            fields.push(("partition", format!("{}-{}", topic.name, key.partition.0)));
        }
        let mut level = if reason == CloseReason::MetadataLogLoading { Level::Info } else { Level::Warn };
        if let CloseReason::ProduceFailed(error) = reason {
            // Every change of leader causes this.
            level = Level::Info;
            fields.push(("error", error.name().to_owned()));
        }
        if node.log_limiter.admit(trace.resumed, effects, (CLOSING, reason.text()), CLOSES_LOGGED_COUNT_MAX) {
            fields.push(("reason", reason.text().to_owned()));
            effects.log(level, CLOSING, fields);
        }
    }
}
