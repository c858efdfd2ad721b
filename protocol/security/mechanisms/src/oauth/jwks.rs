//! JSON Web Key Sets (RFC 7517), and the check of a token's signature against one.

use serde_json::Value;

use super::jwt::{self, Jwt};
use super::signature;

/// The most signature checks for one token. Only a token without `kid` has several candidate keys.
const CANDIDATES_COUNT_MAX: usize = 16;

#[derive(Default)]
pub struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    algorithm: Option<String>,
    material: Material,
}

pub(super) enum Material {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    Point { curve: String, bytes: Vec<u8> },
}

impl KeySet {
    /// Leaves out keys that are malformed, of another type, or whose `use` is not accepted.
    pub fn parse(bytes: &[u8], accepts_use: fn(Option<&str>) -> bool) -> Result<Self, &'static str> {
        let set = jwt::object(bytes).unwrap_or_default();
        let keys = set["keys"].as_array().ok_or("it is not a JSON Web Key Set")?;
        Ok(Self(keys.iter().filter(|key| accepts_use(key["use"].as_str())).filter_map(Key::parse).collect()))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn has_key_for(&self, token: &Jwt<'_>) -> bool {
        self.candidates(token).next().is_some()
    }

    pub fn verify(&self, token: &Jwt<'_>) -> Result<(), &'static str> {
        if !self.has_key_for(token) {
            return Err("the JWKS has no key with the token's kid");
        }
        let mut results =
            self.candidates(token).filter_map(|key| key.verify(token)).take(CANDIDATES_COUNT_MAX).peekable();
        results.peek().ok_or("the token's algorithm is not that of its key")?;
        results.any(|is_valid| is_valid).then_some(()).ok_or("the token's signature is wrong")
    }

    fn candidates(&self, token: &Jwt<'_>) -> impl Iterator<Item = &Key> {
        let id = token.header["kid"].as_str();
        self.0.iter().filter(move |key| id.is_none() || key.id.as_deref() == id)
    }
}

impl Key {
    fn parse(key: &Value) -> Option<Self> {
        let text = |name: &str| key[name].as_str();
        // Some identity providers use the standard base64 alphabet instead of the URL-safe one.
        let bytes = |name: &str| jwt::decode(&text(name)?.replace('+', "-").replace('/', "_"));
        let integer =
            |name| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>());
        let point = |size: usize| {
            let padded =
                |name| integer(name).and_then(|it| Some([vec![0; size.checked_sub(it.len())?], it].concat()));
            Some([vec![4], padded("x")?, padded("y")?].concat())
        };
        let on_curve = |bytes| Some(Material::Point { curve: text("crv")?.to_owned(), bytes });
        if key["key_ops"].as_array().is_some_and(|operations| !operations.iter().any(|it| it == "verify")) {
            return None;
        }
        let material = match (text("kty")?, text("crv")) {
            ("RSA", _) => Material::Rsa { n: integer("n")?, e: integer("e")? },
            ("EC", Some("P-256")) => on_curve(point(32)?)?,
            ("EC", Some("P-384")) => on_curve(point(48)?)?,
            ("EC", Some("P-521")) => on_curve(point(66)?)?,
            ("OKP", Some("Ed25519")) => on_curve(bytes("x")?)?,
            _ => return None,
        };
        Some(Self { id: text("kid").map(str::to_owned), algorithm: text("alg").map(str::to_owned), material })
    }

    /// Checks the token's signature; `None` if this key does not support the token's algorithm.
    fn verify(&self, token: &Jwt<'_>) -> Option<bool> {
        if self.algorithm.as_ref().is_some_and(|own| own != token.algorithm()) {
            return None;
        }
        signature::verify(&self.material, token)
    }
}
