//! The options of Jolokia's JVM agent. An option that restricts access is honoured, or the port stays closed.

use super::options::{Agent, Options, address};
use super::stores::{self, CIPHER_SUITES, CLIENT_AUTH, PROTOCOLS, Tls};
use super::{Certificates, Http, Routes};
use crate::admin::access::Users;
use crate::admin::listener::JOLOKIA;
use crate::metrics::jar::{Jar, Version};
use crate::metrics::jolokia;
use metadata::config::Props;
use std::path::Path;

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

/// The first release that reads `-Djolokia.someOption` and `JOLOKIA_SOME_OPTION`.
const READS_ENVIRONMENT: Version = Version(2, 2);
/// The first release in which `canonicalNaming` is false by default.
const KEEPS_KEY_ORDER: Version = Version(2, 5);
const ASSUMED: Version = Version(2, 4);
/// Jolokia enforces this policy if it finds it on the class path.
const POLICY: &str = "jolokia-access.xml";

#[derive(Clone, Copy)]
struct Arguments<'a> {
    given: &'a Props,
    /// From the file that `config` names.
    file: &'a Props,
    options: &'a Options,
    version: Option<Version>,
}

/// The address, and the endpoint or why it cannot be served.
pub fn read(agent: &Agent, options: &Options) -> (String, Result<Http, String>) {
    let jar = Jar::open(&agent.jar);
    let read = || {
        let given = parse(&agent.arguments)?;
        let file = given.get("config").map(|it| stores::read_properties(it)).transpose()?.unwrap_or_default();
        let arguments =
            Arguments { given: &given, file: &file, options, version: jar.version("org.jolokia") };
        let port = arguments.get("port")?.unwrap_or("8778").trim().parse();
        let host = arguments.get("host")?.map(str::trim).filter(|host| !host.is_empty());
        let address = address(host.unwrap_or("localhost"), port.map_err(|_| "port is not a port number")?);
        Ok((address, check_class_path(&jar, options).and_then(|()| arguments.endpoint())))
    };
    read().unwrap_or_else(|error| (String::new(), Err(error)))
}

fn check_class_path(jar: &Jar<'_>, options: &Options) -> Result<(), String> {
    let mut entries = options.variables.get("CLASSPATH").into_iter().flat_map(|it| it.split(':'));
    if jar.has(POLICY) || entries.any(|it| Path::new(it).join(POLICY).exists() || Jar::open(it).has(POLICY)) {
        return Err(format!("{POLICY} on the class path restricts access, and is not supported"));
    }
    Ok(())
}

/// Splits `NAME=VALUE,...`, where a backslash escapes the next character.
fn parse(arguments: &str) -> Result<Props, String> {
    let mut pairs = Vec::new();
    let mut pair = String::new();
    let mut chars = arguments.chars().chain([',']);
    while let Some(c) = chars.next() {
        match c {
            '\\' => pair.extend(chars.next()),
            ',' => pairs.push(std::mem::take(&mut pair)),
            c => pair.push(c),
        }
    }
    let pairs = pairs.iter().chain([&pair]).filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('='));
    let given: Option<Props> = pairs.map(|pair| pair.map(|(name, it)| (name.into(), it.into()))).collect();
    given.ok_or_else(|| "the agent's arguments must be NAME=VALUE pairs, separated by commas".to_owned())
}

impl<'a> Arguments<'a> {
    /// An argument wins over a property, a property over a variable, and a variable over the file.
    fn get(&self, name: &str) -> Result<Option<&'a str>, String> {
        let words = name.chars().flat_map(|c| c.is_uppercase().then_some('_').into_iter().chain([c]));
        let variable = format!("JOLOKIA_{}", String::from_iter(words).to_uppercase());
        let outer = self.options.properties.get(&format!("jolokia.{name}"));
        let outer = outer.or(self.options.variables.get(&variable));
        let outer = outer.filter(|_| self.version.unwrap_or(ASSUMED) >= READS_ENVIRONMENT);
        let given = self.given.get(name);
        let file = self.file.get(name);
        if given.is_none()
            && self.version.is_none()
            && outer.zip(file).is_some_and(|(one, other)| one != other)
        {
            return Err(format!(
                "the config file and the environment differ in {name}, and the jar's version, which decides \
                 between them, is unknown"
            ));
        }
        match given.or(outer).or(file) {
            Some(value) if value.contains("${") || (value.starts_with("[[") && value.ends_with("]]")) => {
                Err(format!("{name} is encrypted or has a placeholder, which is not supported"))
            }
            value => Ok(value.map(String::as_str)),
        }
    }

    fn endpoint(&self) -> Result<Http, String> {
        // A restriction in the environment also counts where an old agent would overlook it.
        let newer = Self { version: self.version.map(|it| it.max(READS_ENVIRONMENT)), ..*self };
        for (name, neutral) in UNSUPPORTED {
            let values = [self.get(name)?, newer.get(name)?];
            if values.into_iter().flatten().any(|value| !value.trim().eq_ignore_ascii_case(neutral)) {
                return Err(format!("{name} restricts access, and is not supported"));
            }
        }
        let mut tls = match self.get("protocol")?.map(str::trim) {
            None | Some("http") => None,
            Some("https") => Some(self.tls()?),
            Some(_) => return Err("protocol must be http or https".into()),
        };
        let needs_both = self.get("authMatch")?.is_some_and(|it| !it.trim().eq_ignore_ascii_case("any"));
        let mut users = self.users()?;
        let certificates = match tls.as_mut().filter(|tls| tls.checks_clients()) {
            Some(_) if needs_both || users.is_empty() => Certificates::Required,
            Some(tls) => {
                tls.admit_clients_without_certificate();
                Certificates::InPlaceOfPassword
            }
            None => Certificates::Ignored,
        };
        if users.is_empty() && certificates == Certificates::Ignored {
            users = newer.users()?;
        }
        let context = self.get("agentContext")?.unwrap_or("/jolokia").trim().trim_matches('/');
        let context = if context.is_empty() { String::new() } else { format!("/{context}") };
        let mut defaults = jolokia::Options::default();
        if self.version.unwrap_or(ASSUMED) >= KEEPS_KEY_ORDER {
            defaults.set("canonicalNaming", "false");
        }
        for name in ["canonicalNaming", "includeRequest"] {
            if let Some(value) = self.get(name)? {
                defaults.set(name, value.trim());
            }
        }
        let note = self.version.is_none().then(|| {
            format!(
                "the jar's version is unknown; assuming {ASSUMED}, which sorts the keys of MBean names unless \
                 canonicalNaming is false"
            )
        });
        let tls = tls.map(|tls| tls.load(JOLOKIA.name, &self.options.properties)).transpose()?;
        Ok(Http { routes: Routes::Jolokia { context, defaults, note }, users, tls, certificates })
    }

    fn users(&self) -> Result<Users, String> {
        match (self.get("user")?, self.get("password")?) {
            (None, None) => Ok(Users::default()),
            (Some(user), Some(password)) => Ok(Users::one(user, password)),
            _ => Err("user and password must be set together".into()),
        }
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
            let mut list = Vec::from_iter(self.get(name)?);
            for value in (1..).map_while(|number| self.get(&format!("{name}.{number}")).transpose()) {
                list.push(value?);
            }
            tls.set(key, name, (!list.is_empty()).then(|| list.join(",")));
        }
        Ok(tls)
    }
}
