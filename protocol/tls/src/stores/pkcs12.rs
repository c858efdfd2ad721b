//! PKCS12 stores, as keytool and both generations of OpenSSL write them.

use p12_keystore::error::Error;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::pki_types::PrivateKeyDer;

use super::{Certificate, KeyEntry};

pub fn keys(bytes: &[u8], password: &str, key_password: Option<&str>) -> Result<Vec<KeyEntry>, String> {
    if key_password.is_some_and(|other| other != password) {
        return Err("ssl.key.password differs from the store password, which is not supported for PKCS12; \
                    convert the store with keytool -importkeystore"
            .into());
    }
    let store = read(bytes, password)?;
    let chains = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::PrivateKeyChain(chain) => Some(chain),
        _ => None,
    });
    let entries = chains.map(|chain| KeyEntry {
        key: PrivateKeyDer::Pkcs8(chain.key().as_der().to_vec().into()),
        chain: chain.certs().iter().map(|certificate| certificate.as_der().to_vec().into()).collect(),
    });
    Ok(entries.collect())
}

/// As in Java, a certificate without a key counts only if it has keytool's "trusted" attribute.
pub fn trusted(bytes: &[u8], password: Option<&str>) -> Result<Vec<Certificate>, String> {
    let store = read(bytes, password.unwrap_or_default());
    let store =
        store.map_err(|cause| password.map_or("ssl.truststore.password is not set".into(), |_| cause))?;
    let certificates = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::PrivateKeyChain(chain) => chain.certs().first(),
        KeyStoreEntry::Certificate(certificate) => Some(certificate),
        KeyStoreEntry::Secret(_) => None,
    });
    Ok(certificates.map(|certificate| certificate.as_der().to_vec().into()).collect())
}

fn read(bytes: &[u8], password: &str) -> Result<KeyStore, String> {
    KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Strict).map_err(|error| match error {
        Error::MacError(_) => "the store password is wrong, or the file is corrupt".into(),
        error => format!("it is not a PKCS12 store that can be read: {error}"),
    })
}
