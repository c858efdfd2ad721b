//! The JWT assertion that a client signs to authenticate to the token endpoint (RFC 7523, KIP-1139). The
//! configured files are read again for each assertion.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{self, EcdsaKeyPair, RsaKeyPair};
use serde_json::{Value, json};

use super::{endpoint, jwt};
use crate::options::Options;

const KEY_FILE: &str = "sasl.oauthbearer.assertion.private.key.file";
const TEMPLATE_FILE: &str = "sasl.oauthbearer.assertion.template.file";

pub struct Assertion {
    algorithm: String,
    key_file: String,
    passphrase: Option<String>,
    template_file: Option<String>,
    claims: Value,
    lifetime_s: i64,
    not_before_s: i64,
    has_id: bool,
}

impl Assertion {
    pub fn new(options: Options<'_>) -> Result<Self, String> {
        let claim = |name| Some((name, options.get(&format!("sasl.oauthbearer.assertion.claim.{name}"))?));
        let assertion = Self {
            algorithm: options.get("sasl.oauthbearer.assertion.algorithm").unwrap_or("RS256").to_uppercase(),
            key_file: options.allowed_file(KEY_FILE)?.ok_or_else(|| format!("{KEY_FILE} is not set"))?,
            passphrase: options.owned("sasl.oauthbearer.assertion.private.key.passphrase"),
            template_file: options.allowed_file(TEMPLATE_FILE)?,
            claims: ["aud", "iss", "sub"].into_iter().filter_map(claim).collect(),
            lifetime_s: options.number::<u32>("sasl.oauthbearer.assertion.claim.exp.seconds", 300)?.into(),
            not_before_s: options.number::<u32>("sasl.oauthbearer.assertion.claim.nbf.seconds", 60)?.into(),
            has_id: options.flag("sasl.oauthbearer.assertion.claim.jti.include", false)?,
        };
        assertion.create(0).map(|_| assertion)
    }

    pub fn create(&self, now_s: i64) -> Result<String, String> {
        let mut header = json!({});
        let mut claims = self.claims.clone();
        if let Some(path) = &self.template_file {
            let template = jwt::object(&endpoint::read(TEMPLATE_FILE, path)?);
            let template = template.ok_or_else(|| format!("{TEMPLATE_FILE}: {path} is not a JSON object"))?;
            for (part, target) in [("header", &mut header), ("payload", &mut claims)] {
                for (name, value) in template[part].as_object().into_iter().flatten() {
                    target[name] = value.clone();
                }
            }
        }
        header["alg"] = json!(self.algorithm);
        header["typ"] = json!("JWT");
        for (name, offset_s) in [("iat", 0), ("exp", self.lifetime_s), ("nbf", -self.not_before_s)] {
            claims[name] = json!(now_s + offset_s);
        }
        if self.has_id {
            let mut id = [0; 16];
            aws_lc_rs::rand::fill(&mut id).map_err(|_| "no random bytes for the assertion's jti")?;
            claims["jti"] = json!(jwt::encode(id));
        }
        let pem = endpoint::read(KEY_FILE, &self.key_file)?;
        let signed = tls::private_key(&pem, self.passphrase.as_deref()).and_then(|key| {
            sign(&header, &claims, key.expose())
                .ok_or_else(|| format!("it is not a key for {}", self.algorithm))
        });
        signed.map_err(|cause| format!("{KEY_FILE}: {}: {cause}", self.key_file))
    }
}

pub(super) fn sign(header: &Value, claims: &Value, key: &[u8]) -> Option<String> {
    let unsigned = jwt::unsigned(header, claims);
    let rng = SystemRandom::new();
    let signature = match header["alg"].as_str()? {
        "RS256" => {
            let key = RsaKeyPair::from_pkcs8(key).or_else(|_| RsaKeyPair::from_der(key)).ok()?;
            let mut bytes = vec![0; key.public_modulus_len()];
            key.sign(&signature::RSA_PKCS1_SHA256, &rng, unsigned.as_bytes(), &mut bytes).ok()?;
            jwt::encode(bytes)
        }
        "ES256" => {
            let key =
                EcdsaKeyPair::from_private_key_der(&signature::ECDSA_P256_SHA256_FIXED_SIGNING, key).ok()?;
            jwt::encode(key.sign(&rng, unsigned.as_bytes()).ok()?)
        }
        _ => return None,
    };
    Some(format!("{unsigned}.{signature}"))
}
