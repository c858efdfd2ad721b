//! Path validation for the certificates that Java accepts and webpki does not: version 1, a CA certificate as the peer's own, and
//! the extended key usage `any`.
//!
//! It implements a strict subset of RFC 5280. A path passes only if:
//! - every signature verifies with a supported algorithm, up to a certificate of the trust store;
//! - every certificate below that one is within its dates, allows the usage, and has no critical extension unknown here;
//! - every issuer below that one is a version 3 CA whose path length allows what follows it;
//! - no certificate has name constraints, which this file does not evaluate.

use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime};
use rustls::{CertificateError, Error};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;

use crate::verifier::{other, parse};

/// Bounds the work that a peer can cause, and with it the length of a path.
const ISSUERS_TRIED_MAX: usize = 16;
const BAD_SIGNATURE: &str =
    "the certificate's signature is wrong, or uses SHA-1 or an RSA key below 2048 bits";

#[derive(Clone, Copy)]
pub enum Usage {
    Server,
    Client,
}

type Algorithms<'a> = &'a [&'a dyn SignatureVerificationAlgorithm];

pub fn verify(
    own: &X509Certificate<'_>,
    chain: &[CertificateDer<'_>],
    trusted: &[CertificateDer<'_>],
    usage: Usage,
    now: UnixTime,
    algorithms: Algorithms<'_>,
) -> Result<(), Error> {
    let chain: Vec<_> = chain.iter().filter_map(|der| parse(der).ok()).collect();
    let trusted: Vec<_> = trusted.iter().filter_map(|der| parse(der).ok()).collect();
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    Search { chain: &chain, trusted: &trusted, usage, now, algorithms, tried: 0 }.extend(own, 0)
}

pub fn is_ca(certificate: &X509Certificate<'_>) -> bool {
    certificate.version.0 == 2
        && certificate.basic_constraints().is_ok_and(|found| found.is_some_and(|it| it.value.ca))
        && certificate.key_usage().is_ok_and(|found| found.is_none_or(|it| it.value.key_cert_sign()))
}

pub fn has_name_constraints(certificate: &X509Certificate<'_>) -> bool {
    certificate.extensions().iter().any(|extension| extension.oid == OID_X509_EXT_NAME_CONSTRAINTS)
}

/// Whether the owner of a SubjectPublicKeyInfo has signed the message with one of these algorithms.
pub fn is_signed(key: &[u8], message: &[u8], signature: &[u8], algorithms: Algorithms<'_>) -> bool {
    webpki::RawPublicKeyEntity::try_from(&SubjectPublicKeyInfoDer::from(key))
        .is_ok_and(|key| algorithms.iter().any(|it| key.verify_signature(*it, message, signature).is_ok()))
}

struct Search<'a> {
    chain: &'a [X509Certificate<'a>],
    trusted: &'a [X509Certificate<'a>],
    usage: Usage,
    now: i64,
    algorithms: Algorithms<'a>,
    tried: usize,
}

impl Search<'_> {
    /// Checks a certificate and looks for its issuer. `depth` is 0 for the peer's own.
    fn extend(&mut self, certificate: &X509Certificate<'_>, depth: u32) -> Result<(), Error> {
        self.check(certificate)?;
        let mut error = None;
        let candidates =
            self.trusted.iter().map(|it| (it, true)).chain(self.chain.iter().map(|it| (it, false)));
        for (issuer, is_trusted) in
            candidates.filter(|(it, _)| it.subject().as_raw() == certificate.issuer().as_raw())
        {
            self.tried += 1;
            if self.tried > ISSUERS_TRIED_MAX {
                break;
            }
            let (message, signature) =
                (certificate.tbs_certificate.as_ref(), &certificate.signature_value.data);
            let path_len_max =
                issuer.basic_constraints().ok().flatten().and_then(|it| it.value.path_len_constraint);
            let verdict = if has_name_constraints(issuer) {
                Err(other("a CA with name constraints may only issue ordinary version 3 certificates"))
            } else if is_trusted {
                Ok(())
            } else if !is_ca(issuer) || path_len_max.is_some_and(|max| depth > max) {
                Err(other("an issuer in the chain is not a CA, or its path length is exceeded"))
            } else {
                self.extend(issuer, depth + 1)
            };
            // The signature comes last, so that the peer cannot make us compute with large keys of its own choice.
            match verdict {
                Ok(()) if is_signed(issuer.public_key().raw, message, signature, self.algorithms) => {
                    return Ok(());
                }
                Ok(()) => error = error.or_else(|| Some(other(BAD_SIGNATURE))),
                Err(cause) => error = error.or(Some(cause)),
            }
        }
        Err(error.unwrap_or(CertificateError::UnknownIssuer.into()))
    }

    fn check(&self, certificate: &X509Certificate<'_>) -> Result<(), Error> {
        if self.now < certificate.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet.into());
        }
        if self.now > certificate.validity().not_after.timestamp() {
            return Err(CertificateError::Expired.into());
        }
        for extension in certificate.extensions() {
            match (extension.parsed_extension(), self.usage) {
                (ParsedExtension::ExtendedKeyUsage(it), Usage::Server) if it.any || it.server_auth => {}
                (ParsedExtension::ExtendedKeyUsage(it), Usage::Client) if it.any || it.client_auth => {}
                (ParsedExtension::ExtendedKeyUsage(_), _) => {
                    return Err(CertificateError::InvalidPurpose.into());
                }
                (ParsedExtension::ParseError { .. }, _) => return Err(CertificateError::BadEncoding.into()),
                (
                    ParsedExtension::BasicConstraints(_)
                    | ParsedExtension::KeyUsage(_)
                    | ParsedExtension::SubjectAlternativeName(_),
                    _,
                ) => {}
                _ if extension.critical => return Err(CertificateError::UnhandledCriticalExtension.into()),
                _ => {}
            }
        }
        Ok(())
    }
}
