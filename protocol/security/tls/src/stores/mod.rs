//! Key stores and trust stores: JKS, PKCS12 and PEM.
//!
//! A file's first bytes decide its format, not `ssl.keystore.type`: keytool writes PKCS12 into files named
//! `.jks`, and Java loads either under either type.

pub(crate) mod jks;
mod pem;
mod pkcs12;

use std::io::Read;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use security::secret::Secret;

use crate::path::revocation::Crl;
use crate::settings::{Source, Store};

/// Far above the size of any real store. It bounds the read of a location such as `/dev/zero`.
const FILE_SIZE_MAX: u64 = 16 << 20;

pub type Certificate = CertificateDer<'static>;

/// A private key with its certificate chain, its own certificate first.
pub struct KeyEntry {
    pub key: PrivateKeyDer<'static>,
    pub chain: Vec<Certificate>,
}

/// Fails if there is no key.
pub fn keys(store: &Store, key_password: Option<&Secret>) -> Result<Vec<KeyEntry>, String> {
    let password = text(store.password.as_ref());
    let key_password = text(key_password);
    load(store, "private key", |bytes| match Format::of(bytes) {
        Format::Jks => {
            let password = password.ok_or("ssl.keystore.password is not set")?;
            jks::Store::read(bytes, Some(password))?.keys(key_password.unwrap_or(password))
        }
        Format::Pkcs12 => {
            pkcs12::keys(bytes, password.ok_or("ssl.keystore.password is not set")?, key_password)
        }
        Format::Pem => pem::key(bytes, key_password).map(|entry| vec![entry]),
    })
}

/// Fails if there is no certificate. Of a key entry only its own certificate is trusted, as in Java.
pub fn trusted(store: &Store) -> Result<Vec<Certificate>, String> {
    let password = text(store.password.as_ref());
    load(store, "trusted certificate", |bytes| match Format::of(bytes) {
        Format::Jks => Ok(jks::Store::read(bytes, password)?.trusted()),
        Format::Pkcs12 => pkcs12::trusted(bytes, password),
        Format::Pem => pem::certificates(bytes),
    })
}

/// One CRL in DER, or any number in PEM. Fails if there is none.
pub fn crls(store: &Store) -> Result<Vec<Crl>, String> {
    load(store, "CRL", |bytes| {
        let lists = match bytes {
            [0x30, ..] => vec![bytes.to_vec()],
            _ => {
                pem::labelled(bytes, "X509 CRL").map_err(|_| "it is not a complete CRL file in PEM or DER")?
            }
        };
        lists.iter().map(|der| Ok(Crl::parse(der)?)).collect()
    })
}

/// The DER of the one private key of a PEM file.
pub fn private_key(text: &[u8], password: Option<&str>) -> Result<Secret, String> {
    pem::key(text, password).map(|entry| Secret::new(entry.key.secret_der()))
}

/// Where a store comes from, for messages.
pub fn origin(store: &Store) -> String {
    match &store.source {
        Source::File(path) => format!("{} ({path})", store.key),
        Source::Pem(_) => store.key.clone(),
    }
}

enum Format {
    Jks,
    Pkcs12,
    Pem,
}

impl Format {
    fn of(bytes: &[u8]) -> Self {
        match bytes {
            _ if bytes.starts_with(&jks::MAGIC) => Self::Jks,
            // A DER or BER sequence with a long length.
            [0x30, 0x80..=0x84, ..] => Self::Pkcs12,
            _ => Self::Pem,
        }
    }
}

fn text(secret: Option<&Secret>) -> Option<&str> {
    secret.and_then(|secret| str::from_utf8(secret.expose()).ok())
}

fn load<T>(
    store: &Store,
    what: &str,
    parse: impl FnOnce(&[u8]) -> Result<Vec<T>, String>,
) -> Result<Vec<T>, String> {
    let found = match &store.source {
        Source::Pem(text) => parse(text.expose()),
        Source::File(path) => read(path).map_err(|error| error.to_string()).and_then(|bytes| parse(&bytes)),
    };
    match found {
        Ok(found) if found.is_empty() => Err(format!("{}: it has no {what}", origin(store))),
        found => found.map_err(|cause| format!("{}: {cause}", origin(store))),
    }
}

pub fn read(path: &str) -> std::io::Result<Vec<u8>> {
    // Opening a FIFO would block.
    if !std::fs::metadata(path)?.is_file() {
        return Err(std::io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_SIZE_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_SIZE_MAX {
        return Err(std::io::Error::other(format!("it is larger than {} MiB", FILE_SIZE_MAX >> 20)));
    }
    Ok(bytes)
}
