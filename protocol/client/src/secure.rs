//! TLS and SASL from Kafka's client properties: `security.protocol`, `ssl.*` and `sasl.*`.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mechanisms::{Environment, Registry};
use protocol::ApiKey;
use protocol::client::sasl_authenticate::SaslAuthenticateRequest;
use protocol::client::sasl_handshake::SaslHandshakeRequest;
use security::jaas;
use security::sasl::client::{Exchange, Method, Step};
use security::sasl::external::{Mechanisms, Provider};
use security::sasl::settings::Source;
use security::secret::{Secret, SecretRng};

use crate::{Connection, Error};

/// How connections are secured. The default is PLAINTEXT.
#[derive(Clone, Debug, Default)]
pub struct Security {
    tls: Option<Arc<tls::Context>>,
    login: Option<(Method, Mechanisms)>,
}

/// How one connection authenticates.
#[derive(Debug)]
pub(crate) struct Authenticator {
    method: Method,
    mechanisms: Mechanisms,
    host: String,
}

impl Security {
    /// Uses stores and credentials that are loaded already, such as a broker's own.
    #[must_use]
    pub fn new(tls: Option<Arc<tls::Context>>, login: Option<(Method, Mechanisms)>) -> Self {
        Self { tls, login }
    }

    /// The same settings, with the OAuth token or the Kerberos ticket that `previous` holds.
    #[must_use]
    pub fn with_tokens_of(&self, previous: &Self) -> Self {
        let mut security = self.clone();
        if let (Some((_, own)), Some((_, kept))) = (&mut security.login, &previous.login) {
            own.clone_from(kept);
        }
        security
    }

    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Loads the stores and the JAAS file that the properties need. The error names the key and the cause.
    pub fn from_properties(props: &BTreeMap<String, String>) -> Result<Self, String> {
        let get = |key: &str| props.get(key).map(String::as_str);
        let (has_tls, has_sasl) =
            match &*get("security.protocol").unwrap_or("PLAINTEXT").trim().to_uppercase() {
                "PLAINTEXT" => (false, false),
                "SSL" => (true, false),
                "SASL_PLAINTEXT" => (false, true),
                "SASL_SSL" => (true, true),
                other => {
                    return Err(format!(
                        "security.protocol: {other} is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL"
                    ));
                }
            };
        let mut security = Self::default();
        if has_tls {
            security.tls = Some(Arc::new(tls::Context::load(&tls::Settings::of_client(&get)?)?));
        }
        if has_sasl {
            let file = if get("sasl.jaas.config").is_some() { None } else { jaas_file()? };
            let method = Source { get: &get, file: file.as_ref() }.client_login()?;
            // Refresh failures are not logged here. They surface as an error once the token has expired.
            let registry = Registry::new(Environment::of_process(), |_, _| ());
            if let Method::External(spec) = &method {
                registry.check_client(spec).map_err(|cause| format!("{}: {cause}", spec.mechanism))?;
            }
            security.login = Some((method, Mechanisms(Some(Arc::new(registry) as Arc<dyn Provider>))));
        }
        Ok(security)
    }
}

/// Loads the JAAS file that `-Djava.security.auth.login.config=` names in `KAFKA_OPTS`; `None` if that option
/// is not set.
pub fn jaas_file() -> Result<Option<jaas::File>, String> {
    let properties = system_properties();
    let Some(location) = properties.get("java.security.auth.login.config") else { return Ok(None) };
    // Java also accepts `==path`, which means that no other JAAS file is read.
    let location = location.trim_start_matches('=');
    let path = location.trim_prefix("file:");
    let failed = |cause: &dyn std::fmt::Display| format!("JAAS file {path} (KAFKA_OPTS): {cause}");
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    jaas::File::parse(path, &String::from_utf8_lossy(&bytes), &properties)
        .map(Some)
        .map_err(|error| failed(&error))
}

/// The Java system properties: those that every JVM has, overridden by the `-D` options of `KAFKA_OPTS`.
fn system_properties() -> BTreeMap<String, String> {
    let variable = std::env::var_os;
    let mut properties =
        jaas::system_properties(&variable("KAFKA_OPTS").unwrap_or_default().to_string_lossy());
    let built_in = [
        ("user.home", std::env::home_dir().map(Into::into)),
        ("user.dir", std::env::current_dir().ok().map(Into::into)),
        ("user.name", variable("USER").or_else(|| variable("LOGNAME"))),
        ("java.home", variable("JAVA_HOME")),
        ("java.io.tmpdir", Some("/tmp".into())),
        ("file.separator", Some("/".into())),
        ("path.separator", Some(":".into())),
    ];
    for (name, value) in built_in.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        properties.entry(name.to_owned()).or_insert_with(|| value.to_string_lossy().into_owned());
    }
    properties
}

/// Reads 32 random bytes from the kernel.
pub fn random_secret() -> std::io::Result<Secret> {
    let mut seed = [0; 32];
    std::fs::File::open("/dev/urandom")?.read_exact(&mut seed)?;
    Ok(Secret::new(seed))
}

impl Connection {
    /// Connects to `host:port`, and completes the TLS handshake and the authentication.
    pub fn connect_with(
        address: &str,
        client_id: &str,
        timeout: Duration,
        security: &Security,
    ) -> Result<Self, Error> {
        let mut connection = Self::connect_without_login(address, client_id, timeout, security)?;
        if security.tls.is_some() || security.login.is_some() {
            // TLS 1.3 reports a rejected client certificate only with the first response.
            connection.versions()?;
        }
        if let Some((method, mechanisms)) = security.login.clone() {
            connection.authenticate(Authenticator {
                method,
                mechanisms,
                host: host_of(address).to_owned(),
            })?;
        }
        Ok(connection)
    }

    /// Completes only the TLS handshake, and sends no request. A listener with SASL serves one ApiVersions
    /// request on this connection, and takes any other for a failed login.
    pub fn connect_without_login(
        address: &str,
        client_id: &str,
        timeout: Duration,
        security: &Security,
    ) -> Result<Self, Error> {
        let mut connection = Self::connect(address, client_id, timeout)?;
        if let Some(context) = &security.tls {
            let mut session = context.connect(host_of(address)).map_err(Error::Tls)?;
            session.handshake(&mut connection.stream.socket)?;
            connection.stream.tls = Some(Box::new(session));
        }
        Ok(connection)
    }

    /// Re-authenticates if the session is near its end (KIP-368) and nothing is in flight. Otherwise the
    /// broker may close the connection, as it may at any time.
    pub(crate) fn maybe_reauthenticate(&mut self) -> Result<(), Error> {
        let is_idle = self.pending() == 0 && !self.has_unsent();
        let Some((_, login)) = self.reauthentication.take_if(|(due, _)| is_idle && *due <= Instant::now())
        else {
            return Ok(());
        };
        self.stream.socket.set_nonblocking(false)?;
        let result = self.authenticate(login);
        self.stream.socket.set_nonblocking(self.is_nonblocking)?;
        result
    }

    fn authenticate(&mut self, login: Authenticator) -> Result<(), Error> {
        let mechanism = login.method.mechanism();
        let response = self.call(&SaslHandshakeRequest { mechanism: mechanism.name().into() }, 1)?;
        if response.error_code != 0 {
            let enabled = response.mechanisms.join(", ");
            let message = format!(
                "the broker does not accept {mechanism}; this listener has the mechanisms [{enabled}]"
            );
            return Error::of_code(response.error_code, Some(&message));
        }
        let version = self.version(ApiKey::SaslAuthenticate, i16::MAX)?;
        let mut began = Instant::now();
        let mut lifetime_ms = 0;
        let mut send = |token: Vec<u8>| {
            began = Instant::now();
            let response = self.call(&SaslAuthenticateRequest { auth_bytes: token.into() }, version)?;
            Error::of_code(response.error_code, response.error_message.as_deref())?;
            lifetime_ms = response.session_lifetime_ms;
            Ok::<_, Error>(response.auth_bytes.to_vec())
        };
        match &login.method {
            Method::Password(login) => {
                let (mut exchange, mut token) =
                    Exchange::start(login, &mut SecretRng::new(&random_secret()?, 0));
                while let Step::Challenged(challenge) =
                    exchange.step(&send(token)?).map_err(|cause| Error::Sasl(cause.into()))?
                {
                    let salted = challenge.salting.derive(&login.password);
                    (exchange, token) = challenge.respond(&salted);
                }
            }
            Method::External(spec) => {
                let exchange =
                    login.mechanisms.provider().and_then(|provider| provider.client(spec, &login.host));
                let mut exchange = exchange.map_err(Error::Sasl)?;
                let mut reply = Vec::new();
                while let Some(token) = exchange.step(&reply).map_err(Error::Sasl)? {
                    reply = send(token)?;
                }
            }
        }
        let lifetime = u64::try_from(lifetime_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
        self.reauthentication =
            lifetime.and_then(|it| began.checked_add(it.mul_f64(0.85))).map(|due| (due, login));
        Ok(())
    }
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}
