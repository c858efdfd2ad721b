//! The section `httpServer` of a rule file: the port's user and TLS.
//!
//! Invariants:
//! - a key of `authentication` or `ssl` that is not understood is an error, so the port stays closed;
//! - one password is hashed at a time, and not on the admin server's thread.

use super::yaml::{Node, Remark};
use aws_lc_rs::{digest, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use metadata::config::Props;
use security::secret::Secret;
use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};
use tokio::sync::Mutex;

const ITERATIONS_MAX: u32 = 10_000_000;

#[derive(Default)]
pub struct HttpServer {
    pub user: Option<User>,
    /// Under the names of Kafka's configs.
    pub tls: Option<Props>,
}

pub struct User {
    name: Secret,
    /// Known from the start unless the file has a hash, and then from the first request that has it.
    password: OnceLock<Secret>,
    hash: Option<Arc<Mutex<Hash>>>,
}

struct Hash {
    algorithm: Algorithm,
    salt: String,
    bytes: Secret,
}

enum Algorithm {
    Digest(&'static digest::Algorithm),
    Pbkdf2(pbkdf2::Algorithm, NonZeroU32),
}

impl HttpServer {
    pub fn read(root: &Node) -> Result<Self, Remark> {
        let Some(server) = root.get("httpServer") else { return Ok(Self::default()) };
        check_keys(server, "httpServer", "authentication ssl threads metrics")?;
        // A section without content still asks for security.
        let section = |key: &str| {
            let entries = server.entries("httpServer").unwrap_or_default();
            entries.iter().rev().find(|(other, _)| other == key).map(|(_, node)| node)
        };
        Ok(Self {
            user: section("authentication").map(User::read).transpose()?,
            tls: section("ssl").map(read_tls).transpose()?,
        })
    }
}

impl User {
    fn read(authentication: &Node) -> Result<Self, Remark> {
        check_keys(authentication, "authentication", "basic")?;
        let basic = authentication.get("basic").ok_or_else(|| authentication.remark("basic is missing"))?;
        check_keys(basic, "basic", "username password passwordHash algorithm salt iterations keyLength")?;
        let required =
            |key: &str| resolved(basic, key)?.ok_or_else(|| basic.remark(format!("{key} is missing")));
        let pbkdf2 = |algorithm, iterations_default: &str| {
            let iterations = basic.text_of("iterations")?.unwrap_or(iterations_default).parse::<NonZeroU32>();
            let iterations = iterations.ok().filter(|count| count.get() <= ITERATIONS_MAX);
            let wrong = || basic.remark(format!("iterations must be from 1 to {ITERATIONS_MAX}"));
            iterations.map(|count| Algorithm::Pbkdf2(algorithm, count)).ok_or_else(wrong)
        };
        let name = Secret::new(required("username")?);
        let algorithm = match basic.text_of("algorithm")?.unwrap_or("plaintext") {
            text if text.eq_ignore_ascii_case("plaintext") => {
                return Ok(Self { name, password: Secret::new(required("password")?).into(), hash: None });
            }
            "SHA-1" => Algorithm::Digest(&digest::SHA1_FOR_LEGACY_USE_ONLY),
            "SHA-256" => Algorithm::Digest(&digest::SHA256),
            "SHA-512" => Algorithm::Digest(&digest::SHA512),
            "PBKDF2WithHmacSHA1" => pbkdf2(pbkdf2::PBKDF2_HMAC_SHA1, "1300000")?,
            "PBKDF2WithHmacSHA256" => pbkdf2(pbkdf2::PBKDF2_HMAC_SHA256, "600000")?,
            "PBKDF2WithHmacSHA512" => pbkdf2(pbkdf2::PBKDF2_HMAC_SHA512, "210000")?,
            _ => return Err(basic.remark("the algorithm is not supported")),
        };
        let bytes = from_hex(&required("passwordHash")?.replace(':', "")).filter(|it| it.len() >= 8);
        let bytes =
            bytes.ok_or_else(|| basic.remark("passwordHash must be at least 8 bytes in hexadecimal"))?;
        let hash = Hash { algorithm, salt: required("salt")?, bytes: Secret::new(bytes) };
        Ok(Self { name, password: OnceLock::new(), hash: Some(Arc::new(Mutex::new(hash))) })
    }

    /// Checks an `Authorization` header.
    pub async fn accepts(&self, header: &[u8]) -> bool {
        let Some((name, password)) = credentials(header) else { return false };
        if let (None, Some(hash)) = (self.password.get(), &self.hash) {
            let hash = Arc::clone(hash).lock_owned().await;
            let candidate = password.clone();
            let is_right = tokio::task::spawn_blocking(move || hash.is_of(candidate.expose()));
            if is_right.await.unwrap_or(false) {
                let _ = self.password.set(password.clone());
            }
        }
        (self.name == name) & (self.password.get() == Some(&password))
    }
}

impl Hash {
    fn is_of(&self, password: &[u8]) -> bool {
        let salt = self.salt.as_bytes();
        match self.algorithm {
            Algorithm::Digest(algorithm) => {
                Secret::new(digest::digest(algorithm, &[salt, b":", password].concat()).as_ref())
                    == self.bytes
            }
            // HMAC pads its key with zeros, so such a password would pass, and be remembered as the right
            // one.
            Algorithm::Pbkdf2(..) if password.ends_with(&[0]) => false,
            Algorithm::Pbkdf2(algorithm, iterations) => {
                pbkdf2::verify(algorithm, iterations, salt, password, self.bytes.expose()).is_ok()
            }
        }
    }
}

fn credentials(header: &[u8]) -> Option<(Secret, Secret)> {
    let (scheme, token) = header.split_at_checked("Basic ".len())?;
    let text = STANDARD.decode(token.trim_ascii()).ok().filter(|_| scheme.eq_ignore_ascii_case(b"Basic "))?;
    let colon = text.iter().position(|byte| *byte == b':')?;
    Some((Secret::new(&text[..colon]), Secret::new(&text[colon + 1..])))
}

/// `certificate.alias` is not read: the key store's first key is served.
fn read_tls(ssl: &Node) -> Result<Props, Remark> {
    check_keys(ssl, "ssl", "keyStore trustStore certificate mutualTLS protocols ciphers")?;
    let mut props = Props::new();
    for (section, store) in [("keyStore", "keystore"), ("trustStore", "truststore")] {
        let Some(node) = ssl.get(section) else { continue };
        check_keys(node, section, "filename type password")?;
        for (key, own) in [("filename", "location"), ("type", "type"), ("password", "password")] {
            props.extend(resolved(node, key)?.map(|value| (format!("ssl.{store}.{own}"), value)));
        }
    }
    for (key, own) in [("protocols", "ssl.enabled.protocols"), ("ciphers", "ssl.cipher.suites")] {
        props.extend(ssl.text_of(key)?.map(|value| (own.to_owned(), value.to_owned())));
    }
    if ssl.flag("mutualTLS")? {
        props.insert("ssl.client.auth".to_owned(), "required".to_owned());
    }
    Ok(props)
}

fn check_keys(node: &Node, what: &str, known: &str) -> Result<(), Remark> {
    match node.unknown(what, known)?.first() {
        // The key is not quoted, since `password:secret` without a blank can be one.
        Some((_, value)) => Err(value.remark(format!("{what} supports only {}", known.replace(' ', ", ")))),
        None => Ok(()),
    }
}

/// A value that is not blank. `${NAME}` is an environment variable.
fn resolved(node: &Node, key: &str) -> Result<Option<String>, Remark> {
    let Some(text) = node.text_of(key)?.filter(|text| !text.trim().is_empty()) else { return Ok(None) };
    let Some(name) = text.trim().strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) else {
        return Ok(Some(text.to_owned()));
    };
    match std::env::var(name.trim()).unwrap_or_default().trim() {
        "" => Err(node.get(key).unwrap_or(node).remark(format!("the variable in {key} has no value"))),
        value => Ok(Some(value.to_owned())),
    }
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok()).collect()
}
