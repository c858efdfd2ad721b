//! Alters SCRAM credentials. The client salts a password (RFC 5802), so that the broker never sees it.

use super::entry_result;
use crate::cluster::{Cluster, Route};
use crate::failure::{ErrorKind, Exception};
use protocol::client::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use security::sasl::scram::{Hash, ITERATIONS};
use security::secret::Secret;

/// The name and the wire code of each mechanism.
pub const MECHANISMS: [(&str, i8); 2] = [("SCRAM-SHA-256", 1), ("SCRAM-SHA-512", 2)];

pub const ITERATIONS_MIN: i32 = *ITERATIONS.start();

/// A credential with a new salt.
pub fn upsertion<'a>(
    user: &'a str,
    mechanism: i8,
    password: &str,
    iterations: i32,
) -> Result<ScramCredentialUpsertion<'a>, Exception> {
    let salt = salt().map_err(|error| Exception::new(ErrorKind::Io, error.to_string()))?;
    let salted_password = salted(mechanism, password.as_bytes(), &salt, iterations).into();
    Ok(ScramCredentialUpsertion {
        name: user.into(),
        mechanism,
        iterations,
        salt: salt.into(),
        salted_password,
    })
}

pub fn alter(cluster: &mut Cluster, request: &AlterUserScramCredentialsRequest<'_>) -> Result<(), Exception> {
    cluster.call("alterUserScramCredentials", Route::Controller, |connection| {
        let response = connection.call_highest(request)?;
        for result in &response.results {
            if let Err(exception) = entry_result(result.error_code, result.error_message.as_deref())? {
                return Ok(Err(exception));
            }
        }
        Ok(Ok(()))
    })?
}

fn salt() -> std::io::Result<Vec<u8>> {
    use std::io::Read as _;
    let mut salt = vec![0; 16];
    std::fs::File::open("/dev/urandom")?.read_exact(&mut salt)?;
    Ok(salt)
}

/// The password, salted and hashed `iterations` times.
fn salted(mechanism: i8, password: &[u8], salt: &[u8], iterations: i32) -> Vec<u8> {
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
