//! The options of the JDK's JMX agent, with the JDK's defaults: passwords and TLS are on unless they are
//! turned off.

use super::Config;
use super::options::{HOST_NAME, Options, REMOTE, address};
use super::passwords::Passwords;
use super::stores::{self, CIPHER_SUITES, CLIENT_AUTH, PROTOCOLS, Tls};
use metadata::config::Props;
use shards::ListenerTls;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub const NAME: &str = "jmx";

#[derive(Default)]
pub struct Connector {
    /// The address of `rmi.port`, if it differs from the registry's.
    pub address: Option<String>,
    /// The host that stubs name.
    pub host_name: Option<String>,
    /// `None` without authentication.
    pub passwords: Option<Passwords>,
    /// Set if the registry or the connector needs TLS.
    pub tls: Option<Arc<ListenerTls>>,
    pub needs_tls: bool,
    pub registry_needs_tls: bool,
    /// Whether the connector requires a client certificate.
    pub checks_clients: bool,
    pub warning: Option<String>,
}

/// The registry's address, and the connector or why it cannot be served. `None` if the options name no port.
pub fn read(config: &Config) -> Option<(String, Result<Connector, String>)> {
    let options = &config.options;
    let port = format!("{REMOTE}.port");
    // Without such an option, the JVM does not start its agent.
    if !options.properties.keys().any(|name| name.starts_with("com.sun.management")) {
        return None;
    }
    let named = options.properties.get("com.sun.management.config.file");
    let file = named.cloned().or_else(|| default_file(options, "management.properties"));
    let (mut properties, error) = match file.map(|file| stores::read_properties(&file)).transpose() {
        Ok(properties) => (properties.unwrap_or_default(), None),
        Err(error) => (Props::new(), Some(error)),
    };
    properties.extend(options.properties.clone());
    if !properties.contains_key(&port) && (error.is_none() || named.is_none()) {
        return None;
    }
    let registry = address_of(&properties, &port).and_then(|it| it.ok_or_else(String::new));
    let connector = error.map_or(registry.clone(), Err).and_then(|at| connector(config, &properties, &at));
    Some((registry.unwrap_or_default(), connector))
}

fn connector(config: &Config, properties: &Props, registry: &str) -> Result<Connector, String> {
    let name = |suffix: &str| format!("{REMOTE}.{suffix}");
    let get = |suffix: &str| properties.get(&name(suffix)).map(|value| value.trim());
    let switch = |suffix, default| stores::switch(&name(suffix), get(suffix), default);
    // Where a JVM would take a random port, the registry's port serves the connector too.
    let address =
        address_of(properties, &name("rmi.port"))?.filter(|it| it != registry && !it.ends_with(":0"));
    let mut connector = Connector {
        address,
        host_name: config.options.properties.get(HOST_NAME).filter(|host| !host.is_empty()).cloned(),
        needs_tls: switch("ssl", true)?,
        registry_needs_tls: switch("registry.ssl", false)?,
        ..Connector::default()
    };
    // The file could turn on what Kafka's scripts turn off.
    if config.options.has_file && !(connector.needs_tls && switch("authenticate", true)?) {
        return Err("@FILE and -XX:VMOptionsFile are not read, and may ask for a password or TLS; \
                    put the file's options into the variable"
            .into());
    }
    if switch("authenticate", true)? {
        if get("login.config").is_some() {
            return Err(format!("{} names a JAAS login module, which needs a JVM", name("login.config")));
        }
        let file =
            |suffix, default| get(suffix).map(str::to_owned).or(default_file(&config.options, default));
        let passwords = match (config.user.clone(), file("password.file", "jmxremote.password")) {
            (Some(user), _) => user,
            (None, Some(passwords)) => {
                Passwords::Files { passwords, access: file("access.file", "jmxremote.access") }
            }
            (None, None) => {
                let [file, switch] = ["password.file", "authenticate"].map(name);
                return Err(format!("{file} is not set, and {switch} is not false"));
            }
        };
        connector.warning = passwords.validate()?;
        connector.passwords = Some(passwords);
    }
    if connector.needs_tls || connector.registry_needs_tls {
        let mut tls = Tls::default();
        match get("ssl.config.file") {
            Some(file) => tls.set_stores(&stores::read_properties(file)?),
            None => tls.set_stores(&config.options.properties),
        }
        for (key, suffix) in
            [(PROTOCOLS, "ssl.enabled.protocols"), (CIPHER_SUITES, "ssl.enabled.cipher.suites")]
        {
            tls.set(key, &name(suffix), get(suffix));
        }
        let client_auth = "ssl.need.client.auth";
        tls.set(CLIENT_AUTH, &name(client_auth), switch(client_auth, false)?.then_some("required"));
        connector.checks_clients = tls.checks_clients() && connector.needs_tls;
        connector.tls = Some(tls.load(NAME, &config.options.properties)?);
    }
    Ok(connector)
}

fn address_of(properties: &Props, port: &str) -> Result<Option<String>, String> {
    let host = properties.get(&format!("{REMOTE}.host")).map_or("", |host| host.trim());
    let number = properties.get(port).map(|number| number.trim().parse::<u16>()).transpose();
    Ok(number.map_err(|_| format!("{port} is not a port number"))?.map(|number| address(host, number)))
}

/// The file of the JDK that Kafka's script runs. One that cannot be examined counts as present, so that the
/// port stays closed.
fn default_file(options: &Options, name: &str) -> Option<String> {
    let named = options.variables.get("JAVA_HOME").filter(|it| !it.is_empty()).map(PathBuf::from);
    let is_program =
        |path: &PathBuf| path.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0);
    let java = match &named {
        Some(home) => Some(home.join("bin/java")),
        None => {
            options.variables.get("PATH")?.split(':').map(|it| Path::new(it).join("java")).find(is_program)
        }
    };
    // `/usr/bin/java` is a link into the JDK.
    let home = java.and_then(|it| Some(it.canonicalize().ok()?.parent()?.parent()?.to_owned())).or(named)?;
    // The last two are those of Java 8.
    let paths = ["conf", "jre/lib", "lib"].map(|folder| home.join(folder).join("management").join(name));
    paths.iter().find(|path| path.try_exists().unwrap_or(true)).map(|path| path.display().to_string())
}
