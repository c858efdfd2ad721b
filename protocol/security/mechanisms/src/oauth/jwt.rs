//! JSON Web Tokens in compact form (RFC 7515, RFC 7519). Parsing checks neither the signature nor a claim.

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde_json::Value;

/// Writes no padding, and reads with or without.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

pub struct Jwt<'a> {
    /// A JSON object.
    pub header: Value,
    /// A JSON object.
    pub claims: Value,
    /// The text that the signature covers.
    pub signed: &'a str,
    pub signature: Vec<u8>,
}

impl<'a> Jwt<'a> {
    pub fn parse(token: &'a str) -> Result<Self, &'static str> {
        let parse = || {
            let (signed, signature) = token.rsplit_once('.')?;
            let (header, claims) = signed.split_once('.')?;
            let header = object(&decode(header)?)?;
            let claims = object(&decode(claims)?)?;
            Some(Self { header, claims, signed, signature: decode(signature)? })
        };
        let jwt = parse().ok_or("the token is not a JWT")?;
        if jwt.header.get("crit").is_some() {
            Err("the token has a critical header extension")
        } else {
            Ok(jwt)
        }
    }

    #[must_use]
    pub fn algorithm(&self) -> &str {
        self.header["alg"].as_str().unwrap_or_default()
    }
}

/// Encodes a token's header and claims, without the final dot and the signature.
pub(super) fn unsigned(header: &Value, claims: &Value) -> String {
    format!("{}.{}", encode(header.to_string()), encode(claims.to_string()))
}

/// A claim in seconds since 1970, as milliseconds; `None` if it is absent.
pub(super) fn time_ms(claims: &Value, name: &str) -> Result<Option<i64>, String> {
    match &claims[name] {
        Value::Null => Ok(None),
        value => match value.as_f64() {
            Some(seconds) => Ok(Some((seconds * 1000.0).round() as i64)),
            None => Err(format!("the claim {name} is not a number")),
        },
    }
}

pub(super) fn object(bytes: &[u8]) -> Option<Value> {
    serde_json::from_slice(bytes).ok().filter(Value::is_object)
}

pub(super) fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64.encode(bytes)
}

pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text).ok()
}
