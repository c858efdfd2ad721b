//! Access control for the HTTP listeners: Basic authentication and TLS requirements.
//!
//! Each route has an [`Access`]. A route that authenticates users itself has its own variant.
//!
//! Invariant: health probes need neither TLS nor credentials, and reveal only the node's state.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use security::secret::Secret;

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Access {
    Probe,
    Monitoring,
    /// The console, where its users sign in with Kafka credentials.
    SignIn,
}

#[derive(PartialEq, Debug)]
pub enum Denial {
    NeedsTls,
    NoCredentials,
    WrongCredentials,
    /// On the path for the consoles of other nodes.
    WrongSecret,
}

/// `corelog.admin.users` or `corelog.metrics.users`: each is `NAME:PASSWORD`, as in the header.
#[derive(Clone, Debug, Default)]
pub struct Users(Vec<Secret>);

impl Access {
    pub fn of(path: &str) -> Self {
        match path.trim_end_matches('/') {
            "/live" | "/ready" => Self::Probe,
            _ => Self::Monitoring,
        }
    }

    /// `lacks_tls` is true if the listener has TLS and the connection does not; `authorization` is the
    /// request's header.
    pub fn check(self, users: &Users, lacks_tls: bool, authorization: Option<&[u8]>) -> Result<(), Denial> {
        match self {
            Self::Probe => Ok(()),
            Self::Monitoring | Self::SignIn if lacks_tls => Err(Denial::NeedsTls),
            Self::SignIn => Ok(()),
            Self::Monitoring if users.is_empty() => Ok(()),
            Self::Monitoring => {
                let header = authorization.ok_or(Denial::NoCredentials)?;
                users.find(header).map(drop).ok_or(Denial::WrongCredentials)
            }
        }
    }
}

impl Users {
    /// Parses the list. The error never quotes it, since it contains passwords.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let users = text.split(',').map(|user| match user.trim().split_once(':') {
            _ if user.contains("${") => {
                Err("A variable in it has no value, or its provider is not listed in config.providers")
            }
            Some((name, password)) if !name.is_empty() && !password.is_empty() => {
                Ok(Secret::new(user.trim()))
            }
            _ => Err("Must be NAME:PASSWORD pairs, separated by commas"),
        });
        users.collect::<Result<_, _>>().map(Self)
    }

    pub fn one(name: &str, password: &str) -> Self {
        Self(vec![Secret::new(format!("{name}:{password}"))])
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The name of the user that an `Authorization` header authenticates. Takes the same time whichever user
    /// matches.
    pub fn find(&self, header: &[u8]) -> Option<String> {
        let (scheme, token) = header.split_at_checked("Basic ".len())?;
        let credentials = Secret::new(STANDARD.decode(token.trim_ascii()).ok()?);
        let is_known = scheme.eq_ignore_ascii_case(b"Basic ")
            & (self.0.iter().filter(|user| **user == credentials).count() > 0);
        let name = credentials.expose().split(|byte| *byte == b':').next().filter(|_| is_known)?;
        Some(String::from_utf8_lossy(name).into_owned())
    }
}

/// Ends the console's request for credentials, so that a command can check the node before it sends them.
pub fn node_suffix(cluster_id: &str, node_id: i32) -> String {
    format!(" by node {node_id} of cluster {cluster_id}")
}

/// Authenticates the console of another node. The listener's users do not apply to it.
pub fn check_peer(accepted: &[Secret], lacks_tls: bool, authorization: Option<&[u8]>) -> Result<(), Denial> {
    match authorization {
        _ if lacks_tls => Err(Denial::NeedsTls),
        Some(header) if accepted.contains(&Secret::new(header)) => Ok(()),
        _ => Err(Denial::WrongSecret),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn basic_auth_accepts_only_a_listed_user_with_its_password() {
        let users = Users::parse("a:one, b:t:wo").unwrap();
        let check = |header: &str| Access::of("/metrics").check(&users, false, Some(header.as_bytes()));
        let basic = |credentials: &str| format!("basic {}", STANDARD.encode(credentials));
        assert_eq!((check(&basic("a:one")), check(&basic("b:t:wo"))), (Ok(()), Ok(())));
        let bearer = basic("a:one").replace("basic", "Token");
        for wrong in [&basic("a:t:wo"), &basic("a:"), &basic("a:one "), &basic(""), &bearer, "Basic !", ""] {
            assert_eq!(check(wrong), Err(Denial::WrongCredentials), "{wrong}");
        }
        assert_eq!(Access::of("/live/../metrics").check(&users, false, None), Err(Denial::NoCredentials));
        assert_eq!(Access::of("/ready/").check(&users, true, None), Ok(()));
    }

    #[test]
    fn a_malformed_admin_user_list_or_an_unresolved_variable_is_rejected() {
        for text in ["a", "a:", ":p", "a:p,", "a:${env:PASSWORD}", "${env:USERS}"] {
            assert!(Users::parse(text).is_err(), "{text}");
        }
    }
}
