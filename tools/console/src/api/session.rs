//! The session, and the body of a failed request.

#[cfg(test)]
use crate::call::Kind;
use serde::{Deserialize, Serialize};

/// `GET session` returns it whether or not a user is signed in, and so does `DELETE session`.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "camelCase", default)]
pub struct Session {
    pub state: SessionState,
    /// Why the state is `unsupported` or `controller`.
    pub notice: Option<String>,
    pub user: Option<String>,
    /// What the listener offers; the first is the default. Empty without sign-in.
    #[cfg_attr(test, ts(as = "Vec<Mechanism>"))]
    pub mechanisms: Vec<String>,
    /// It changes with every sign-in and sign-out.
    pub csrf_token: String,
    /// False unless `corelog.console.changes` is true.
    pub changes_allowed: bool,
    /// Whether ACLs may restrict the user. If not, `GET permissions` is not needed.
    pub has_acls: bool,
    pub node_id: i32,
    pub cluster_id: String,
    pub version: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum SessionState {
    /// The cluster has no sign-in.
    #[default]
    Open,
    /// Other routes return 401.
    SignedOut,
    SignedIn,
    /// The console cannot reach the cluster as a user.
    Unsupported,
    /// A controller-only node, where only the `node/` routes work.
    Controller,
}

/// `SSL` is a client certificate.
#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(type = r#""PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512" | "OAUTHBEARER" | "SSL""#)]
pub struct Mechanism;

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(untagged)]
pub enum SignIn {
    Certificate {
        #[cfg_attr(test, ts(type = r#""SSL""#))]
        mechanism: String,
        pem: String,
    },
    Token {
        #[cfg_attr(test, ts(type = r#""OAUTHBEARER""#))]
        mechanism: String,
        token: String,
    },
    Password {
        #[cfg_attr(test, ts(type = r#"Exclude<Mechanism, "OAUTHBEARER" | "SSL">"#))]
        mechanism: String,
        username: String,
        password: String,
    },
}

/// The body of every response with a status of 400 or more.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct ErrorResponse {
    pub error: ApiError,
}

#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct ApiError {
    #[cfg_attr(test, ts(as = "Kind"))]
    pub code: String,
    /// For the user. It may quote names, so it is text.
    pub message: String,
    /// Kafka's exception, such as `TopicAuthorizationException`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, ts(optional))]
    pub kafka: Option<String>,
}

impl ErrorResponse {
    /// `None` unless the body is an error of a console.
    #[must_use]
    pub fn message_of(body: &serde_json::Value) -> Option<String> {
        Self::deserialize(body).ok().map(|response| response.error.message)
    }
}
