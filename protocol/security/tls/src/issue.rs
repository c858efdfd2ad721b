//! Issues the certificates of a cluster on one machine. The CA's key is never written, so it can sign nothing
//! later.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use security::secret::Secret;

pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// In PEM.
    pub certificate: String,
    year: i32,
}

/// Certificates are valid from the start of the previous year until the start of this many years ahead.
const YEARS_COUNT: i32 = 10;

impl Authority {
    /// A self-signed CA with a P-256 key. `year` is the current one.
    pub fn new(name: &str, year: i32) -> Result<Self, String> {
        let mut params = params(name, &[], year)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate().map_err(describe)?;
        let certificate = pem("CERTIFICATE", params.self_signed(&key).map_err(describe)?.der());
        Ok(Self { issuer: Issuer::new(params, key), certificate, year })
    }

    /// A PEM key store for a server and client with this common name, and these host names and IP addresses.
    pub fn issue(&self, name: &str, hosts: &[&str]) -> Result<Secret, String> {
        let mut params = params(name, hosts, self.year)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate().map_err(describe)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(describe)?;
        Ok(Secret::new(pem("PRIVATE KEY", &key.serialize_der()) + &pem("CERTIFICATE", certificate.der())))
    }
}

fn params(name: &str, hosts: &[&str], year: i32) -> Result<CertificateParams, String> {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let mut params = CertificateParams::new(hosts).map_err(describe)?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = rcgen::date_time_ymd(year - 1, 1, 1);
    params.not_after = rcgen::date_time_ymd(year + YEARS_COUNT, 1, 1);
    Ok(params)
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(48).map(|bytes| STANDARD.encode(bytes)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

fn describe(error: rcgen::Error) -> String {
    format!("cannot issue a certificate: {error}")
}
