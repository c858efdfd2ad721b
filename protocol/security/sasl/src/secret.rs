//! Secrets that must not be printed, and a generator of unpredictable bytes.

use std::fmt;

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// A password or a key. `Debug` hides it, and comparing two takes the same time wherever they differ.
#[derive(Clone, Default, Eq)]
pub struct Secret(Vec<u8>);

/// A generator for nonces and salts: HMAC-SHA-256 of a counter. The I/O layer seeds it from the kernel, the
/// simulator from its seed.
#[derive(Clone, Debug)]
pub struct SecretRng {
    key: Secret,
    counter: u64,
}

impl Secret {
    #[must_use]
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(bytes.into())
    }

    #[must_use]
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl PartialEq for Secret {
    /// Compares digests, so that the time does not reveal the length either.
    fn eq(&self, other: &Self) -> bool {
        Sha256::digest(&self.0).ct_eq(&Sha256::digest(&other.0)).into()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

impl SecretRng {
    /// Generators of one seed with different `stream` numbers are independent.
    #[must_use]
    pub fn new(seed: &Secret, stream: u16) -> Self {
        Self { key: Secret::new([seed.expose(), &stream.to_be_bytes()].concat()), counter: 0 }
    }

    pub fn bytes(&mut self) -> [u8; 32] {
        self.counter += 1;
        let mac = Hmac::<Sha256>::new_from_slice(self.key.expose()).expect("HMAC takes a key of any length");
        mac.chain_update(self.counter.to_be_bytes()).finalize().into_bytes().into()
    }

    /// 128 bits as hexadecimal digits.
    pub fn nonce(&mut self) -> String {
        self.bytes()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_a_secret() {
        assert_eq!(format!("{:?}", Secret::new("hunter2")), "[hidden]");
    }

    #[test]
    fn nonces_differ_by_seed_stream_and_call() {
        let rng = |seed: &str, stream| SecretRng::new(&Secret::new(seed), stream);
        let mut first = rng("a", 0);
        let nonces = [first.nonce(), first.nonce(), rng("a", 1).nonce(), rng("b", 0).nonce()];
        assert_eq!(nonces.iter().collect::<std::collections::BTreeSet<_>>().len(), 4);
        assert_eq!(nonces[0], rng("a", 0).nonce());
    }
}
