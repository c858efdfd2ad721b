//! The secrets of delegation tokens (KIP-48). None is stored: each follows from `delegation.token.secret.key`
//! and the token's id.

use crate::sasl::scram::{self, Credential, Hash, ITERATIONS};
use crate::secret::Secret;

/// `delegation.token.secret.key`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenKey(Secret);

impl TokenKey {
    /// `None` for an empty key, which disables tokens.
    #[must_use]
    pub fn new(key: &str) -> Option<Self> {
        (!key.is_empty()).then(|| Self(Secret::new(key)))
    }

    #[must_use]
    pub fn hmac(&self, id: &str) -> Secret {
        Hash::Sha512.hmac(&self.0, id.as_bytes())
    }

    /// Derives a map key from a token's HMAC, so that the timing of map lookups does not reveal the HMAC.
    #[must_use]
    pub fn fingerprint(&self, hmac: &[u8]) -> Vec<u8> {
        Hash::Sha256.hmac(&self.0, hmac).expose().to_vec()
    }

    /// PBKDF2 of the token's password. It takes milliseconds, so a shard runs it in a job.
    #[must_use]
    pub fn credential(&self, id: &str, hash: Hash, salt: &[u8]) -> Credential {
        let password = Secret::new(password(self.hmac(id).expose()));
        let iterations = *ITERATIONS.start();
        hash.credential(&hash.salted_password(&password, salt, iterations), salt, iterations)
    }
}

/// The SCRAM password of a token: its HMAC in base64.
#[must_use]
pub fn password(hmac: &[u8]) -> String {
    scram::encode(hmac)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hmac_is_that_of_rfc_4231() {
        let hmac = TokenKey::new("Jefe").unwrap().hmac("what do ya want for nothing?");
        assert_eq!(
            (hmac.expose().len(), &hmac.expose()[..6]),
            (64, &[0x16, 0x4b, 0x7a, 0x7b, 0xfc, 0xf8][..])
        );
        assert_eq!(TokenKey::new(""), None);
    }
}
