//! A TLS context: the loaded key store, trust store and rules from which sessions are created. Reloading the
//! stores creates a new context, so sessions of the old context cannot be resumed.

use std::ops::RangeInclusive;
use std::sync::{Arc, LazyLock};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::{CipherSuiteCommon, CryptoProvider, aws_lc_rs};
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ClientConnection, ServerConfig, ServerConnection, SignatureAlgorithm, SignatureScheme,
};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion, Tls12CipherSuite};
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::{FromDer, X509Name};

use crate::jvm;
use crate::path::name::Name;
use crate::path::{self, Usage};
use crate::principal::{self, MappingRules};
use crate::replacement::Identity;
use crate::session::Session;
use crate::settings::{ClientAuth, Settings};
use crate::stores::{self, Certificate, KeyEntry};
use crate::verifier::{Trust, Verifier, parse};

#[derive(Debug)]
pub struct Context {
    client: Arc<ClientConfig>,
    /// `None` without a key store.
    server: Option<Arc<ServerConfig>>,
    keys: Arc<Keys>,
    rules: MappingRules,
    verifier: Arc<Verifier>,
    settings: Settings,
    /// One for each key of the key store.
    pub(crate) identities: Vec<Identity>,
    /// When the first of the key store's certificates expires, in seconds since 1970.
    pub expires_at_s: Option<i64>,
    /// When the node's own certificates and the CA certificates that link them to the trust store are valid,
    /// in seconds since 1970.
    pub validity_s: RangeInclusive<i64>,
    /// When all CA certificates that peers may need are valid.
    chain_validity_s: RangeInclusive<i64>,
    /// When an expired CRL starts to reject clients. `None` without CRLs or without `ssl.client.auth`.
    pub crl_expires_at_s: Option<i64>,
    /// Entries of `ssl.enabled.protocols` and `ssl.cipher.suites` that are not supported and are left out.
    pub ignored: Vec<String>,
}

/// The entries of a key store, in the order in which they are preferred.
#[derive(Debug)]
struct Keys(Vec<Arc<CertifiedKey>>);

impl Context {
    /// Reads files, so it must not run on a shard.
    pub fn load(settings: &Settings) -> Result<Self, String> {
        let provider = aws_lc_rs::default_provider();
        let mut keys = Vec::new();
        if let Some(store) = &settings.key_store {
            for entry in stores::keys(store, settings.key_password.as_ref())? {
                keys.push(
                    certified(entry, &provider)
                        .map_err(|cause| format!("{}: {cause}", stores::origin(store)))?,
                );
            }
        }
        keys.sort_by_key(|certified| certified.key.algorithm() == SignatureAlgorithm::RSA);
        Self::with_keys(settings, keys)
    }

    /// The fallback when `settings` fail to load: applies them with the old key store, or else with all the
    /// old stores. So a broken key store does not keep a removed CA or a revoked certificate trusted. Returns
    /// `None` if that changes nothing or fails too.
    #[must_use]
    pub fn load_partly(&self, settings: &Settings) -> Option<Self> {
        let Settings { key_store, key_password, .. } = self.settings.clone();
        let choices = [
            Settings { key_store, key_password, ..settings.clone() },
            settings.with_stores_of(self.settings.clone()),
        ];
        let new = choices.iter().find_map(|settings| Self::with_keys(settings, self.keys.0.clone()).ok())?;
        (new.settings != self.settings || new.verifier.trust() != self.verifier.trust()).then_some(new)
    }

    fn with_keys(settings: &Settings, keys: Vec<Arc<CertifiedKey>>) -> Result<Self, String> {
        let mut ignored = Vec::new();
        let (provider, versions) = provider(settings, &mut ignored)?;
        let expiries =
            keys.iter().filter_map(|it| Some(parse(it.cert.first()?).ok()?.validity().not_after.timestamp()));
        let expires_at_s = expiries.min();
        let verifier =
            Arc::new(Verifier::new(trust(settings)?, settings, provider.signature_verification_algorithms));
        let validity_s = common_validity_s(keys.iter().flat_map(|key| needed_chain(key, &verifier)));
        // Peers use their own copy of a root, and ignore what follows it.
        let chain_validity_s = common_validity_s(keys.iter().flat_map(|key| {
            let chain = key.cert.iter().skip(1).filter_map(|der| parse(der).ok());
            chain.take_while(|it| it.subject() != it.issuer() && !verifier.has_issuer(it.subject()))
        }));
        let identities = keys.iter().filter_map(|it| Identity::of(it.cert.first()?)).collect();
        let keys = Arc::new(Keys(keys));

        let no_suite =
            |_| "ssl.cipher.suites has no suite for the versions in ssl.enabled.protocols".to_owned();
        let client =
            ClientConfig::builder_with_provider(Arc::clone(&provider)).with_protocol_versions(&versions);
        let client = client.map_err(no_suite)?.dangerous().with_custom_certificate_verifier(verifier.clone());
        let mut client = client.with_client_cert_resolver(keys.clone());
        // A resumed handshake would not notice that the server's certificate has expired.
        client.resumption = Resumption::disabled();
        let server = ServerConfig::builder_with_provider(provider).with_protocol_versions(&versions);
        let mut server = server
            .map_err(no_suite)?
            .with_client_cert_verifier(verifier.clone())
            .with_cert_resolver(keys.clone());
        server.ignore_client_order = true;
        if settings.client_auth != ClientAuth::None {
            // Disable session resumption. A resumed handshake checks no certificate and can be resumed again,
            // so an expired client certificate would be accepted forever.
            server.session_storage = Arc::new(NoServerSessionStorage {});
            server.send_tls13_tickets = 0;
        }
        let rules = MappingRules::parse(&settings.mapping_rules);
        Ok(Self {
            server: (!keys.0.is_empty()).then(|| Arc::new(server)),
            client: Arc::new(client),
            keys,
            rules: rules.map_err(|cause| format!("ssl.principal.mapping.rules: {cause}"))?,
            crl_expires_at_s: path::revocation::first_expiry_s(&verifier.trust().crls)
                .filter(|_| settings.client_auth != ClientAuth::None),
            verifier,
            settings: settings.clone(),
            identities,
            expires_at_s,
            validity_s,
            chain_validity_s,
            ignored,
        })
    }

    /// Fails if a listener with this context would accept clients that Kafka rejects because of a JVM option.
    pub fn check_jvm_options(&self) -> Result<(), String> {
        let (provider, versions) = provider(&self.settings, &mut Vec::new())?;
        let suites = provider.cipher_suites.iter().filter(|suite| versions.contains(&suite.version()));
        jvm::Options::of_process().check(&jvm::Listener {
            client_auth: self.settings.client_auth,
            has_crls: !self.settings.crl_files.is_empty(),
            enabled: suites.flat_map(|suite| [suite_name(suite), version_name(suite.version())]).collect(),
        })
    }

    /// Returns the reason if nodes with the same settings would reject this node's certificate because of its
    /// key usage or extended key usage.
    #[must_use]
    pub fn missing_usage(&self) -> Option<&'static str> {
        let lacks = |usage| {
            self.keys.0.iter().filter_map(|it| it.cert.first()).any(|der| {
                !self.verifier.trust().certificates.contains(der)
                    && parse(der).is_ok_and(|own| path::check_usage(&own, usage).is_err())
            })
        };
        if lacks(Usage::Server) {
            return Some("its key usage must allow digitalSignature and serverAuth");
        }
        (self.settings.client_auth != ClientAuth::None && lacks(Usage::Client))
            .then_some("its extended key usage must allow clientAuth, since nodes are clients of each other")
    }

    /// Why peers reject the key store's certificates at this time.
    #[must_use]
    pub fn invalid_at(&self, now_s: i64) -> Option<&'static str> {
        let early = now_s < *self.validity_s.start();
        let early = early.then_some("a certificate in the key store is not valid yet");
        (now_s > *self.validity_s.end()).then_some("a certificate in the key store has expired").or(early)
    }

    /// Whether a CA certificate in the key store's chains is invalid at this time. Peers do not need it if it
    /// is a cross-signed copy of a root that they trust, and their roots are unknown here.
    #[must_use]
    pub fn has_invalid_ca_at(&self, now_s: i64) -> bool {
        !self.chain_validity_s.contains(&now_s)
    }

    /// The server's side of a new connection.
    pub fn accept(&self) -> Result<Session, String> {
        let config =
            self.server.clone().ok_or("neither ssl.keystore.location nor ssl.keystore.key is set")?;
        ServerConnection::new(config).map(|it| Session::new(it.into())).map_err(|error| error.to_string())
    }

    /// The client's side of a new connection to a host name or an IP address.
    pub fn connect(&self, host: &str) -> Result<Session, String> {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.map_err(|_| format!("{host} is not a host name that TLS allows"))?;
        let connection = ClientConnection::new(Arc::clone(&self.client), name);
        connection.map(|it| Session::new(it.into())).map_err(|error| error.to_string())
    }

    /// The client's side for an asynchronous library that runs rustls itself.
    #[must_use]
    pub fn client_config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.client)
    }

    /// Starts the client side of a connection without host name verification.
    pub(crate) fn connect_to_any_host(&self) -> Result<Session, String> {
        let mut config = ClientConfig::clone(&self.client);
        config.dangerous().set_certificate_verifier(Arc::new(self.verifier.without_host_name_check()));
        let name = ServerName::from(std::net::Ipv4Addr::LOCALHOST);
        let connection = ClientConnection::new(Arc::new(config), name);
        connection.map(|it| Session::new(it.into())).map_err(|error| error.to_string())
    }

    /// The settings that this context was loaded from.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The trust store and the key store's own chains, in PEM. A client that trusts them accepts this server,
    /// also where the trust store has only the clients' CA.
    #[must_use]
    pub fn server_trust_pem(&self) -> String {
        let own = self.keys.0.iter().flat_map(|certified| &certified.cert);
        let block = |der| {
            format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der))
        };
        own.chain(&self.verifier.trust().certificates).map(block).collect()
    }

    /// The user name of an accepted session's client; `None` if it has sent no certificate.
    pub fn user(&self, session: &Session) -> Result<Option<String>, String> {
        let Some(der) = session.peer_certificate().filter(|_| self.settings.client_auth != ClientAuth::None)
        else {
            return Ok(None);
        };
        let subject = principal::rfc2253(parse(der).map_err(|error| error.to_string())?.subject());
        let user = self.rules.apply(&subject);
        user.map(Some).ok_or_else(|| format!("no rule of ssl.principal.mapping.rules matches {subject:.200}"))
    }
}

impl Keys {
    fn fitting(&self, schemes: &[SignatureScheme]) -> impl Iterator<Item = &Arc<CertifiedKey>> {
        self.0.iter().filter(move |certified| certified.key.choose_scheme(schemes).is_some())
    }
}

impl ResolvesServerCert for Keys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.fitting(hello.signature_schemes()).next().cloned()
    }
}

impl ResolvesClientCert for Keys {
    /// As in Java, a certificate is sent only if the server names one of its issuers, or names none.
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let names: Vec<Name> =
            issuers.iter().filter_map(|der| Some(Name::of(&X509Name::from_der(der).ok()?.1))).collect();
        let is_named = |der: &Certificate| {
            parse(der).is_ok_and(|it| {
                names.contains(&Name::of(it.issuer())) || names.contains(&Name::of(it.subject()))
            })
        };
        self.fitting(schemes)
            .find(|certified| issuers.is_empty() || certified.cert.iter().any(is_named))
            .cloned()
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}

/// The certificates that peers with this node's trust store need: the chain up to the first one that a
/// trusted CA has issued. If there is none, the peers' roots are unknown, and only the leaf is certain.
fn needed_chain<'a>(key: &'a CertifiedKey, verifier: &Verifier) -> Vec<X509Certificate<'a>> {
    let mut chain: Vec<_> = key.cert.iter().map_while(|der| parse(der).ok()).collect();
    let last = chain.iter().position(|it| verifier.has_issuer(it.issuer())).unwrap_or(0);
    chain.truncate(last + 1);
    chain
}

/// When all of the certificates are valid, in seconds since 1970.
fn common_validity_s<'a>(certificates: impl Iterator<Item = X509Certificate<'a>>) -> RangeInclusive<i64> {
    certificates.fold(i64::MIN..=i64::MAX, |all, certificate| {
        let own = certificate.validity();
        own.not_before.timestamp().max(*all.start())..=own.not_after.timestamp().min(*all.end())
    })
}

/// AWS-LC's algorithms, without a limit on the records of a TLS 1.2 connection.
///
/// rustls uses an AES-GCM key for 2^24 records, which is 4.7 hours at 1,000 responses a second. TLS 1.3 then
/// updates the key. TLS 1.2 cannot, so rustls would close the connection; the JDK keeps it open.
fn crypto_provider() -> CryptoProvider {
    static UNLIMITED: LazyLock<Vec<Tls12CipherSuite>> = LazyLock::new(|| {
        let unlimited = |suite: &SupportedCipherSuite| {
            let SupportedCipherSuite::Tls12(suite) = *suite else { return None };
            let common = CipherSuiteCommon { confidentiality_limit: u64::MAX, ..suite.common };
            Some(Tls12CipherSuite { common, ..*suite })
        };
        aws_lc_rs::ALL_CIPHER_SUITES.iter().filter_map(unlimited).collect()
    });
    let mut provider = aws_lc_rs::default_provider();
    for suite in &mut provider.cipher_suites {
        if let Some(unlimited) = UNLIMITED.iter().find(|it| it.common.suite == suite.suite()) {
            *suite = SupportedCipherSuite::Tls12(unlimited);
        }
    }
    provider
}

fn provider(
    settings: &Settings,
    ignored: &mut Vec<String>,
) -> Result<(Arc<CryptoProvider>, Vec<&'static SupportedProtocolVersion>), String> {
    let mut provider = crypto_provider();
    let suites = provider.cipher_suites.iter().map(|it| (suite_name(it), *it));
    provider.cipher_suites = choose("ssl.cipher.suites", &settings.cipher_suites, suites.collect(), ignored)?;
    let versions = [&TLS13, &TLS12].map(|it| (version_name(it), it)).to_vec();
    let mut versions = choose("ssl.enabled.protocols", &settings.protocols, versions, ignored)?;
    versions.retain(|version| provider.cipher_suites.iter().any(|suite| suite.version() == *version));
    Ok((Arc::new(provider), versions))
}

/// Java names TLS 1.3's suites without the version.
fn suite_name(suite: &SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

fn version_name(version: &SupportedProtocolVersion) -> String {
    if *version == TLS13 { "TLSv1.3" } else { "TLSv1.2" }.to_owned()
}

/// Returns the supported entries of `wanted` in their order, or everything that is supported if `wanted` is
/// empty.
fn choose<T: Copy>(
    key: &str,
    wanted: &[String],
    supported: Vec<(String, T)>,
    ignored: &mut Vec<String>,
) -> Result<Vec<T>, String> {
    let (names, all): (Vec<String>, Vec<T>) = supported.into_iter().unzip();
    ignored.extend(wanted.iter().filter(|name| !names.contains(name)).cloned());
    let chosen: Vec<T> =
        wanted.iter().filter_map(|name| Some(all[names.iter().position(|known| known == name)?])).collect();
    match (wanted.is_empty(), chosen.is_empty()) {
        (true, _) => Ok(all),
        (false, true) => Err(format!("{key} has no supported entry; Corelog has {}", names.join(", "))),
        (false, false) => Ok(chosen),
    }
}

fn certified(
    KeyEntry { key, chain }: KeyEntry,
    provider: &CryptoProvider,
) -> Result<Arc<CertifiedKey>, &'static str> {
    let key = provider.key_provider.load_private_key(key);
    let key = key.map_err(
        |_| "the private key is not RSA of 2048 bits or more, ECDSA (P-256, P-384, P-521) or Ed25519",
    )?;
    let own = parse(chain.first().ok_or("the private key has no certificate")?)
        .map_err(|_| "the certificate is malformed")?;
    if key.public_key().is_some_and(|public| *public != *own.public_key().raw) {
        return Err("the private key does not belong to the first certificate");
    }
    Ok(Arc::new(CertifiedKey::new(chain.clone(), key)))
}

fn trust(settings: &Settings) -> Result<Trust, String> {
    let mut trust = Trust::default();
    for file in &settings.crl_files {
        trust.crls.extend(stores::crls(file)?);
    }
    // A JVM trust store that fails to load is an immediate error only if it is needed to authenticate
    // clients. Otherwise it may never be used.
    let jvm_store = settings.jvm_trust_store.as_ref().filter(|_| settings.client_auth != ClientAuth::None);
    let Some(store) = settings.trust_store.as_ref().or(jvm_store) else {
        return Ok(match jvm::Options::of_process().default_trusted() {
            Ok(certificates) => Trust { certificates, ..trust },
            Err(cause) => Trust { load_error: Some(cause), ..trust },
        });
    };
    let certificates = stores::trusted(store)?;
    match certificates.iter().position(|der| parse(der).is_err()) {
        Some(at) => Err(format!("{}: certificate {} is malformed", stores::origin(store), at + 1)),
        None => Ok(Trust { certificates, ..trust }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// rustls takes the limit of a connection from its negotiated suite, so no records need to be sent.
    #[test]
    fn tls_1_2_has_no_record_limit_on_either_side_and_tls_1_3_still_updates_its_keys() {
        let limits = |suites: Option<&str>| {
            let store = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/server.pem");
            let get = |key: &str| match key {
                "ssl.keystore.location" | "ssl.truststore.location" => Some(store),
                "ssl.cipher.suites" => suites,
                _ => None,
            };
            let context = Context::load(&Settings::of_listener(&get, "A", false).unwrap()).unwrap();
            let server = context.server.as_ref().unwrap().crypto_provider();
            let both = server.cipher_suites.iter().chain(&context.client.crypto_provider().cipher_suites);
            let is_limited = |suite: &SupportedCipherSuite| match suite {
                SupportedCipherSuite::Tls12(suite) => suite.common.confidentiality_limit < u64::MAX,
                SupportedCipherSuite::Tls13(suite) => suite.common.confidentiality_limit < u64::MAX,
            };
            (both.clone().count(), both.filter(|suite| is_limited(suite)).map(suite_name).collect::<Vec<_>>())
        };
        let updated = ["TLS_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256"].repeat(2);
        assert_eq!(limits(None), (18, updated.into_iter().map(String::from).collect()));
        assert_eq!(limits(Some("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256")), (2, Vec::new()));
    }
}
