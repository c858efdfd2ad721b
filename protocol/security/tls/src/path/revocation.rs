//! Certificate revocation lists (RFC 5280, 5) from `corelog.ssl.crl.location`. Nothing is fetched.
//!
//! Invariants:
//! - a CRL applies only if the certificate's issuer has signed it; that signature is not checked for
//!   certificates that are in the trust store;
//! - a listed certificate is rejected, also after the CRL has expired;
//! - every certificate in a client's path needs a CRL that covers it and has not expired, as in Java.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use rustls::CertificateError;
use x509_parser::asn1_rs::{Any, BitString, FromDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{DistributionPointName, ParsedExtension};
use x509_parser::num_bigint::BigUint;
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::x509::AlgorithmIdentifier;

use super::name::Name;
use super::{IsSigned, Rejection, Usage, Validator, is_ca, parsed_extensions};

/// The clock skew that Java tolerates when it checks a CRL's dates.
const CLOCK_SKEW_S: i64 = 15 * 60;
/// The most public keys for which a CRL caches the result of its signature check.
const SIGNERS_COUNT_MAX: usize = 16;

#[derive(Debug)]
pub struct Crl {
    der: Vec<u8>,
    issuer: Name,
    serials: BTreeSet<BigUint>,
    /// `thisUpdate` and `nextUpdate`, in seconds since 1970.
    issued_at_s: i64,
    expires_at_s: i64,
    scope: Scope,
    authority_key_id: Option<Vec<u8>>,
    /// Caches the result of the signature check by public key, since each check hashes the whole CRL. The
    /// check cannot be done at load time, because an intermediate CA's key arrives only in a handshake.
    signers: Mutex<BTreeMap<Vec<u8>, bool>>,
}

/// Which of the issuer's certificates a CRL covers. The default is all.
#[derive(Debug, Default, PartialEq)]
struct Scope {
    omits_cas: bool,
    omits_users: bool,
    distribution_point: Option<Vec<String>>,
}

impl Crl {
    pub fn parse(der: &[u8]) -> Result<Self, &'static str> {
        const UNSUPPORTED: &str = "only complete CRLs are supported, not delta, indirect or per-reason ones";
        let Ok(([], list)) = CertificateRevocationList::from_der(der) else {
            return Err("a CRL is malformed");
        };
        let mut scope = Scope::default();
        let mut authority_key_id = None;
        for extension in list.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::IssuingDistributionPoint(it) => {
                    if it.indirect_crl || it.only_some_reasons.is_some() || it.only_contains_attribute_certs {
                        return Err(UNSUPPORTED);
                    }
                    scope = Scope {
                        omits_cas: it.only_contains_user_certs,
                        omits_users: it.only_contains_ca_certs,
                        distribution_point: it.distribution_point.as_ref().map(full_names),
                    };
                }
                _ if extension.critical => return Err(UNSUPPORTED),
                ParsedExtension::AuthorityKeyIdentifier(it) => {
                    authority_key_id = it.key_identifier.as_ref().map(|id| id.0.to_vec());
                }
                _ => {}
            }
        }
        Ok(Self {
            der: der.to_vec(),
            issuer: Name::of(list.issuer()),
            serials: list.iter_revoked_certificates().map(|it| it.serial().clone()).collect(),
            issued_at_s: list.last_update().timestamp(),
            expires_at_s: list.next_update().ok_or("a CRL has no nextUpdate")?.timestamp(),
            scope,
            authority_key_id,
            signers: Mutex::default(),
        })
    }

    /// Whether this CRL lists the certificate's issuer name and serial number. The CRL's signature is not
    /// checked.
    pub fn lists(&self, certificate: &X509Certificate<'_>) -> bool {
        self.serials.contains(&certificate.serial) && self.issuer == Name::of(certificate.issuer())
    }

    fn is_signed_by(&self, issuer: &X509Certificate<'_>, is_signed: IsSigned) -> bool {
        let key = issuer.public_key();
        // Splits the outer sequence only: a CRL may have a hundred thousand entries.
        let verify = || {
            let fields = Any::from_der(&self.der).ok()?.1.data;
            let (rest, _) = Any::from_der(fields).ok()?;
            let message = &fields[..fields.len() - rest.len()];
            let (rest, algorithm) = AlgorithmIdentifier::from_der(rest).ok()?;
            let (_, signature) = BitString::from_der(rest).ok()?;
            Some(is_signed(key, &algorithm, message, &signature.data))
        };
        let mut signers = self.signers.lock().unwrap_or_else(PoisonError::into_inner);
        if signers.len() > SIGNERS_COUNT_MAX {
            signers.clear();
        }
        *signers.entry(key.raw.to_vec()).or_insert_with(|| verify() == Some(true))
    }
}

impl PartialEq for Crl {
    fn eq(&self, other: &Self) -> bool {
        self.der == other.der
    }
}

impl Scope {
    fn covers(&self, certificate: &X509Certificate<'_>) -> bool {
        let is_omitted = if is_ca(certificate) { self.omits_cas } else { self.omits_users };
        let points = parsed_extensions(certificate).flat_map(|extension| match extension {
            ParsedExtension::CRLDistributionPoints(it) => &it.points[..],
            _ => &[],
        });
        let mut names = points.filter_map(|it| it.distribution_point.as_ref()).flat_map(full_names);
        !is_omitted
            && self.distribution_point.as_ref().is_none_or(|own| names.any(|name| own.contains(&name)))
    }
}

/// The earliest expiry among the CRLs that are not superseded by a newer CRL, in seconds since 1970.
pub fn first_expiry_s(crls: &[Crl]) -> Option<i64> {
    let replaces = |new: &Crl, old: &Crl| {
        new.expires_at_s > old.expires_at_s
            && (&new.issuer, &new.authority_key_id, &new.scope)
                == (&old.issuer, &old.authority_key_id, &old.scope)
    };
    crls.iter().filter(|old| !crls.iter().any(|new| replaces(new, old))).map(|crl| crl.expires_at_s).min()
}

/// Checks a certificate for revocation. Its issuer is `intermediate` if given, and otherwise `anchor`.
pub(super) fn check(
    validator: &Validator<'_>,
    certificate: &X509Certificate<'_>,
    intermediate: Option<&X509Certificate<'_>>,
    anchor: &X509Certificate<'_>,
) -> Result<(), Rejection> {
    if validator.crls.is_empty() {
        return Ok(());
    }
    let issuer = intermediate.unwrap_or(anchor);
    let name = Name::of(issuer.subject());
    let is_of_issuer = |crl: &&Crl| crl.issuer == name && crl.is_signed_by(issuer, validator.is_signed);
    let crls: Vec<&Crl> = validator.crls.iter().filter(is_of_issuer).collect();
    if crls.iter().any(|crl| crl.lists(certificate)) {
        return Err(CertificateError::Revoked.into());
    }
    let key_usage = intermediate.and_then(|it| it.key_usage().ok()?);
    let issued = crls.iter().filter(|crl| crl.issued_at_s - CLOCK_SKEW_S <= validator.now_s);
    match issued.filter(|crl| crl.scope.covers(certificate)).map(|crl| crl.expires_at_s).max() {
        _ if validator.usage == Usage::Server => Ok(()),
        _ if key_usage.is_some_and(|it| !it.value.crl_sign()) => {
            Err(Rejection::Rule("the key usage of a CA in the chain does not allow it to sign a CRL"))
        }
        Some(at) if at >= validator.now_s - CLOCK_SKEW_S => Ok(()),
        Some(_) => {
            Err(Rejection::Rule("the CRL of a CA in the chain has expired (corelog.ssl.crl.location)"))
        }
        None => Err(Rejection::Rule(
            "a CA in the chain has no CRL in corelog.ssl.crl.location, or it is not valid yet",
        )),
    }
}

fn full_names(point: &DistributionPointName<'_>) -> Vec<String> {
    match point {
        DistributionPointName::FullName(names) => names.iter().map(ToString::to_string).collect(),
        DistributionPointName::NameRelativeToCRLIssuer(_) => Vec::new(),
    }
}
