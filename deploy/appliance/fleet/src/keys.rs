//! A fleet's keys: Ed25519 for updates, and a certificate for each end of the management port.
//!
//! Invariant: the generated certificates are trusted directly, not through their CA. So a node's certificate
//! is no client certificate, and a node with a wrong clock stays reachable.

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fs::{self, DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use tls::issue::Authority;
use tls::{Context, Settings};

/// The DNS name in every node's certificate. Addresses change, and are unknown when an image is built.
pub const NODE_NAME: &str = "corelog-appliance";
pub const OPERATOR_FILE: &str = "operator.pem";
pub const TRUST_FILE: &str = "nodes.crt";
pub const SIGNING_FILE: &str = "signing.key";
pub const PROPERTIES_FILE: &str = "node.properties";

#[derive(Clone, Debug, PartialEq)]
pub struct PublicKey([u8; 32]);

pub struct SigningKey(Ed25519KeyPair);

impl PublicKey {
    pub fn parse(base64: &str) -> Option<PublicKey> {
        STANDARD.decode(base64).ok()?.try_into().ok().map(PublicKey)
    }

    pub(crate) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, &self.0).verify(message, signature).is_ok()
    }
}

impl SigningKey {
    pub fn load(dir: &Path) -> Result<SigningKey, String> {
        let der = tls::private_key(read(dir, SIGNING_FILE)?.as_bytes(), None).ok();
        let pair = der.and_then(|der| Ed25519KeyPair::from_pkcs8(der.expose()).ok());
        pair.map(SigningKey).ok_or_else(|| format!("{SIGNING_FILE} is not an unencrypted Ed25519 key in PEM"))
    }

    /// In base64.
    pub fn public(&self) -> String {
        STANDARD.encode(self.0.public_key())
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.0.sign(message).as_ref().to_vec()
    }
}

/// Writes new keys into `dir`, and never overwrites a file. `year` is the current one.
pub fn generate(dir: &Path, year: i32) -> Result<(), String> {
    let authority = Authority::new("Corelog fleet", year)?;
    let issue = |name: &str, hosts: &[&str]| {
        authority.issue(name, hosts).map(|pem| String::from_utf8_lossy(pem.expose()).into_owned())
    };
    let operator = issue("operator", &[])?;
    let node = issue(NODE_NAME, &[NODE_NAME])?;
    let signing = SigningKey(Ed25519KeyPair::generate().map_err(|_| "no signing key can be generated")?);
    let der = STANDARD.encode(signing.0.to_pkcs8v1().map_err(|_| "the signing key cannot be encoded")?);
    let continued = |pem: &str| pem.trim().replace('\n', " \\\n  ");
    let properties = format!(
        "\nappliance.update.public.keys={}\nappliance.management.trust={}\nappliance.management.key={}\n",
        signing.public(),
        continued(certificate(&operator)),
        continued(&node)
    );
    let files = [
        (OPERATOR_FILE, operator.as_str()),
        (TRUST_FILE, certificate(&node)),
        (SIGNING_FILE, &format!("-----BEGIN PRIVATE KEY-----\n{der}\n-----END PRIVATE KEY-----\n")),
        (PROPERTIES_FILE, &properties),
    ];
    if let Some((name, _)) = files.iter().find(|(name, _)| dir.join(name).exists()) {
        return Err(format!("{} already exists; keys are never overwritten", dir.join(name).display()));
    }
    let write = |(name, text): &(&str, &str)| {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(dir.join(name))?;
        file.write_all(text.as_bytes()).and_then(|()| file.sync_all())
    };
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.and_then(|()| files.iter().try_for_each(write)).map_err(|it| format!("{}: {it}", dir.display()))
}

/// TLS settings from PEM texts. `key` also has its certificate. An empty `trust` stands for the public CAs.
pub fn settings(key: &str, trust: &str) -> Result<Settings, String> {
    let get = |name: &str| match name {
        "ssl.keystore.key" => Some(key),
        // The two values are concatenated, and text outside PEM blocks is ignored.
        "ssl.keystore.certificate.chain" if !key.is_empty() => Some("above"),
        "ssl.truststore.certificates" => Some(trust),
        "ssl.client.auth" => Some("required"),
        _ => None,
    };
    Settings::of_listener(&get, "management", false)
}

/// The context of either end of the management port. Each text comes after the name that errors give it.
pub fn context(key: (&str, &str), trust: (&str, &str)) -> Result<Context, String> {
    if let Some((name, _)) = [key, trust].iter().find(|(_, pem)| pem.trim().is_empty()) {
        return Err(format!("{name} is empty"));
    }
    Context::load(&settings(key.1, trust.1)?)
        .map_err(|it| it.replace("ssl.keystore.key", key.0).replace("ssl.truststore.certificates", trust.0))
}

pub(crate) fn read(dir: &Path, name: &str) -> Result<String, String> {
    fs::read_to_string(dir.join(name)).map_err(|error| format!("{}: {error}", dir.join(name).display()))
}

fn certificate(key_store: &str) -> &str {
    &key_store[key_store.find("-----BEGIN CERTIFICATE").expect("the certificate follows the key")..]
}
