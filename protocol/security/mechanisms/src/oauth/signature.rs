//! The signature algorithms of JSON Web Tokens (RFC 7518, RFC 8037).
//!
//! Invariant: a key is used only with the algorithms of its own type, so `none` and HMAC never verify.

use aws_lc_rs::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};

use super::jwks::Material;
use super::jwt::Jwt;

/// Checks the token's signature; `None` if the key does not support the token's algorithm.
pub fn verify(key: &Material, token: &Jwt<'_>) -> Option<bool> {
    let signed = token.signed.as_bytes();
    let result = match key {
        Material::Point { curve, bytes } => {
            let algorithm: &'static dyn VerificationAlgorithm = match (curve.as_str(), token.algorithm()) {
                ("P-256", "ES256") => &signature::ECDSA_P256_SHA256_FIXED,
                ("P-384", "ES384") => &signature::ECDSA_P384_SHA384_FIXED,
                ("P-521", "ES512") => &signature::ECDSA_P521_SHA512_FIXED,
                ("Ed25519", "EdDSA") => &signature::ED25519,
                _ => return None,
            };
            UnparsedPublicKey::new(algorithm, bytes).verify(signed, &token.signature)
        }
        Material::Rsa { n, e } => {
            let parameters = match token.algorithm() {
                "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
                "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
                "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
                "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
                "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
                "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
                _ => return None,
            };
            RsaPublicKeyComponents { n, e }.verify(parameters, signed, &token.signature)
        }
    };
    Some(result.is_ok())
}
