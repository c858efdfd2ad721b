//! Validates a token's claims and extracts the user. It reads no clock and checks no signature.

use serde_json::Value;

use super::filter::Filter;
use super::jwt::time_ms;

/// The rules for validating a token's claims. The `exp` claim is always required.
#[derive(Default)]
pub struct Rules {
    /// The clock skew that is tolerated when the `exp` claim is checked.
    pub expiry_skew_ms: i64,
    /// The clock skew that is tolerated when the `nbf` claim is checked.
    pub start_skew_ms: i64,
    pub requires_issued_at: bool,
    pub issuer: Option<String>,
    /// The token's `aud` claim must contain one of these audiences. An empty list disables the check.
    pub audiences: Vec<String>,
    /// The value that `typ`, or else `token_type`, must have.
    pub token_type: Option<String>,
    /// `oauth.custom.claim.check`.
    pub filter: Option<Filter>,
    /// The claims that may hold the user name. The first that is present in the token is used.
    pub users: Vec<UserClaim>,
    /// Whether a number can be a user name.
    pub has_numeric_users: bool,
}

pub struct UserClaim {
    /// The path to the claim, as the keys of nested JSON objects.
    pub path: Vec<String>,
    pub prefix: String,
    /// Whether the user name is trimmed as by Java's `trim`, which keeps Unicode spaces. Trimming more than
    /// Kafka or Strimzi would map two different users to the same name.
    pub is_trimmed: bool,
}

impl UserClaim {
    pub fn new(name: &str) -> Self {
        Self { path: vec![name.to_owned()], prefix: String::new(), is_trimmed: true }
    }
}

impl Rules {
    /// Returns when the token expires.
    pub fn check(&self, claims: &Value, now_ms: i64) -> Result<i64, String> {
        let expires_at_ms = time_ms(claims, "exp")?.ok_or("the token has no claim exp")?;
        let audiences = claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
        let token_type = claims["typ"].as_str().or(claims["token_type"].as_str());
        let cause = if now_ms - self.expiry_skew_ms >= expires_at_ms {
            "the token has expired"
        } else if time_ms(claims, "nbf")?.is_some_and(|start| now_ms + self.start_skew_ms < start) {
            "the token is not valid yet"
        } else if time_ms(claims, "iat")?.is_none() && self.requires_issued_at {
            "the token has no claim iat"
        } else if self.issuer.as_ref().is_some_and(|issuer| claims["iss"] != *issuer) {
            "the token's issuer is not the expected one"
        } else if !self.audiences.is_empty()
            && !self.audiences.iter().any(|own| audiences.iter().any(|it| it == own))
        {
            "the token's audience is not the expected one"
        } else if self.token_type.as_deref().is_some_and(|own| token_type != Some(own)) {
            "the token's type is not the expected one"
        } else if self.filter.as_ref().is_some_and(|filter| !filter.accepts(claims)) {
            "the token's claims do not pass oauth.custom.claim.check"
        } else {
            return Ok(expires_at_ms);
        };
        Err(cause.to_owned())
    }

    pub fn user(&self, claims: &Value) -> Result<String, String> {
        let user = self.users.iter().find_map(|UserClaim { path, prefix, is_trimmed }| {
            let name = match path.iter().fold(claims, |value, name| &value[name]) {
                Value::String(name) => name.trim_matches(|c| *is_trimmed && c <= ' ').to_owned(),
                Value::Number(number) if self.has_numeric_users => number.to_string(),
                _ => return None,
            };
            (!name.is_empty()).then(|| format!("{prefix}{name}"))
        });
        user.ok_or_else(|| {
            let names: Vec<String> = self.users.iter().map(|user| user.path.join(".")).collect();
            format!("the token has no claim {}", names.join(" or "))
        })
    }
}
