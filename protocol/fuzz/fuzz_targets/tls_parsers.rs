//! The parsers of the crate `tls`, included as source: depending on the crate would compile AWS-LC for every
//! check of these targets.
#![allow(dead_code, reason = "each target uses one check")]

#[path = "../../security/tls/src/properties/checks.rs"]
pub mod checks;
#[path = "../../security/tls/src/stores/jks.rs"]
mod jks;
#[path = "../../security/tls/src/path/mod.rs"]
mod path;
#[path = "../../security/tls/src/principal.rs"]
mod principal;

type Certificate = rustls::pki_types::CertificateDer<'static>;

pub struct KeyEntry {
    key: rustls::pki_types::PrivateKeyDer<'static>,
    chain: Vec<Certificate>,
}
