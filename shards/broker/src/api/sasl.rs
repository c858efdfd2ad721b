//! SaslHandshake, versions 0 and 1, and SaslAuthenticate, versions 0 to 2 outside an authentication: on a
//! listener without SASL, or on a connection that has authenticated. `connections/auth.rs` handles the
//! others.

use protocol::ErrorCode;
use protocol::client::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use protocol::client::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use protocol::wire::Reader;

use super::{NodeCx, Outcome};

/// Rejects a SaslHandshake with ILLEGAL_SASL_STATE.
pub fn handshake(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    match SaslHandshakeRequest::decode(&mut Reader::new(body), cx.head.version) {
        Ok(_) => {
            let error_code = ErrorCode::IllegalSaslState.code();
            cx.respond(SaslHandshakeResponse { error_code, ..Default::default() })
        }
        Err(_) => Outcome::MALFORMED,
    }
}

/// Rejects a SaslAuthenticate with ILLEGAL_SASL_STATE.
pub fn authenticate(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    match SaslAuthenticateRequest::decode(&mut Reader::new(body), cx.head.version) {
        Ok(_) => cx.respond(SaslAuthenticateResponse {
            error_code: ErrorCode::IllegalSaslState.code(),
            error_message: Some("No SASL authentication is in progress on this connection.".into()),
            ..Default::default()
        }),
        Err(_) => Outcome::MALFORMED,
    }
}
