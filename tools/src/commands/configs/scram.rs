//! Salts a SCRAM password on the client (RFC 5802), so that the broker never sees it.

use security::sasl::scram::{Hash, ITERATIONS};
use security::secret::Secret;

/// The name and the wire code of each mechanism.
pub(super) const MECHANISMS: [(&str, i8); 2] = [("SCRAM-SHA-256", 1), ("SCRAM-SHA-512", 2)];

pub(super) const ITERATIONS_MIN: i32 = *ITERATIONS.start();

/// The password, salted and hashed `iterations` times.
pub(super) fn salted(mechanism: i8, password: &[u8], salt: &[u8], iterations: i32) -> Vec<u8> {
    let hash = Hash::by_code(mechanism).unwrap_or(Hash::Sha512);
    hash.salted_password(&Secret::new(password), salt, iterations).expose().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn salted_password_matches_pbkdf2_test_vectors() {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let once = salted(1, b"password", b"salt", 1);
        assert_eq!(hex(&once), "120fb6cffcf8b32c43e7225256c4f837a86548c92ccc35480805987cb70be17b");
        let often = salted(1, b"password", b"salt", 4096);
        assert_eq!(hex(&often), "c5e478d59288c841aa530db6845c4c8d962893a001ce4e11a4963873aa98134a");
        let longer = salted(2, b"password", b"salt", 1);
        assert!(hex(&longer).starts_with("867f70cf1ade02cff3752599a3a53dc4af34c7a669815ae5d513554e1c8cf252"));
    }
}
