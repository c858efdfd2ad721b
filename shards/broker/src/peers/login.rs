//! A link's SASL authentication to another node: SaslHandshake v1, then SaslAuthenticate v2 until the mechanism is done.
//!
//! It only makes and reads request bodies; the link sends them and keeps the time.

use std::sync::Arc;

use bytes::Bytes;
use protocol::client::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use protocol::client::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use protocol::{ApiKey, Message, Reader};
use security::sasl::client::{Challenge, Exchange, Login, Salting, Step};
use security::secret::Secret;

use crate::node::authentication::Authentication;

const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;

/// An authentication in progress.
pub struct LoginState {
    login: Arc<Login>,
    stage: Stage,
}

enum Stage {
    Handshake,
    Exchange(Exchange),
    /// A job derives the salted password.
    Salting(Challenge),
}

/// What the link does next.
pub enum Next {
    Send(LoginState, ApiKey, i16, Vec<u8>),
    /// Runs `Salting::derive` in a job, and passes the result to [`LoginState::on_salted`].
    Derive(LoginState, Salting, Secret),
    /// The session lasts so many milliseconds, or without end if that is 0.
    Done(i64),
}

impl LoginState {
    pub fn start(login: Arc<Login>) -> Result<Next, String> {
        let request = SaslHandshakeRequest { mechanism: login.mechanism.name().into() };
        Self { login, stage: Stage::Handshake }.send(ApiKey::SaslHandshake, HANDSHAKE_VERSION, &request)
    }

    /// Takes the body of the response to the last request.
    pub fn on_response(self, body: &Bytes, node: &mut Authentication) -> Result<Next, String> {
        const MALFORMED: &str = "malformed SASL response";
        let (Self { login, stage }, reader) = (self, &mut Reader::new(body));
        match stage {
            Stage::Handshake => {
                let response =
                    SaslHandshakeResponse::decode(reader, HANDSHAKE_VERSION).map_err(|_| MALFORMED)?;
                if response.error_code != 0 {
                    let enabled = response.mechanisms.join(",");
                    return Err(format!(
                        "the node rejects {}; its listener has [{enabled:.200}]",
                        login.mechanism
                    ));
                }
                let first = Exchange::start(&login, &mut node.rng);
                Self::send_token(login, first)
            }
            Stage::Exchange(exchange) => {
                let response =
                    SaslAuthenticateResponse::decode(reader, AUTHENTICATE_VERSION).map_err(|_| MALFORMED)?;
                if response.error_code != 0 {
                    return Err(format!(
                        "{:.200}",
                        response.error_message.as_deref().unwrap_or("authentication failed")
                    ));
                }
                let Step::Challenged(challenge) = exchange.step(&response.auth_bytes)? else {
                    return Ok(Next::Done(response.session_lifetime_ms));
                };
                if let Some(salted) = node.salted_password(&login.password, &challenge.salting) {
                    return Self::send_token(login, challenge.respond(salted));
                }
                let (salting, password) = (challenge.salting.clone(), login.password.clone());
                Ok(Next::Derive(Self { login, stage: Stage::Salting(challenge) }, salting, password))
            }
            Stage::Salting(_) => Err(MALFORMED.into()),
        }
    }

    pub fn on_salted(self, salted: Secret, node: &mut Authentication) -> Result<Next, String> {
        let Self { login, stage: Stage::Salting(challenge) } = self else {
            return Err("unexpected job".into());
        };
        node.cache_salted_password(login.password.clone(), challenge.salting.clone(), salted.clone());
        Self::send_token(login, challenge.respond(&salted))
    }

    fn send_token(login: Arc<Login>, (exchange, token): (Exchange, Vec<u8>)) -> Result<Next, String> {
        let request = SaslAuthenticateRequest { auth_bytes: token.into() };
        Self { login, stage: Stage::Exchange(exchange) }.send(
            ApiKey::SaslAuthenticate,
            AUTHENTICATE_VERSION,
            &request,
        )
    }

    fn send<'a>(self, key: ApiKey, version: i16, request: &impl Message<'a>) -> Result<Next, String> {
        let mut body = Vec::new();
        request.encode(&mut body, version).map_err(|error| error.to_string())?;
        Ok(Next::Send(self, key, version, body))
    }
}
