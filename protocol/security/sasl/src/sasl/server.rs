//! The server's side of a SASL exchange: tokens in, challenges and a verdict out.
//!
//! Clients get Kafka's error messages, which do not reveal whether a user exists. Only the logged cause has
//! that detail.

use super::Mechanism;
use super::scram::{self, Credential, Hash};
use super::settings::Enabled;
use crate::secret::{Secret, SecretRng};

/// The maximum size of a SCRAM message. Kafka limits only the frame size. This bounds memory, since the
/// client-first message is kept until the client-final message arrives.
const SCRAM_MESSAGE_SIZE_MAX: usize = 16 << 10;

/// An exchange in progress.
#[derive(Debug, Default)]
pub enum Exchange {
    #[default]
    Start,
    /// The server-first message of SCRAM was sent.
    Challenged(Box<Challenge>),
}

#[derive(Debug)]
pub struct Challenge {
    user: String,
    is_token: bool,
    client_nonce_len: usize,
    /// The client's nonce followed by the server's.
    nonce: String,
    /// The client-first message without its header, and the server-first message.
    transcript: String,
}

#[derive(PartialEq, Eq, Debug)]
pub enum Step {
    /// Send the token and wait for the next.
    Continue(Vec<u8>),
    /// Send the token; the client is now authenticated as `user`.
    Authenticated { token: Vec<u8>, user: String },
}

#[derive(PartialEq, Eq, Debug)]
pub struct Failure {
    /// The error message that is sent to the client.
    pub message: String,
    /// The detailed cause, which is only logged.
    pub cause: &'static str,
    /// The user name that the client claimed, if it was parsed before the failure.
    pub user: Option<String>,
}

/// Finds the SCRAM credential of a user or, if the flag is set, of a delegation token.
pub type Credentials<'a> = &'a dyn Fn(Hash, &str, bool) -> Option<Credential>;

impl Exchange {
    /// The id of the delegation token that a SCRAM exchange is about, given its next message.
    /// [`Step::Authenticated`] then names that id, not a user.
    #[must_use]
    pub fn delegation_token(&self, message: &[u8]) -> Option<String> {
        if let Self::Challenged(challenge) = self {
            return challenge.is_token.then(|| challenge.user.clone());
        }
        let text = str::from_utf8(message).ok().filter(|text| text.len() <= SCRAM_MESSAGE_SIZE_MAX)?;
        ClientFirst::parse(text).filter(|first| first.is_token).map(|first| first.user)
    }

    /// Processes the client's next token. After success or failure the exchange returns to its initial state.
    pub fn step(
        &mut self,
        enabled: &Enabled,
        credentials: Credentials<'_>,
        rng: &mut SecretRng,
        token: &[u8],
    ) -> Result<Step, Failure> {
        let Mechanism::Scram(hash) = enabled.mechanism else { return plain(enabled, token) };
        let fail = |cause, user| Failure {
            message: format!(
                "Authentication failed during authentication due to invalid credentials with SASL mechanism {}",
                enabled.mechanism
            ),
            cause,
            user,
        };
        let exchange = std::mem::take(self);
        let text = str::from_utf8(token).ok().filter(|text| text.len() <= SCRAM_MESSAGE_SIZE_MAX);
        let text = text.ok_or_else(|| fail(MALFORMED, None))?;
        match exchange {
            Self::Start => {
                let first = ClientFirst::parse(text).ok_or_else(|| fail(MALFORMED, None))?;
                let Some(credential) = credentials(hash, &first.user, first.is_token) else {
                    let cause = match first.is_token {
                        true => "unknown delegation token",
                        false => "the user has no credential for this mechanism",
                    };
                    return Err(fail(cause, Some(first.user)));
                };
                if first.authorization_id.is_some_and(|id| id != first.user) {
                    return Err(other_authorization_id(first.user));
                }
                let nonce = format!("{}{}", first.nonce, rng.nonce());
                let reply =
                    format!("r={nonce},s={},i={}", scram::encode(&credential.salt), credential.iterations);
                let client_nonce_len = first.nonce.len();
                let transcript = format!("{},{reply}", first.bare);
                *self = Self::Challenged(Box::new(Challenge {
                    user: first.user,
                    is_token: first.is_token,
                    client_nonce_len,
                    nonce,
                    transcript,
                }));
                Ok(Step::Continue(reply.into_bytes()))
            }
            // Look the credential up again, so that authentication fails if it was deleted or changed since
            // the challenge.
            Self::Challenged(challenge) => {
                match challenge.verify(hash, credentials(hash, &challenge.user, challenge.is_token), text) {
                    Ok(token) => Ok(Step::Authenticated { token, user: challenge.user }),
                    Err(cause) => Err(fail(cause, Some(challenge.user))),
                }
            }
        }
    }
}

const MALFORMED: &str = "malformed SASL message";
const WRONG_PASSWORD: &str = "wrong password";

fn plain(enabled: &Enabled, token: &[u8]) -> Result<Step, Failure> {
    let fail = |message: &str, cause, user| Err(Failure { message: message.to_owned(), cause, user });
    let parts: Vec<&[u8]> = token.splitn(4, |byte| *byte == 0).collect();
    let [authorization_id, name, password] = parts[..] else {
        let message = format!("Invalid SASL/PLAIN response: expected 3 tokens, got {}", parts.len());
        return fail(&message, MALFORMED, None);
    };
    let user = String::from_utf8_lossy(name).into_owned();
    if name.is_empty() {
        return fail("Authentication failed: username not specified", "no user name", None);
    }
    if password.is_empty() {
        return fail("Authentication failed: password not specified", "no password", Some(user));
    }
    let known = enabled.passwords.get(&user).filter(|_| user.as_bytes() == name);
    // The password is compared even for an unknown user, so that timing does not reveal which users exist.
    let is_equal = *known.unwrap_or(&Secret::default()) == Secret::new(password);
    if !is_equal {
        let cause = if known.is_some() { WRONG_PASSWORD } else { "unknown user" };
        return fail("Authentication failed: Invalid username or password", cause, Some(user));
    }
    if !authorization_id.is_empty() && authorization_id != name {
        return Err(other_authorization_id(user));
    }
    Ok(Step::Authenticated { token: Vec::new(), user })
}

fn other_authorization_id(user: String) -> Failure {
    Failure {
        message:
            "Authentication failed: Client requested an authorization id that is different from username"
                .into(),
        cause: "the authorization id differs from the user name",
        user: Some(user),
    }
}

/// `n,[a=ID],[m=X,]n=USER,r=NONCE[,key=value]...`
struct ClientFirst<'a> {
    authorization_id: Option<String>,
    user: String,
    nonce: &'a str,
    /// The extension `tokenauth=true` (KIP-48).
    is_token: bool,
    bare: &'a str,
}

impl<'a> ClientFirst<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (authorization_id, bare) = text.strip_prefix("n,")?.split_once(',')?;
        let authorization_id = match authorization_id {
            "" => None,
            id => Some(scram::unescape(id.strip_prefix("a=")?)?),
        };
        let mut fields = bare.split(',').peekable();
        fields.next_if(|field| field.starts_with("m="));
        let user = scram::unescape(fields.next()?.strip_prefix("n=")?)?;
        let nonce = fields.next()?.strip_prefix("r=").filter(|nonce| scram::is_nonce(nonce))?;
        let mut is_token = false;
        for extension in fields {
            let (key, value) = extension.split_once('=')?;
            is_token |= key == "tokenauth" && value.eq_ignore_ascii_case("true");
        }
        Some(Self { authorization_id, user, nonce, is_token, bare })
    }
}

impl Challenge {
    /// Checks `c=BINDING,r=NONCE[,key=value]...,p=PROOF`, and returns the server-final message.
    fn verify(
        &self,
        hash: Hash,
        credential: Option<Credential>,
        text: &str,
    ) -> Result<Vec<u8>, &'static str> {
        let (without_proof, proof) = text.rsplit_once(",p=").ok_or(MALFORMED)?;
        let proof = Secret::new(scram::decode(proof).ok_or(MALFORMED)?);
        let nonce =
            without_proof.strip_prefix("c=").and_then(|rest| rest.split(',').nth(1)?.strip_prefix("r="));
        let nonce = nonce.ok_or(MALFORMED)?;
        // librdkafka before 2.6.1 prepends its client nonce a second time.
        let is_repeated = nonce.strip_prefix(&self.nonce[..self.client_nonce_len]) == Some(&self.nonce);
        if nonce != self.nonce && !is_repeated {
            return Err("the nonce is not the server's");
        }
        let credential = credential.ok_or("the credential was deleted")?;
        let signed = format!("{},{without_proof}", self.transcript);
        let client_key = scram::xor(&proof, &hash.hmac(&credential.stored_key, signed.as_bytes()));
        if client_key.is_none_or(|key| hash.digest(&key) != credential.stored_key) {
            return Err(WRONG_PASSWORD);
        }
        let signature = hash.hmac(&credential.server_key, signed.as_bytes());
        Ok(format!("v={}", scram::encode(signature.expose())).into_bytes())
    }
}
