//! The options of Jolokia's JVM agent. An option that restricts access is honoured, or the port stays closed.

use super::options::{Options, address};
use super::stores::{self, CIPHER_SUITES, CLIENT_AUTH, PROTOCOLS, Tls};
use super::{Http, Routes};
use crate::admin::access::Users;
use crate::admin::listener::JOLOKIA;
use metadata::config::Props;

/// The options that need a JVM or Jolokia's policy engine, each with the value that has no effect.
const UNSUPPORTED: [(&str, &str); 10] = [
    ("policyLocation", ""),
    ("restrictorClass", ""),
    ("useRestrictorService", "false"),
    ("authClass", ""),
    ("authMode", "basic"),
    ("clientPrincipal", ""),
    ("clientPrincipal.1", ""),
    ("extendedClientCheck", "false"),
    ("enabledServices", ""),
    ("disabledServices", ""),
];

struct Arguments<'a> {
    given: Props,
    options: &'a Options,
}

/// The address, and the endpoint or why it cannot be served.
pub fn read(arguments: &str, options: &Options) -> (String, Result<Http, String>) {
    let read = || {
        let arguments = Arguments { given: parse(arguments)?, options };
        let port = arguments.get("port")?.unwrap_or("8778").trim().parse();
        let host = arguments.get("host")?.filter(|host| !host.is_empty()).unwrap_or("localhost");
        let address = address(host.trim(), port.map_err(|_| "port is not a port number")?);
        Ok((address, arguments.endpoint()))
    };
    read().unwrap_or_else(|error| (String::new(), Err(error)))
}

/// Splits `NAME=VALUE,...`, where a backslash escapes the next character, over the file that `config` names.
fn parse(arguments: &str) -> Result<Props, String> {
    let (mut pairs, mut pair, mut chars) = (Vec::new(), String::new(), arguments.chars().chain([',']));
    while let Some(c) = chars.next() {
        match c {
            '\\' => pair.extend(chars.next()),
            ',' => pairs.push(std::mem::take(&mut pair)),
            c => pair.push(c),
        }
    }
    let pairs = pairs.iter().chain([&pair]).filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('='));
    let given: Option<Props> = pairs.map(|pair| pair.map(|(name, it)| (name.into(), it.into()))).collect();
    let given = given.ok_or("the agent's arguments must be NAME=VALUE pairs, separated by commas")?;
    let mut all =
        given.get("config").map(|file| stores::read_properties(file)).transpose()?.unwrap_or_default();
    all.extend(given);
    Ok(all)
}

impl Arguments<'_> {
    /// Jolokia 2 also reads `-Djolokia.someOption` and `JOLOKIA_SOME_OPTION`.
    fn get(&self, name: &str) -> Result<Option<&str>, String> {
        let is_variable = |variable: &str| {
            variable.strip_prefix("JOLOKIA_").is_some_and(|it| it.replace('_', "").eq_ignore_ascii_case(name))
        };
        let variable = self.options.variables.iter().find(|(variable, _)| is_variable(variable));
        let value = self.given.get(name).or(self.options.properties.get(&format!("jolokia.{name}")));
        match value.or(variable.map(|(_, value)| value)) {
            Some(value) if value.contains("${") || (value.starts_with("[[") && value.ends_with("]]")) => {
                Err(format!("{name} is encrypted or has a placeholder, which is not supported"))
            }
            value => Ok(value.map(String::as_str)),
        }
    }

    fn endpoint(&self) -> Result<Http, String> {
        for (name, neutral) in UNSUPPORTED {
            if self.get(name)?.is_some_and(|value| !value.trim().eq_ignore_ascii_case(neutral)) {
                return Err(format!("{name} restricts access, and is not supported"));
            }
        }
        let tls = match self.get("protocol")?.map(str::trim) {
            None | Some("http") => None,
            Some("https") => Some(self.tls()?),
            Some(_) => return Err("protocol must be http or https".into()),
        };
        let checks_clients = tls.as_ref().is_some_and(Tls::checks_clients);
        let needs_both = self.get("authMatch")?.is_some_and(|it| !it.trim().eq_ignore_ascii_case("any"));
        let users = match (self.get("user")?, self.get("password")?) {
            (None, None) => Users::default(),
            (Some(_), Some(_)) if checks_clients && !needs_both => Users::default(),
            (Some(user), Some(password)) => Users::one(user, password),
            _ => return Err("user and password must be set together".into()),
        };
        let context = self.get("agentContext")?.unwrap_or("/jolokia").trim().trim_matches('/');
        let context = if context.is_empty() { String::new() } else { format!("/{context}") };
        let tls = tls.map(|tls| tls.load(JOLOKIA.name, &self.options.properties)).transpose()?;
        Ok(Http { routes: Routes::Jolokia { context }, users, tls, checks_clients })
    }

    fn tls(&self) -> Result<Tls, String> {
        let mut tls = Tls::default();
        if self.get("keystore")?.is_none() {
            for (key, name) in
                [("ssl.keystore.key", "serverKey"), ("ssl.keystore.certificate.chain", "serverCert")]
            {
                let file = self.get(name)?.ok_or("https needs keystore, or serverCert and serverKey")?;
                tls.set(key, name, Some(String::from_utf8_lossy(&stores::read(file)?)));
            }
        }
        let client_auth = "useSslClientAuthentication";
        let mut names = vec![
            ("ssl.keystore.location", "keystore"),
            ("ssl.keystore.type", "keyStoreType"),
            ("ssl.keystore.password", "keystorePassword"),
        ];
        if stores::switch(client_auth, self.get(client_auth)?, false)? {
            tls.set(CLIENT_AUTH, client_auth, Some("required"));
            // Jolokia's key store is its trust store too.
            let cas = match (self.get("keystore")?, self.get("caCert")?.filter(|it| !it.trim().is_empty())) {
                (Some(_), _) => "keystore",
                (None, Some(_)) => "caCert",
                (None, None) => return Err(format!("{client_auth} needs keystore or caCert")),
            };
            names.extend([("ssl.truststore.location", cas), ("ssl.truststore.password", "keystorePassword")]);
        }
        for (key, name) in names {
            tls.set(key, name, self.get(name)?);
        }
        for (key, name) in [(PROTOCOLS, "sslProtocol"), (CIPHER_SUITES, "sslCipherSuite")] {
            let numbered = (1..).map_while(|number| self.given.get(&format!("{name}.{number}")));
            let list = Vec::from_iter(self.get(name)?.into_iter().chain(numbered.map(String::as_str)));
            tls.set(key, name, (!list.is_empty()).then(|| list.join(",")));
        }
        Ok(tls)
    }
}
