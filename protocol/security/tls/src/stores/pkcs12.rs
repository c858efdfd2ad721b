//! PKCS12 stores, as keytool and both generations of OpenSSL write them.

use p12_keystore::error::Error;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12Archive, Pkcs12ImportPolicy};
use rustls::pki_types::PrivateKeyDer;
use x509_parser::certificate::X509Certificate;

use super::{Certificate, KeyEntry};
use crate::path::name::Name;
use crate::path::{fits_authority_key_id, is_self_issued};
use crate::verifier::parse;

pub fn keys(bytes: &[u8], password: &str, key_password: Option<&str>) -> Result<Vec<KeyEntry>, String> {
    if key_password.is_some_and(|other| other != password) {
        return Err("ssl.key.password differs from the store password, which is not supported for PKCS12; \
                    convert the store with keytool -importkeystore"
            .into());
    }
    let store = read(bytes, password)?;
    let archive = Pkcs12Archive::from_pkcs12(bytes, password).map_err(describe)?;
    let all: Vec<_> = archive.certs.iter().filter_map(|bag| parse(bag.cert.as_der()).ok()).collect();
    let chains = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::PrivateKeyChain(chain) => Some(chain),
        _ => None,
    });
    let entries = chains.map(|chain| KeyEntry {
        key: PrivateKeyDer::Pkcs8(chain.key().as_der().to_vec().into()),
        chain: chain.certs().first().map_or_default(|own| chain_of(own.as_der(), &all)),
    });
    Ok(entries.collect())
}

/// As in Java, a certificate without a key is trusted only if it has keytool's "trusted" attribute.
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

/// As in Java, the issuers come from all certificates of the store, also from those of `keytool -importcert`.
fn chain_of(own: &[u8], all: &[X509Certificate<'_>]) -> Vec<Certificate> {
    let mut chain = vec![own];
    while let Some(last) = chain.last().and_then(|der| parse(der).ok()).filter(|it| !is_self_issued(it)) {
        let name = Name::of(last.issuer());
        let issuers = all.iter().filter(|it| Name::of(it.subject()) == name && !chain.contains(&it.as_raw()));
        let Some(issuer) = issuers.min_by_key(|it| !fits_authority_key_id(&last, it)) else { break };
        chain.push(issuer.as_raw());
    }
    chain.into_iter().map(|der| der.to_vec().into()).collect()
}

fn read(bytes: &[u8], password: &str) -> Result<KeyStore, String> {
    KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Strict).map_err(describe)
}

fn describe(error: Error) -> String {
    match error {
        Error::MacError(_) => "the store password is wrong, or the file is corrupt".into(),
        error => format!("it is not a PKCS12 store that can be read: {error}"),
    }
}
