//! The client's side of a SASL exchange, for tools and for a node's connections to other nodes.
//!
//! It does not derive SCRAM's salted password itself: the caller does, on a thread that may block, and may
//! cache it.

use std::sync::Arc;

use super::Mechanism;
use super::external::Spec;
use super::scram::{self, Hash};
use crate::secret::{Secret, SecretRng};

/// How a client authenticates.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Method {
    Password(Arc<Login>),
    External(Arc<Spec>),
}

/// A client's credentials for one of the mechanisms in [`Mechanism::WITH_PASSWORD`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Login {
    pub mechanism: Mechanism,
    pub user: String,
    pub password: Secret,
    /// The user is the id of a delegation token (KIP-48).
    pub is_token: bool,
}

/// An exchange in progress. Each state is named after the token that was sent last.
#[derive(Debug)]
pub enum Exchange {
    Plain,
    ScramFirst { hash: Hash, nonce: String, bare: String },
    ScramFinal { server_signature: Secret },
}

#[derive(Debug)]
pub enum Step {
    /// Derive the salted password for `challenge.salting`, and call [`Challenge::respond`].
    Challenged(Challenge),
    Authenticated,
}

/// A SCRAM server's first message.
#[derive(Debug)]
pub struct Challenge {
    pub salting: Salting,
    nonce: String,
    transcript: String,
}

/// The inputs for deriving SCRAM's salted password, other than the password itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Salting {
    hash: Hash,
    salt: Vec<u8>,
    iterations: i32,
}

impl Method {
    #[must_use]
    pub fn mechanism(&self) -> Mechanism {
        match self {
            Self::Password(login) => login.mechanism,
            Self::External(spec) => spec.mechanism,
        }
    }
}

impl Exchange {
    /// Returns the first token to send.
    pub fn start(login: &Login, rng: &mut SecretRng) -> (Self, Vec<u8>) {
        match login.mechanism {
            Mechanism::Scram(hash) => {
                let nonce = rng.nonce();
                let extension = if login.is_token { ",tokenauth=true" } else { "" };
                let bare = format!("n={},r={nonce}{extension}", scram::escape(&login.user));
                let token = format!("n,,{bare}").into_bytes();
                (Self::ScramFirst { hash, nonce, bare }, token)
            }
            _ => (Self::Plain, [b"\0", login.user.as_bytes(), b"\0", login.password.expose()].concat()),
        }
    }

    /// Processes the server's next SASL token.
    pub fn step(self, token: &[u8]) -> Result<Step, &'static str> {
        const MALFORMED: &str = "the server's SASL message is malformed";
        let text = str::from_utf8(token).map_err(|_| MALFORMED)?;
        let mut fields = text.split(',');
        let mut field = |prefix| fields.next().and_then(|field| field.strip_prefix(prefix)).ok_or(MALFORMED);
        match self {
            Self::Plain => Ok(Step::Authenticated),
            Self::ScramFirst { hash, nonce: own, bare } => {
                let nonce = field("r=")?.to_owned();
                let salt = scram::decode(field("s=")?).ok_or(MALFORMED)?;
                let iterations = field("i=")?.parse().map_err(|_| MALFORMED)?;
                if !nonce.starts_with(&own) {
                    return Err("the server's SCRAM nonce does not start with the client's");
                }
                if !scram::ITERATIONS.contains(&iterations) {
                    return Err("the server's SCRAM iteration count is not between 4096 and 16384");
                }
                let salting = Salting { hash, salt, iterations };
                Ok(Step::Challenged(Challenge { salting, nonce, transcript: format!("{bare},{text}") }))
            }
            Self::ScramFinal { server_signature } => {
                let signature = Secret::new(scram::decode(field("v=")?).ok_or(MALFORMED)?);
                let is_genuine = signature == server_signature;
                is_genuine.then_some(Step::Authenticated).ok_or("the server's SCRAM signature is wrong")
            }
        }
    }
}

impl Salting {
    /// Derives the salted password with PBKDF2, which takes milliseconds of CPU time.
    #[must_use]
    pub fn derive(&self, password: &Secret) -> Secret {
        self.hash.salted_password(password, &self.salt, self.iterations)
    }
}

impl Challenge {
    /// Returns the next token to send.
    #[must_use]
    pub fn respond(self, salted_password: &Secret) -> (Exchange, Vec<u8>) {
        let Salting { hash, salt, iterations } = self.salting;
        // "biws" is the header "n,," in base64.
        let without_proof = format!("c=biws,r={}", self.nonce);
        let signed = format!("{},{without_proof}", self.transcript);
        let credential = hash.credential(salted_password, &salt, iterations);
        let signature = hash.hmac(&credential.stored_key, signed.as_bytes());
        let proof =
            scram::xor(&hash.client_key(salted_password), &signature).expect("both are HMACs of one hash");
        let server_signature = hash.hmac(&credential.server_key, signed.as_bytes());
        let token = format!("{without_proof},p={}", scram::encode(proof.expose()));
        (Exchange::ScramFinal { server_signature }, token.into_bytes())
    }
}
