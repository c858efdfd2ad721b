//! The parsers of OAUTHBEARER and GSSAPI. Their sources are included, so that the target builds without a
//! cryptography library.
#![no_main]
#![allow(dead_code)]

#[path = "../../security/mechanisms/src/oauth/jwks.rs"]
mod jwks;
#[path = "../../security/mechanisms/src/oauth/jwt.rs"]
mod jwt;
#[path = "../../security/mechanisms/src/oauth/message.rs"]
mod message;
#[path = "../../security/mechanisms/src/kerberos/rules.rs"]
mod rules;

/// Replaces the real signature module, and treats every signature as invalid.
mod signature {
    pub fn verify(_: &crate::jwks::Material, _: &crate::jwt::Jwt<'_>) -> Option<bool> {
        Some(false)
    }
}

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    if let Some(initial) = message::Initial::parse(bytes) {
        assert!(message::Initial::parse(&initial.encode()).as_ref() == Some(&initial));
    }
    let text = String::from_utf8_lossy(bytes);
    let (first, second) = text.split_once('\n').unwrap_or((text.as_ref(), ""));
    let keys = jwks::KeySet::parse(first.as_bytes(), |_| true).unwrap_or_default();
    if let Ok(token) = jwt::Jwt::parse(second) {
        assert!(keys.verify(&token).is_err());
        let _ = jwt::time_ms(&token.claims, "exp");
    }
    if let Ok(user) = rules::Rules::parse(first, Some("A".into())).and_then(|rules| rules.apply(second)) {
        assert!(!user.is_empty() && !user.contains(['/', '@']));
    }
});
