//! The keys and the message grammar of SCRAM (RFC 5802), shared by both ends.
//!
//! As in Kafka, passwords are UTF-8 without SASLprep, and there is no channel binding.

use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha512};

use crate::secret::Secret;

/// The iteration counts that Kafka allows for a SCRAM credential. The upper bound also limits the work that a
/// server can demand of a client.
pub const ITERATIONS: RangeInclusive<i32> = 4_096..=16_384;

/// The discriminant is `ScramMechanism` on the wire and in metadata records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hash {
    Sha256 = 1,
    Sha512 = 2,
}

/// The SCRAM credential that a server stores instead of the password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Credential {
    pub salt: Vec<u8>,
    pub iterations: i32,
    pub stored_key: Secret,
    pub server_key: Secret,
}

impl Hash {
    #[must_use]
    pub fn by_code(code: i8) -> Option<Self> {
        [Self::Sha256, Self::Sha512].into_iter().find(|hash| *hash as i8 == code)
    }

    /// PBKDF2. It takes milliseconds, so a shard runs it in a job.
    #[must_use]
    pub fn salted_password(self, password: &Secret, salt: &[u8], iterations: i32) -> Secret {
        let password = password.expose();
        let rounds = iterations.max(1).unsigned_abs();
        match self {
            Self::Sha256 => Secret::new(pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password, salt, rounds)),
            Self::Sha512 => Secret::new(pbkdf2::pbkdf2_hmac_array::<Sha512, 64>(password, salt, rounds)),
        }
    }

    #[must_use]
    pub fn credential(self, salted_password: &Secret, salt: &[u8], iterations: i32) -> Credential {
        let stored_key = self.digest(&self.client_key(salted_password));
        let server_key = self.hmac(salted_password, b"Server Key");
        Credential { salt: salt.to_vec(), iterations, stored_key, server_key }
    }

    #[must_use]
    pub fn hmac(self, key: &Secret, text: &[u8]) -> Secret {
        fn sign<M: Mac + KeyInit>(key: &[u8], text: &[u8]) -> Vec<u8> {
            let mac = M::new_from_slice(key).expect("HMAC takes a key of any length");
            mac.chain_update(text).finalize().into_bytes().to_vec()
        }
        Secret::new(match self {
            Self::Sha256 => sign::<Hmac<Sha256>>(key.expose(), text),
            Self::Sha512 => sign::<Hmac<Sha512>>(key.expose(), text),
        })
    }

    pub(super) fn client_key(self, salted_password: &Secret) -> Secret {
        self.hmac(salted_password, b"Client Key")
    }

    pub(super) fn digest(self, key: &Secret) -> Secret {
        Secret::new(match self {
            Self::Sha256 => Sha256::digest(key.expose()).to_vec(),
            Self::Sha512 => Sha512::digest(key.expose()).to_vec(),
        })
    }
}

/// `None` if the lengths differ.
pub(super) fn xor(left: &Secret, right: &Secret) -> Option<Secret> {
    let left = left.expose();
    let right = right.expose();
    (left.len() == right.len())
        .then(|| Secret::new(left.iter().zip(right).map(|(a, b)| a ^ b).collect::<Vec<_>>()))
}

pub(crate) fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Base64.
#[must_use]
pub fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

pub(super) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// `None` for an empty name, a NUL, or a `=` that starts no escape.
pub(super) fn unescape(text: &str) -> Option<String> {
    let is_escaped = text.split('=').skip(1).all(|rest| rest.starts_with("2C") || rest.starts_with("3D"));
    (is_escaped && !text.is_empty() && !text.contains('\0'))
        .then(|| text.replace("=2C", ",").replace("=3D", "="))
}

pub(super) fn is_nonce(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}
