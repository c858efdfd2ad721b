//! A command's session with one node's web console, as its page has one.
//!
//! Invariant: credentials are sent only when the console asks for them, only over TLS or to this host,
//! and not to another node than the expected one.

use crate::admin::access::node_suffix;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use console::api::session::{self, ErrorResponse, SessionState, SignIn};
use console::api::to_json;
use hyper::Uri;
use mechanisms::oauth::message::Initial;
use mechanisms::{Environment, Registry};
use metadata::config::Props;
use security::sasl::Mechanism;
use security::sasl::client::Method;
use security::sasl::external::Provider;
use security::sasl::settings::Source;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::net::IpAddr;
use std::time::Duration;
use tls::http::{Client, Response};

/// `NAME:PASSWORD` of a user in `corelog.admin.users`.
const ADMIN_USER: &str = "CORELOG_ADMIN_USER";
pub const EARLIER_RELEASE: &str = "it runs an earlier release of Corelog, which lacks this feature";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_SIZE_MAX: usize = 256 << 20;

pub struct Credentials {
    client: Client,
    props: Props,
    /// The PEM of `--certificate`.
    certificate: Option<String>,
    admin_user: Option<String>,
}

/// It signs out when dropped, because a user's sessions are limited, and one that is left over would displace
/// that of a browser.
pub struct Session<'a> {
    credentials: &'a Credentials,
    /// The scheme and authority, and the prefix of a proxy.
    url: String,
    is_private: bool,
    /// `None` until the console has described it.
    state: Option<session::Session>,
    authorization: Option<String>,
    cookie: Option<String>,
}

impl Credentials {
    pub fn new(mut props: Props, certificate: Option<&str>) -> Result<Self, String> {
        kafka_client::providers::resolve(&mut props).map_err(|error| error.message)?;
        let mut client = Client::new(&tls::Settings::of_client(&|key| props.get(key).map(String::as_str))?)?;
        client.proxy_rules = tls::proxy::Rules::Direct;
        client.connect_timeout = CONNECT_TIMEOUT;
        client.timeout = TIMEOUT;
        client.body_size_max = RESPONSE_SIZE_MAX;
        let read = |path: &str| std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"));
        Ok(Self {
            client,
            props,
            certificate: certificate.map(read).transpose()?,
            admin_user: std::env::var(ADMIN_USER).ok(),
        })
    }

    fn form(&self, mechanisms: &[String]) -> Result<SignIn, String> {
        if let Some(mechanism) = mechanisms.first().filter(|it| *it == "SSL") {
            let pem = self
                .certificate
                .as_ref()
                .ok_or("the console needs a client certificate: pass --certificate")?;
            return Ok(SignIn::Certificate { mechanism: mechanism.clone(), pem: pem.clone() });
        }
        let get = |key: &str| self.props.get(key).map(String::as_str);
        let wanted = || {
            format!("the console needs a sign-in: pass --command-config with one of {}", to_json(&mechanisms))
        };
        get("sasl.mechanism").ok_or_else(wanted)?;
        let file = if get("sasl.jaas.config").is_some() { None } else { client::jaas_file()? };
        match (Source { get: &get, file: file.as_ref() }).client_login()? {
            Method::Password(login) if !login.is_token => {
                let password = String::from_utf8_lossy(login.password.expose());
                Ok(SignIn::Password {
                    mechanism: login.mechanism.name().to_owned(),
                    username: login.user.to_string(),
                    password: password.into_owned(),
                })
            }
            Method::External(spec) if spec.mechanism == Mechanism::OAuthBearer => {
                let registry = Registry::new(Environment::of_process(), |_, _| ());
                let message = registry.client(&spec, "")?.step(&[])?.unwrap_or_default();
                let initial = Initial::parse(&message).ok_or("the OAuth login returned no token")?;
                Ok(SignIn::Token {
                    mechanism: spec.mechanism.name().to_owned(),
                    token: initial.token.to_string(),
                })
            }
            _ => Err(wanted()),
        }
    }
}

impl<'a> Session<'a> {
    /// Reads the console's state, and does not sign in yet. `expected` is a cluster id and a node id: a
    /// loopback address may lead to another node.
    pub fn open(
        given: &str,
        credentials: &'a Credentials,
        expected: Option<(&str, i32)>,
    ) -> Result<Self, String> {
        // An address that is copied from a browser ends with the path of a page.
        let base = given.split('#').next().unwrap_or_default().trim_end_matches('/');
        let base = base.strip_suffix("/console").filter(|it| !it.ends_with('/')).unwrap_or(base);
        let url = if base.contains("://") { base.to_owned() } else { format!("http://{base}") };
        if url.contains('@') {
            return Err(format!("the URL must not have a user; set {ADMIN_USER}"));
        }
        let uri: Uri = url.parse().map_err(|_| format!("{given} is not a URL"))?;
        let is_private = uri.scheme_str() == Some("https") || uri.host().is_some_and(is_loopback);
        let mut session =
            Self { credentials, url, is_private, state: None, authorization: None, cookie: None };
        let mut response = session.send("session", None)?;
        let other_node =
            || format!("{given} is another node's console. Run this on its host, or connect the consoles");
        if response.status == 401 {
            let text = String::from_utf8_lossy(&response.body);
            if expected.is_some_and(|(cluster, node)| !text.trim_end().ends_with(&node_suffix(cluster, node)))
            {
                return Err(other_node());
            }
            let user = credentials
                .admin_user
                .as_ref()
                .ok_or_else(|| format!("{} needs a user: set {ADMIN_USER}=NAME:PASSWORD", session.url))?;
            session.check_private()?;
            session.authorization = Some(format!("Basic {}", STANDARD.encode(user)));
            response = session.send("session", None)?;
        }
        let state: session::Session = session.decode(&response)?;
        if expected.is_some_and(|(cluster, node)| state.cluster_id != cluster || state.node_id != node) {
            return Err(other_node());
        }
        session.state = Some(state);
        Ok(session)
    }

    /// Does nothing if the console has no sign-in.
    pub fn sign_in(&mut self) -> Result<(), String> {
        if let Some(state) = self.state.as_ref().filter(|it| it.state == SessionState::SignedOut) {
            self.check_private()?;
            let response = self.send("session", Some(&self.credentials.form(&state.mechanisms)?))?;
            self.state = Some(self.decode(&response)?);
            self.cookie = response.cookie;
        }
        Ok(())
    }

    pub fn get<T: DeserializeOwned>(&self, route: &str) -> Result<T, String> {
        self.decode(&self.send(route, None)?)
    }

    fn check_private(&self) -> Result<(), String> {
        if self.is_private {
            return Ok(());
        }
        Err(format!("{} needs credentials, and has no TLS. Use https://, or a tunnel to localhost", self.url))
    }

    fn send(&self, route: &str, body: Option<&SignIn>) -> Result<Response, String> {
        let client = &self.credentials.client;
        let url = self.url_of(route);
        match body {
            Some(body) => client.post(&url, &self.headers(), to_json(body).to_string().as_bytes()),
            None => client.get(&url, &self.headers()),
        }
        .map_err(|why| format!("cannot reach the web console at {why}"))
    }

    fn url_of(&self, route: &str) -> String {
        format!("{}/console/api/{route}", self.url)
    }

    fn headers(&self) -> Vec<(&str, &str)> {
        let all = [
            ("content-type", Some("application/json")),
            ("authorization", self.authorization.as_deref()),
            ("cookie", self.cookie.as_deref()),
            ("x-csrf-token", self.state.as_ref().map(|it| &*it.csrf_token)),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }

    fn decode<T: DeserializeOwned>(&self, response: &Response) -> Result<T, String> {
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let why = match (response.status, ErrorResponse::message_of(&body)) {
            // A console responded, but lacks the route.
            (404, Some(_)) => EARLIER_RELEASE.to_owned(),
            (_, Some(message)) => message,
            (200, _) if let Ok(decoded) = T::deserialize(&body) => return Ok(decoded),
            (200 | 404, _) => "it serves no web console; see corelog.console.enable".to_owned(),
            (status, _) => {
                format!("HTTP status {status}: {}", String::from_utf8_lossy(&response.body).trim())
            }
        };
        Err(format!("{}: {why:.300}", self.url))
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        if self.cookie.is_some() {
            // After a failure, the session expires.
            let _ = self.credentials.client.delete(&self.url_of("session"), &self.headers());
        }
    }
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::{TcpListener, TcpStream};

    /// Whether a console that responds with 401 and this text gets the password that is meant for node 1.
    fn gets_password(text: &str) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let size = text.len();
        let response =
            format!("HTTP/1.1 401 Unauthorized\r\nconnection: close\r\ncontent-length: {size}\r\n\r\n{text}");
        let console = std::thread::spawn(move || {
            let mut heads = String::new();
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: String = lines.take_while(|line| !line.is_empty()).collect();
                if head.is_empty() {
                    break;
                }
                heads += &head;
                stream.write_all(response.as_bytes()).unwrap();
            }
            heads
        });
        let mut credentials = Credentials::new(Props::new(), None).unwrap();
        credentials.admin_user = Some("ops:secret".into());
        assert!(Session::open(&address.to_string(), &credentials, Some(("c", 1))).is_err());
        // A connection without a request stops the console.
        drop(TcpStream::connect(address).unwrap());
        console.join().unwrap().contains(&STANDARD.encode("ops:secret"))
    }

    #[test]
    fn the_admin_password_is_sent_only_to_the_expected_node() {
        let texts = [node_suffix("c", 1), node_suffix("c", 11), node_suffix("cc", 1), String::new()];
        assert_eq!(texts.map(|text| gets_password(&text)), [true, false, false, false]);
    }

    #[test]
    fn credentials_are_not_sent_to_another_host_without_tls() {
        let credentials = Credentials::new(Props::new(), None).unwrap();
        let mut session = Session {
            credentials: &credentials,
            url: "http://kafka.invalid".into(),
            is_private: false,
            state: Some(session::Session { state: SessionState::SignedOut, ..Default::default() }),
            authorization: None,
            cookie: None,
        };
        assert!(session.sign_in().unwrap_err().contains("has no TLS"));
        assert_eq!(
            ["localhost", "[::1]", "localhost.example", "192.0.2.1"].map(is_loopback),
            [true, true, false, false]
        );
    }
}
