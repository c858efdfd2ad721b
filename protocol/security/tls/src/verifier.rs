//! Decides whether a peer's certificate is trusted, by Java's rules where those differ from the Web PKI's.
//!
//! 1. A certificate that is itself in the trust store passes, as in Java also after it has expired.
//! 2. Otherwise webpki builds and verifies a path, and [`crate::path`] adds the rules that only Java has.
//! 3. Where the Web PKI profile allows no path, [`crate::path`] searches for one that Java accepts.
//!
//! After that, a server's host name is verified. Chains signed with SHA-1 and RSA keys below 2048 bits are
//! rejected. The handshake's signature is checked against the bare public key, since rustls would parse the
//! certificate with webpki again.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::{FromDer, X509Name};

use crate::path::name::Name;
use crate::path::revocation::Crl;
use crate::path::{self, Rejection, Usage, Validator};
use crate::settings::{ClientAuth, Settings};
use crate::stores::Certificate;
use crate::{hostname, signature};

/// The list of CA names in a handshake has a 16-bit length, and Java accepts no handshake message above 32
/// KiB.
const SUBJECTS_SIZE_MAX: usize = 24 << 10;
/// A chain with more certificates is rejected, as in Java (`jdk.tls.maxCertificateChainLength`).
pub const CHAIN_COUNT_MAX: usize = 10;
/// Path building tries every order of the intermediates that share a subject. Two allow for a cross-signed or
/// renewed CA.
const SAME_SUBJECT_COUNT_MAX: usize = 2;

/// The contents of the trust store and of the CRL files.
#[derive(Default, PartialEq, Debug)]
pub struct Trust {
    pub certificates: Vec<Certificate>,
    pub crls: Vec<Crl>,
    /// The error from loading the JVM's trust store. If set, every peer is rejected with this error.
    pub load_error: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Verifier {
    trust: Arc<Trust>,
    /// The trusted certificates that may issue others, with their subjects.
    issuers: Vec<(Name, Certificate)>,
    anchors: Vec<TrustAnchor<'static>>,
    /// A Java client sends its certificate only if its issuer is among these, or if there are none.
    subjects: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    client_auth: ClientAuth,
    checks_host_name: bool,
}

impl Verifier {
    /// Trust store certificates that cannot be parsed are not used as trust anchors.
    pub fn new(trust: Trust, settings: &Settings, algorithms: WebPkiSupportedAlgorithms) -> Self {
        // As in Java, a trust anchor of version 1 may issue certificates: it has no extensions that could say
        // so.
        let as_issuer = |der: &Certificate| {
            let certificate = parse(der).ok().filter(|it| it.version.0 < 2 || path::is_ca(it))?;
            Some((Name::of(certificate.subject()), der.clone()))
        };
        let trusted = &trust.certificates;
        let issuers: Vec<_> = trusted.iter().filter_map(as_issuer).collect();
        let anchors = issuers
            .iter()
            .filter_map(|(_, der)| Some(webpki::anchor_from_trusted_cert(der).ok()?.to_owned()));
        let mut subjects: Vec<Vec<u8>> =
            trusted.iter().filter_map(|der| Some(parse(der).ok()?.subject().as_raw().to_vec())).collect();
        if subjects.iter().map(|name| name.len() + 2).sum::<usize>() > SUBJECTS_SIZE_MAX {
            subjects.clear();
        }
        Self {
            anchors: anchors.collect(),
            subjects: subjects.into_iter().map(DistinguishedName::from).collect(),
            issuers,
            trust: Arc::new(trust),
            algorithms,
            client_auth: settings.client_auth,
            checks_host_name: settings.checks_host_name,
        }
    }

    pub fn trust(&self) -> &Trust {
        &self.trust
    }

    /// Whether a trusted CA has this subject.
    pub fn has_issuer(&self, subject: &X509Name<'_>) -> bool {
        let subject = Name::of(subject);
        self.issuers.iter().any(|(name, _)| *name == subject)
    }

    pub fn without_host_name_check(&self) -> Self {
        Self { checks_host_name: false, ..self.clone() }
    }

    fn verify(
        &self,
        der: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<(), Error> {
        if let Some(cause) = &self.trust.load_error {
            return Err(other(cause));
        }
        if chain.len() >= CHAIN_COUNT_MAX {
            return Err(other(&format!("the peer's chain has more than {CHAIN_COUNT_MAX} certificates")));
        }
        let own = parse(der)?;
        let crls = &self.trust.crls;
        if self.trust.certificates.contains(der) {
            let is_revoked = crls.iter().any(|crl| crl.lists(&own));
            return if is_revoked { Err(CertificateError::Revoked.into()) } else { Ok(()) };
        }
        let now_s = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let validator = Validator { usage, now_s, crls, is_signed: signature::is_signed };
        let chain = intermediates(chain);
        let parsed: Vec<_> = chain.iter().filter_map(|der| parse(der).ok()).collect();
        let names: Vec<Name> = parsed.iter().chain([&own]).map(|it| Name::of(it.issuer())).collect();
        let anchors = self.issuers.iter().filter(|(subject, _)| names.contains(subject));
        let anchors: Vec<_> = anchors.filter_map(|(_, der)| parse(der).ok()).collect();

        let by_webpki = || {
            let wanted = match usage {
                Usage::Server => webpki::KeyUsage::server_auth(),
                Usage::Client => webpki::KeyUsage::client_auth(),
            };
            let peer = webpki::EndEntityCert::try_from(der).ok()?;
            let found = peer
                .verify_for_usage(self.algorithms.all, &self.anchors, &chain, now, wanted, None, None)
                .ok()?;
            let mut path = vec![&own];
            for issuer in found.intermediate_certificates() {
                path.push(parsed.iter().find(|it| *it.as_raw() == *issuer.der())?);
            }
            let anchor = anchors.iter().find(|it| {
                webpki::anchor_from_trusted_cert(&it.as_raw().into()).is_ok_and(|it| it == *found.anchor())
            });
            validator.check(&path, anchor?).ok()
        };
        if by_webpki().is_some() {
            return Ok(());
        }
        validator.search(&own, &parsed, &anchors).map_err(|rejection| match rejection {
            Rejection::Standard(error) => error.into(),
            Rejection::Rule(cause) => other(cause),
        })
    }

    fn verify_signature(
        &self,
        is_tls13: bool,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let own = parse(der)?;
        let key = SubjectPublicKeyInfoDer::from(own.public_key().raw);
        let bytes = signed.signature();
        let is_valid =
            match signature::is_signed_with_pss_key(own.public_key(), signed.scheme, message, bytes) {
                Some(is_valid) => is_valid,
                None if is_tls13 => {
                    return verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms);
                }
                None => {
                    let of_scheme =
                        self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
                    let mut algorithms = of_scheme.flat_map(|(_, algorithms)| *algorithms);
                    webpki::RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
                        algorithms.any(|it| key.verify_signature(*it, message, bytes).is_ok())
                    })
                }
            };
        match is_valid {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(der, chain, Usage::Server, now)?;
        // Name constraints are not applied to every common name, such as one with `*`. So if any CA has name
        // constraints, host name verification must not fall back to the common name.
        let is_constrained = || {
            self.anchors.iter().any(|anchor| anchor.name_constraints.is_some())
                || chain.iter().any(|der| parse(der).map_or(true, |it| path::has_name_constraints(&it)))
        };
        if self.checks_host_name && !hostname::matches(&parse(der)?, name, !is_constrained()) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(false, message, der, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(true, message, der, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Verifier {
    fn offer_client_auth(&self) -> bool {
        self.client_auth != ClientAuth::None
    }

    fn client_auth_mandatory(&self) -> bool {
        self.client_auth == ClientAuth::Required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(der, chain, Usage::Client, now).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(false, message, der, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(true, message, der, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        [&self.algorithms.supported_schemes()[..], &signature::PSS_KEY_SCHEMES].concat()
    }
}

pub fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(CertificateError::BadEncoding.into()),
    }
}

fn other(cause: &str) -> Error {
    let cause: Box<dyn std::error::Error + Send + Sync> = cause.into();
    CertificateError::Other(rustls::OtherError(cause.into())).into()
}

/// The certificates of a peer's chain that a path may use. webpki does not look at an issuer's key usage, so
/// that is done here.
fn intermediates<'a>(chain: &[CertificateDer<'a>]) -> Vec<CertificateDer<'a>> {
    let mut subjects: Vec<Vec<u8>> = Vec::new();
    let mut kept = Vec::new();
    for der in chain {
        let Some(certificate) = parse(der).ok().filter(path::is_ca) else { continue };
        let subject = certificate.subject().as_raw().to_vec();
        if subjects.iter().filter(|known| **known == subject).count() < SAME_SUBJECT_COUNT_MAX {
            subjects.push(subject);
            kept.push(der.clone());
        }
    }
    kept
}
