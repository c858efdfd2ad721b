//! Certification paths by RFC 5280 as Java's PKIX trust manager applies it, where webpki lacks a rule.
//!
//! AWS-LC's validator does not fill that gap: it has OpenSSL's rules for trust anchors, common names and the
//! equality of names. This module has no cryptography, so the fuzz target `path` includes it as source.
//!
//! Invariants:
//! - signatures are checked from the trust anchor down, so never with a key that only the peer vouches for;
//! - a trust anchor is a name and a key: its dates, path length and policies do not count, as in Java;
//! - a malformed extension that could restrict a certificate rejects it.

mod constraints;
pub mod name;
mod policies;
pub mod revocation;

use rustls::CertificateError;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::num_bigint::BigUint;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use name::Name;
use revocation::Crl;

/// Bounds the work that a peer can cause, and with it the length of a path.
const ISSUERS_TRIED_MAX: usize = 16;
const BAD_SIGNATURE: &str =
    "the certificate's signature is wrong, or uses SHA-1 or an RSA key below 2048 bits";

// Extensions, by the last arc of 2.5.29.
const KEY_USAGE: u8 = 15;
const ALTERNATIVE_NAMES: u8 = 17;
const BASIC_CONSTRAINTS: u8 = 19;
const NAME_CONSTRAINTS: u8 = 30;
const POLICIES: u8 = 32;
const POLICY_MAPPINGS: u8 = 33;
const POLICY_CONSTRAINTS: u8 = 36;
const EXTENDED_KEY_USAGE: u8 = 37;
const INHIBIT_ANY_POLICY: u8 = 54;

#[derive(Clone, Copy, PartialEq)]
pub enum Usage {
    Server,
    Client,
}

#[derive(Debug)]
pub enum Rejection {
    /// A certificate error that maps to a specific TLS alert.
    Standard(CertificateError),
    Rule(&'static str),
}

/// Whether the owner of a key has signed a message: the key, the algorithm, the message and the signature.
pub type IsSigned = fn(&SubjectPublicKeyInfo<'_>, &AlgorithmIdentifier<'_>, &[u8], &[u8]) -> bool;

pub struct Validator<'a> {
    pub usage: Usage,
    /// Seconds since 1970.
    pub now_s: i64,
    /// Empty if revocation is not checked.
    pub crls: &'a [Crl],
    pub is_signed: IsSigned,
}

struct Search<'a> {
    validator: &'a Validator<'a>,
    /// The trust anchors, then the intermediates, each with its subject, its issuer and whether it is an
    /// anchor.
    issuers: &'a [(&'a X509Certificate<'a>, Name, Name, bool)],
    path: Vec<&'a X509Certificate<'a>>,
    tried_count: usize,
    /// The error of the first complete path.
    rejection: Option<Rejection>,
}

impl From<CertificateError> for Rejection {
    fn from(error: CertificateError) -> Self {
        Self::Standard(error)
    }
}

impl Validator<'_> {
    /// Looks for a valid path from the peer's certificate through some of `chain` to one of `anchors`.
    pub fn search(
        &self,
        own: &X509Certificate<'_>,
        chain: &[X509Certificate<'_>],
        anchors: &[X509Certificate<'_>],
    ) -> Result<(), Rejection> {
        let issuers = anchors.iter().map(|it| (it, true)).chain(chain.iter().map(|it| (it, false)));
        let issuers: Vec<_> = issuers
            .map(|(it, is_anchor)| (it, Name::of(it.subject()), Name::of(it.issuer()), is_anchor))
            .collect();
        let mut search =
            Search { validator: self, issuers: &issuers, path: Vec::new(), tried_count: 0, rejection: None };
        if search.extend(own, &Name::of(own.issuer())) {
            return Ok(());
        }
        Err(search.rejection.unwrap_or(CertificateError::UnknownIssuer.into()))
    }

    /// Checks everything but the signatures of a certification path. The path starts with the peer's
    /// certificate and excludes the trust anchor.
    pub fn check(
        &self,
        path: &[&X509Certificate<'_>],
        anchor: &X509Certificate<'_>,
    ) -> Result<(), Rejection> {
        if !path.last().is_some_and(|top| fits_authority_key_id(top, anchor)) {
            return Err(Rejection::Rule(
                "the authority key identifier is not that of the CA in the trust store",
            ));
        }
        // Check the trust anchor for revocation too. Trust stores often contain intermediate CAs, and the
        // path then does not include the root CA that revokes them.
        if self.crls.iter().any(|crl| crl.lists(anchor)) && !is_self_issued(anchor) {
            return Err(CertificateError::Revoked.into());
        }
        for (depth, certificate) in path.iter().enumerate() {
            self.check_dates(certificate)?;
            check_form(certificate)?;
            if depth == 0 {
                check_usage(certificate, self.usage)?;
            } else {
                check_path_length(certificate, &path[1..depth])?;
                constraints::check(certificate, &path[..depth], true)?;
            }
            revocation::check(self, certificate, path.get(depth + 1).copied(), anchor)?;
        }
        // Java ignores a trust anchor's name constraints. They are enforced here for server certificates,
        // because public root CAs rely on that.
        if self.usage == Usage::Server {
            constraints::check(anchor, path, false)?;
        }
        policies::check(path)
    }

    fn check_signatures(
        &self,
        path: &[&X509Certificate<'_>],
        anchor: &X509Certificate<'_>,
    ) -> Result<(), Rejection> {
        let mut key = anchor.public_key();
        for it in path.iter().rev() {
            let message = it.tbs_certificate.as_ref();
            let signature = &it.signature_value.data;
            if it.signature.algorithm != it.signature_algorithm.algorithm
                || !(self.is_signed)(key, &it.signature, message, signature)
            {
                return Err(Rejection::Rule(BAD_SIGNATURE));
            }
            key = it.public_key();
        }
        Ok(())
    }

    fn check_dates(&self, certificate: &X509Certificate<'_>) -> Result<(), CertificateError> {
        if self.now_s < certificate.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet);
        }
        if self.now_s > certificate.validity().not_after.timestamp() {
            return Err(CertificateError::Expired);
        }
        Ok(())
    }
}

impl<'a> Search<'a> {
    /// Appends `certificate` to the path, and returns whether a valid path can be completed from there.
    /// `wanted` is the name of its issuer.
    fn extend(&mut self, certificate: &'a X509Certificate<'a>, wanted: &Name) -> bool {
        self.path.push(certificate);
        for &(issuer, ref subject, ref next, is_anchor) in self.issuers {
            if subject != wanted || self.path.iter().any(|used| std::ptr::eq(*used, issuer)) {
                continue;
            }
            self.tried_count += 1;
            if self.tried_count > ISSUERS_TRIED_MAX {
                break;
            }
            if is_anchor {
                let signed = self.validator.check_signatures(&self.path, issuer);
                let Err(cause) = signed.and_then(|()| self.validator.check(&self.path, issuer)) else {
                    return true;
                };
                self.rejection.get_or_insert(cause);
            } else if self.extend(issuer, next) {
                return true;
            }
        }
        self.path.pop();
        false
    }
}

pub fn is_ca(certificate: &X509Certificate<'_>) -> bool {
    certificate.version.0 == 2
        && certificate.basic_constraints().is_ok_and(|found| found.is_some_and(|it| it.value.ca))
        && certificate.key_usage().is_ok_and(|found| found.is_none_or(|it| it.value.key_cert_sign()))
}

pub fn has_name_constraints(certificate: &X509Certificate<'_>) -> bool {
    extension(certificate, NAME_CONSTRAINTS).is_some()
}

pub fn is_self_issued(certificate: &X509Certificate<'_>) -> bool {
    Name::of(certificate.subject()) == Name::of(certificate.issuer())
}

/// Whether a certificate's authority key identifier, if it has one, allows this issuer.
pub fn fits_authority_key_id(certificate: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
    parsed_extensions(certificate).all(|extension| {
        let ParsedExtension::AuthorityKeyIdentifier(authority) = extension else { return true };
        let has_key = parsed_extensions(issuer).all(|it| match (it, &authority.key_identifier) {
            (ParsedExtension::SubjectKeyIdentifier(own), Some(wanted)) => own.0 == wanted.0,
            _ => true,
        });
        let serial = authority.authority_cert_serial.filter(|_| issuer.version.0 == 2);
        has_key && serial.is_none_or(|serial| BigUint::from_bytes_be(serial) == issuer.serial)
    })
}

/// Checks that the key usage allows acting as a TLS client or server. This applies only to the peer's own
/// certificate, not to its issuers.
pub fn check_usage(own: &X509Certificate<'_>, usage: Usage) -> Result<(), Rejection> {
    let allows = |server, client| if usage == Usage::Server { server } else { client };
    parsed_extensions(own).try_for_each(|extension| match extension {
        ParsedExtension::KeyUsage(it) if !it.digital_signature() => {
            Err(Rejection::Rule("the certificate's key usage lacks digitalSignature"))
        }
        ParsedExtension::ExtendedKeyUsage(it) if !it.any && !allows(it.server_auth, it.client_auth) => {
            Err(CertificateError::InvalidPurpose.into())
        }
        ParsedExtension::NSCertType(it) if !allows(it.ssl_server(), it.ssl_client()) => {
            Err(Rejection::Rule("the certificate's Netscape type does not allow this use"))
        }
        _ => Ok(()),
    })
}

fn check_path_length(
    issuer: &X509Certificate<'_>,
    cas_below: &[&X509Certificate<'_>],
) -> Result<(), Rejection> {
    let count = cas_below.iter().filter(|it| !is_self_issued(it)).count();
    let count_max = issuer.basic_constraints().ok().flatten().and_then(|it| it.value.path_len_constraint);
    if !is_ca(issuer) || count_max.is_some_and(|max| count > max as usize) {
        return Err(Rejection::Rule("an issuer in the chain is not a CA, or its path length is exceeded"));
    }
    Ok(())
}

fn check_form(certificate: &X509Certificate<'_>) -> Result<(), CertificateError> {
    let has_name = certificate.subject().iter().next().is_some()
        || extension(certificate, ALTERNATIVE_NAMES).is_some_and(|it| it.critical);
    // The map cannot be built if an extension occurs twice.
    if !has_name || certificate.extensions_map().is_err() {
        return Err(CertificateError::BadEncoding);
    }
    for extension in certificate.extensions() {
        let must_parse = match last_arc(extension) {
            Some(ALTERNATIVE_NAMES | POLICIES) => extension.critical,
            Some(KEY_USAGE | EXTENDED_KEY_USAGE | BASIC_CONSTRAINTS | NAME_CONSTRAINTS) => true,
            Some(POLICY_MAPPINGS | POLICY_CONSTRAINTS | INHIBIT_ANY_POLICY) => true,
            _ if extension.critical => return Err(CertificateError::UnhandledCriticalExtension),
            _ => false,
        };
        if must_parse && extension.parsed_extension().error().is_some() {
            return Err(CertificateError::BadEncoding);
        }
    }
    Ok(())
}

fn parsed_extensions<'a>(
    certificate: &'a X509Certificate<'_>,
) -> impl Iterator<Item = &'a ParsedExtension<'a>> {
    certificate.extensions().iter().map(|it| it.parsed_extension())
}

fn extension<'a>(certificate: &'a X509Certificate<'_>, arc: u8) -> Option<&'a X509Extension<'a>> {
    certificate.extensions().iter().find(|it| last_arc(it) == Some(arc))
}

fn last_arc(extension: &X509Extension<'_>) -> Option<u8> {
    if let [0x55, 29, arc] = extension.oid.as_bytes() { Some(*arc) } else { None }
}
