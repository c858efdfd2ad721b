//! A link's SASL authentication to another node: SaslHandshake v1, then SaslAuthenticate v2 until the
//! mechanism is done.
//!
//! This module only encodes and decodes bodies. The link sends them and enforces the timeouts.

use bytes::Bytes;
use protocol::client::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use protocol::client::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use protocol::{ApiKey, Message, Reader};
use security::sasl::client::{Challenge, Exchange, Method, Salting, Step};
use security::sasl::external::{self, Mechanisms};
use security::secret::Secret;

use crate::messages::job::LoginStep;
use crate::node::authentication::Authentication;

const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;
const MALFORMED: &str = "malformed SASL response";

/// An authentication in progress.
pub struct LoginState {
    login: Method,
    stage: Stage,
}

enum Stage {
    /// With the host name of the other node.
    Handshake(Mechanisms, String),
    Exchange(Exchange),
    /// A job derives the salted password.
    Salting(Challenge),
    External(Box<dyn external::Client>),
    /// A job is running the next SASL step. The session lifetime comes from the last SaslAuthenticate
    /// response.
    Stepping {
        lifetime_ms: i64,
    },
}

/// What the link does next.
pub enum Next {
    Send(LoginState, ApiKey, i16, Vec<u8>),
    /// Runs `Salting::derive` in a job, and passes the result to [`LoginState::on_salted`].
    Derive(LoginState, Salting, Secret),
    /// Runs this in a job, and passes the result to [`LoginState::on_step`].
    Step(LoginState, Box<dyn FnOnce() -> LoginStep + Send>),
    /// The session lifetime in milliseconds; 0 for unlimited.
    Done(i64),
}

impl LoginState {
    pub fn start(login: Method, mechanisms: Mechanisms, host: &str) -> Result<Next, String> {
        let request = SaslHandshakeRequest { mechanism: login.mechanism().name().into() };
        Self { login, stage: Stage::Handshake(mechanisms, host.to_owned()) }.send(
            ApiKey::SaslHandshake,
            HANDSHAKE_VERSION,
            &request,
        )
    }

    /// Takes the body of the response to the last request.
    pub fn on_response(self, body: &Bytes, node: &mut Authentication) -> Result<Next, String> {
        let Self { login, stage } = self;
        let reader = &mut Reader::new(body);
        match (stage, login.clone()) {
            (Stage::Handshake(mechanisms, host), method) => {
                let response =
                    SaslHandshakeResponse::decode(reader, HANDSHAKE_VERSION).map_err(|_| MALFORMED)?;
                if response.error_code != 0 {
                    let enabled = response.mechanisms.join(",");
                    return Err(format!(
                        "the node rejects {}; its listener has [{enabled:.200}]",
                        login.mechanism()
                    ));
                }
                match method {
                    Method::Password(own) => Self::send_token(login, Exchange::start(&own, &mut node.rng)),
                    Method::External(spec) => {
                        let job = move || step(mechanisms.provider()?.client(&spec, &host)?, &[]);
                        Ok(Next::Step(
                            Self { login, stage: Stage::Stepping { lifetime_ms: 0 } },
                            Box::new(job),
                        ))
                    }
                }
            }
            (Stage::Exchange(exchange), Method::Password(own)) => {
                let (token, lifetime_ms) = read_token(body)?;
                let Step::Challenged(challenge) = exchange.step(&token)? else {
                    return Ok(Next::Done(lifetime_ms));
                };
                if let Some(salted) = node.salted_password(&own.password, &challenge.salting) {
                    return Self::send_token(login, challenge.respond(salted));
                }
                let salting = challenge.salting.clone();
                let password = own.password.clone();
                Ok(Next::Derive(Self { login, stage: Stage::Salting(challenge) }, salting, password))
            }
            (Stage::External(exchange), _) => {
                let (token, lifetime_ms) = read_token(body)?;
                Ok(Next::Step(
                    Self { login, stage: Stage::Stepping { lifetime_ms } },
                    Box::new(move || step(exchange, &token)),
                ))
            }
            _ => Err(MALFORMED.into()),
        }
    }

    pub fn on_step(self, step: LoginStep) -> Result<Next, String> {
        let Self { login, stage: Stage::Stepping { lifetime_ms } } = self else {
            return Err("unexpected job".into());
        };
        match step? {
            Some((exchange, token)) => Self { login, stage: Stage::External(exchange) }.authenticate(token),
            None => Ok(Next::Done(lifetime_ms)),
        }
    }

    pub fn on_salted(self, salted: Secret, node: &mut Authentication) -> Result<Next, String> {
        let (Method::Password(own), Stage::Salting(challenge)) = (&self.login, self.stage) else {
            return Err("unexpected job".into());
        };
        node.cache_salted_password(own.password.clone(), challenge.salting.clone(), salted.clone());
        Self::send_token(self.login, challenge.respond(&salted))
    }

    fn send_token(login: Method, (exchange, token): (Exchange, Vec<u8>)) -> Result<Next, String> {
        Self { login, stage: Stage::Exchange(exchange) }.authenticate(token)
    }

    fn authenticate(self, token: Vec<u8>) -> Result<Next, String> {
        let request = SaslAuthenticateRequest { auth_bytes: token.into() };
        self.send(ApiKey::SaslAuthenticate, AUTHENTICATE_VERSION, &request)
    }

    fn send<'a>(self, key: ApiKey, version: i16, request: &impl Message<'a>) -> Result<Next, String> {
        let mut body = Vec::new();
        request.encode(&mut body, version).map_err(|error| error.to_string())?;
        Ok(Next::Send(self, key, version, body))
    }
}

/// The server's token and the session's lifetime, from a SaslAuthenticate response.
fn read_token(body: &Bytes) -> Result<(Vec<u8>, i64), String> {
    let response = SaslAuthenticateResponse::decode(&mut Reader::new(body), AUTHENTICATE_VERSION)
        .map_err(|_| MALFORMED)?;
    if response.error_code != 0 {
        return Err(format!("{:.200}", response.error_message.as_deref().unwrap_or("authentication failed")));
    }
    Ok((response.auth_bytes.to_vec(), response.session_lifetime_ms))
}

fn step(mut exchange: Box<dyn external::Client>, token: &[u8]) -> LoginStep {
    Ok(exchange.step(token)?.map(|token| (exchange, token)))
}
