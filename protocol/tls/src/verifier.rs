//! Decides whether a peer's certificate is trusted, by Java's rules where those differ from the web's.
//!
//! 1. A certificate that is itself in the trust store passes, as in Java also after it has expired.
//! 2. Otherwise webpki decides.
//! 3. Only where webpki objects to version 1, to a CA certificate as the peer's own, or to the extended key usage, [`crate::path`]
//!    decides instead.
//!
//! Then come the key usage and, for a server, its host name. Chains signed with SHA-1 and RSA keys below 2048 bits are rejected.
//! The handshake's signature is checked against the bare public key, since rustls would parse the certificate with webpki again.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;

use crate::hostname;
use crate::path::{self, Usage};
use crate::settings::{ClientAuth, Settings};
use crate::stores::Certificate;

/// The list of CA names in a handshake has a 16-bit length, and Java accepts no handshake message above 32 KiB.
const SUBJECTS_SIZE_MAX: usize = 24 << 10;
/// A chain with more certificates is rejected, as in Java (`jdk.tls.maxCertificateChainLength`).
const CHAIN_COUNT_MAX: usize = 10;
/// Path building tries every order of the intermediates that share a subject. Two allow for a cross-signed or renewed CA.
const SAME_SUBJECT_COUNT_MAX: usize = 2;

#[derive(Clone, Debug)]
pub struct Verifier {
    trusted: Vec<Certificate>,
    /// Those of `trusted` that may issue certificates.
    issuers: Vec<Certificate>,
    anchors: Vec<TrustAnchor<'static>>,
    /// A Java client sends its certificate only if its issuer is among these, or if there are none.
    subjects: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    client_auth: ClientAuth,
    checks_host_name: bool,
}

impl Verifier {
    /// Certificates that cannot be parsed trust nothing.
    pub fn new(
        trusted: Vec<Certificate>,
        settings: &Settings,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Self {
        // As in Java, a trust anchor of version 1 may issue certificates: it has no extensions that could say so.
        let may_issue = |der: &&Certificate| parse(der).is_ok_and(|it| it.version.0 == 0 || path::is_ca(&it));
        let issuers: Vec<Certificate> = trusted.iter().filter(may_issue).cloned().collect();
        let anchors =
            issuers.iter().filter_map(|der| Some(webpki::anchor_from_trusted_cert(der).ok()?.to_owned()));
        let mut subjects: Vec<Vec<u8>> =
            trusted.iter().filter_map(|der| Some(parse(der).ok()?.subject().as_raw().to_vec())).collect();
        if subjects.iter().map(|name| name.len() + 2).sum::<usize>() > SUBJECTS_SIZE_MAX {
            subjects.clear();
        }
        Self {
            anchors: anchors.collect(),
            subjects: subjects.into_iter().map(DistinguishedName::from).collect(),
            issuers,
            trusted,
            algorithms,
            client_auth: settings.client_auth,
            checks_host_name: settings.checks_host_name,
        }
    }

    pub fn trusted(&self) -> &[Certificate] {
        &self.trusted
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
        use webpki::Error as Webpki;
        if chain.len() >= CHAIN_COUNT_MAX {
            return Err(other(&format!("the peer's chain has more than {CHAIN_COUNT_MAX} certificates")));
        }
        let own = parse(der)?;
        if self.trusted.contains(der) {
            return Ok(());
        }
        let chain = intermediates(chain);
        let chain = &chain[..];
        let wanted = match usage {
            Usage::Server => webpki::KeyUsage::server_auth(),
            Usage::Client => webpki::KeyUsage::client_auth(),
        };
        let verdict = webpki::EndEntityCert::try_from(der).and_then(|certificate| {
            certificate
                .verify_for_usage(self.algorithms.all, &self.anchors, chain, now, wanted, None, None)
                .map(drop)
        });
        match verdict {
            Ok(()) => {}
            Err(
                Webpki::UnsupportedCertVersion
                | Webpki::CaUsedAsEndEntity
                | Webpki::RequiredEkuNotFoundContext(_),
            ) => {
                path::verify(&own, chain, &self.issuers, usage, now, self.algorithms.all)?;
            }
            Err(Webpki::CertExpired { .. }) => return Err(CertificateError::Expired.into()),
            Err(Webpki::CertNotValidYet { .. }) => return Err(CertificateError::NotValidYet.into()),
            Err(Webpki::UnknownIssuer) => return Err(CertificateError::UnknownIssuer.into()),
            Err(Webpki::UnsupportedSignatureAlgorithmContext(_)) => {
                return Err(other("the certificate is signed with SHA-1 or another unsupported algorithm"));
            }
            Err(error) => return Err(other(&error.to_string())),
        }
        match own.key_usage() {
            Ok(usage) if usage.as_ref().is_none_or(|usage| usage.value.digital_signature()) => Ok(()),
            _ => Err(other("the certificate's key usage lacks digitalSignature")),
        }
    }

    fn verify_signature(
        &self,
        is_tls13: bool,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let own = parse(der)?;
        let key = own.public_key().raw;
        if is_tls13 {
            return verify_tls13_signature_with_raw_key(
                message,
                &SubjectPublicKeyInfoDer::from(key),
                signed,
                &self.algorithms,
            );
        }
        let of_scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        match of_scheme
            .is_some_and(|(_, algorithms)| path::is_signed(key, message, signed.signature(), algorithms))
        {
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
        // Name constraints are enforced on subject alternative names only, so under them the common name must not count.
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
        self.algorithms.supported_schemes()
    }
}

pub fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(CertificateError::BadEncoding.into()),
    }
}

pub fn other(cause: &str) -> Error {
    let cause: Box<dyn std::error::Error + Send + Sync> = cause.into();
    CertificateError::Other(rustls::OtherError(cause.into())).into()
}

/// The certificates of a peer's chain that a path may use. webpki does not look at an issuer's key usage, so that is done here.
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
