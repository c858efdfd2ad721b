//! The JVM options that decide which peers Kafka trusts and which of their addresses it takes, read from
//! every environment variable that passes options to Kafka's JVM.
//!
//! `javax.net.ssl.trustStore` is honoured. Any other such option is an error if ignoring it would let a
//! listener accept a client that Kafka rejects, and a warning otherwise.
//!
//! Invariant: no message quotes a password.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::LazyLock;

use security::secret::Secret;

use crate::settings::{CRL_LOCATION, ClientAuth, Source, Store};
use crate::stores::{self, Certificate};
use crate::verifier::CHAIN_COUNT_MAX;

/// The environment variables with JVM options, in command-line order. If an option is repeated, the last
/// value wins.
pub const VARIABLES: [&str; 10] = [
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
    "_JAVA_OPTIONS",
];
pub const PREFER_IPV6: &str = "java.net.preferIPv6Addresses";
const TRUST_STORE: &str = "javax.net.ssl.trustStore";
const CHECK_REVOCATION: &str = "com.sun.net.ssl.checkRevocation";
const SECURITY_FILE: &str = "java.security.properties";
const TLS_DISABLED: &str = "jdk.tls.disabledAlgorithms";
const TRUST_PREFIXES: [&str; 10] = [
    "com.sun.net.ssl.",
    "com.sun.security.",
    SECURITY_FILE,
    "javax.net.ssl.",
    "jdk.certpath.",
    "jdk.security.",
    "jdk.tls.",
    "ocsp.",
    "sun.security.certpath.",
    "sun.security.ssl.",
];

pub struct Options {
    properties: BTreeMap<String, String>,
    /// The security properties from the file that `java.security.properties` names. Java ignores these
    /// properties if they are given as `-D` options.
    security: BTreeMap<String, String>,
}

/// The TLS settings of a listener that are checked against the JVM options.
pub(crate) struct Listener {
    pub client_auth: ClientAuth,
    pub has_crls: bool,
    /// The enabled protocols and cipher suites, by Java's names.
    pub enabled: Vec<String>,
}

impl Options {
    /// The JVM options in this process's environment. They are read only once, as a JVM does.
    #[must_use]
    pub fn of_process() -> &'static Self {
        static OPTIONS: LazyLock<Options> = LazyLock::new(|| {
            let values = VARIABLES.map(|name| std::env::var_os(name).unwrap_or_default());
            let values = VARIABLES.into_iter().zip(values.iter().map(|value| value.to_string_lossy()));
            let properties: BTreeMap<_, _> =
                values.flat_map(|(name, value)| properties(name, &value)).collect();
            // As in Java, an unreadable security properties file is ignored.
            let path = properties
                .get(SECURITY_FILE)
                .map(|it| it.trim_start_matches('=').trim_start_matches("file:"));
            let file = path.and_then(|path| stores::read(path).ok()).unwrap_or_default();
            Options { properties, security: security_properties(&String::from_utf8_lossy(&file)) }
        });
        &OPTIONS
    }

    /// The CAs that a client trusts if it has no trust store of its own. As in Java, they are the public
    /// roots unless `javax.net.ssl.trustStore` names a file that exists.
    pub fn default_trusted(&self) -> Result<Vec<Certificate>, String> {
        let counts =
            |store: &Store| store.path().is_some_and(|path| path.exists() || path.as_os_str() == "NONE");
        match self.trust_store().filter(counts) {
            Some(store) => stores::trusted(&store),
            None => Ok(rustls_native_certs::load_native_certs().certs),
        }
    }

    /// The JVM options that are set but not applied, each with the reason.
    #[must_use]
    pub fn warnings(&self) -> Vec<(String, String)> {
        let reason = |name: &str| match name.strip_prefix(TRUST_STORE) {
            Some("") => stores::trusted(&self.trust_store()?).err(),
            Some("Password" | "Type") => None,
            _ if name == CHECK_REVOCATION => self.checks_revocation().then(|| {
                format!("no CRL is downloaded and OCSP is not used; only the files of {CRL_LOCATION} count")
            }),
            _ => TRUST_PREFIXES
                .iter()
                .any(|it| name.starts_with(it))
                .then(|| "this JVM option has no effect".into()),
        };
        self.properties.keys().filter_map(|name| Some((format!("-D{name}"), reason(name)?))).collect()
    }

    pub(crate) fn trust_store(&self) -> Option<Store> {
        let get = |suffix| self.properties.get(&format!("{TRUST_STORE}{suffix}")).filter(|it| !it.is_empty());
        Some(Store {
            key: format!("-D{TRUST_STORE}"),
            source: Source::File(get("")?.clone()),
            password: get("Password").map(|password| Secret::new(password.as_str())),
        })
    }

    /// Fails if the listener would admit a client that Kafka rejects under these options.
    pub(crate) fn check(&self, listener: &Listener) -> Result<(), String> {
        let fail = |option: &str, remedy: &str| {
            Err(format!("with -D{option}, Kafka rejects clients that this listener would admit; {remedy}"))
        };
        let checks_clients = listener.client_auth != ClientAuth::None;
        for (name, value) in self.properties.iter().filter(|_| checks_clients) {
            match name.as_str() {
                CHECK_REVOCATION if self.checks_revocation() && !listener.has_crls => {
                    return fail(name, &format!("set {CRL_LOCATION} to the CRL files of your CAs"));
                }
                "jdk.tls.maxCertificateChainLength" | "jdk.tls.server.maxInboundCertificateChainLength"
                    if value.parse().is_ok_and(|max: usize| max < CHAIN_COUNT_MAX) =>
                {
                    return fail(name, &format!("remove it to allow {CHAIN_COUNT_MAX} certificates"));
                }
                "jdk.tls.server.SignatureSchemes" if !value.is_empty() => {
                    return fail(name, "remove it to allow them");
                }
                _ => {}
            }
        }
        for key in ["jdk.certpath.disabledAlgorithms", TLS_DISABLED] {
            for entry in self.security.get(key).into_iter().flat_map(|list| list.split(',')).map(str::trim) {
                let option = format!("{SECURITY_FILE} ({key} has {entry})");
                if checks_clients && disables_certificates(entry) {
                    return fail(&option, "remove the entry to allow them");
                }
                if key == TLS_DISABLED && listener.enabled.iter().any(|name| disables(entry, name)) {
                    return fail(&option, "leave it out of ssl.enabled.protocols or ssl.cipher.suites");
                }
            }
        }
        Ok(())
    }

    fn sort(&self, addresses: &mut [SocketAddr]) {
        let is = |value| self.properties.get(PREFER_IPV6).is_some_and(|it| it.eq_ignore_ascii_case(value));
        let prefers_ipv6 = is("true") || (is("system") && addresses.first().is_some_and(SocketAddr::is_ipv6));
        addresses.sort_by_key(|address| address.is_ipv6() != prefers_ipv6);
    }

    fn checks_revocation(&self) -> bool {
        self.properties.get(CHECK_REVOCATION).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}

/// Resolves a host as Java does: IPv4 comes first, unless [`PREFER_IPV6`] says otherwise. The family decides
/// which address of ours the peer's ACLs and connection limits see.
pub fn addresses(host: impl ToSocketAddrs) -> std::io::Result<Vec<SocketAddr>> {
    let mut addresses = Vec::from_iter(host.to_socket_addrs()?);
    Options::of_process().sort(&mut addresses);
    Ok(addresses)
}

/// Splits an environment variable into options. Quotes are honoured in the variables that the JVM reads
/// itself. Kafka's scripts only split their variables at white space.
#[must_use]
pub fn words(variable: &str, options: &str) -> Vec<String> {
    if !variable.contains("JAVA") {
        return options.split_whitespace().map(str::to_owned).collect();
    }
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quote = None;
    for c in options.chars().chain([' ']) {
        match (quote, c) {
            (None, '"' | '\'') => quote = Some(c),
            (None, _) if c.is_whitespace() => words.push(std::mem::take(&mut word)),
            _ if quote == Some(c) => quote = None,
            _ => word.push(c),
        }
    }
    words
}

/// Parses the `-D` options of an environment variable.
pub(crate) fn properties(variable: &str, options: &str) -> BTreeMap<String, String> {
    let words = words(variable, options);
    let pairs = words.iter().filter_map(|word| word.strip_prefix("-D")?.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Parses the subset of the properties format that algorithm lists need. They contain no escapes.
fn security_properties(text: &str) -> BTreeMap<String, String> {
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', '!'])).collect();
    let text = lines.join("\n").replace("\\\n", "");
    let separators = ['=', ':', ' ', '\t'];
    let pairs = text.lines().filter_map(|line| line.split_once(separators));
    pairs.map(|(key, value)| (key.to_owned(), value.trim_start_matches(separators).to_owned())).collect()
}

/// Whether an entry of a `disabledAlgorithms` list names a protocol or a cipher suite, or a part of the
/// suite.
fn disables(entry: &str, name: &str) -> bool {
    let [entry, name] = [entry, name].map(|text| text.to_uppercase().replace('-', "_"));
    match entry.split_once('*') {
        Some((start, end)) => name.starts_with(start) && end.split('*').all(|part| name.contains(part)),
        None => format!("_{name}_").contains(&format!("_{entry}_")),
    }
}

/// Whether an entry of a `disabledAlgorithms` list forbids a client certificate that Corelog accepts.
fn disables_certificates(entry: &str) -> bool {
    const ACCEPTED: [&str; 13] = [
        "SHA2",
        "SHA3",
        "SHA5",
        "RSASSAPSS",
        "RSA_PSS_",
        "RSA_PKCS1_SHA256",
        "ECDSA_SECP",
        "ED25519",
        "EDDSA",
        "SECP256R1",
        "SECP384R1",
        "SECP521R1",
        "PRIME256V1",
    ];
    let entry = entry.to_uppercase().replace('-', "");
    let words: Vec<&str> = entry.split_whitespace().collect();
    let has = |word| words.contains(&word);
    if has("JDKCA") || (has("USAGE") && !has("TLSCLIENT") && !entry.contains("SIGNATURE")) {
        return false;
    }
    match words[..] {
        [
            kind @ ("RSA" | "DSA" | "EC" | "RSASSAPSS"),
            "KEYSIZE",
            relation @ ("<" | "<=" | "=="),
            bits,
            ..,
        ] => {
            let bits_min = if kind == "EC" { 256 } else { 2048 };
            bits.parse().is_ok_and(|bits: u32| bits > bits_min || (bits == bits_min && relation != "<"))
        }
        ["RSA" | "DSA" | "EC" | "ECDSA", ..] => true,
        [name, ..] => ACCEPTED.iter().any(|start| name.starts_with(start)),
        [] => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jvm_tls_option_is_rejected_only_if_ignoring_it_would_admit_more_clients() {
        let defaults = "jdk.tls.disabledAlgorithms=SSLv3, TLSv1, TLSv1.1, RC4, DES, MD5withRSA, DH keySize < 1024, \
                        EC keySize < 224, 3DES_EDE_CBC, anon, NULL, ECDH, TLS_RSA_*,";
        // `expected` says whether the check fails for a listener without client authentication, with it, and
        // with CRLs too.
        for (options, file, expected) in [
            ("'-Dcom.sun.net.ssl.checkRevocation=TRUE'", "", [false, true, false]),
            ("-Dcom.sun.net.ssl.checkRevocation=false -Dcom.sun.security.enableCRLDP=true", "", [false; 3]),
            ("-Djdk.tls.maxCertificateChainLength=2", "", [false, true, true]),
            ("-Djdk.tls.maxCertificateChainLength=15 -Djdk.certpath.disabledAlgorithms=EC", "", [false; 3]),
            ("", defaults, [false; 3]),
            (
                "",
                "jdk.certpath.disabledAlgorithms=SHA1, RSA keySize < 2048, SHA256 usage SignedJAR",
                [false; 3],
            ),
            ("", "jdk.certpath.disabledAlgorithms = MD5, \\\n  RSA keySize < 3072", [false, true, true]),
            ("", "jdk.tls.disabledAlgorithms=TLSv1.2", [true; 3]),
            ("", "jdk.tls.disabledAlgorithms=AES_128_GCM", [true; 3]),
            ("", "#jdk.tls.disabledAlgorithms=TLSv1.2\nnetworkaddress.cache.ttl=5", [false; 3]),
        ] {
            let jvm = Options {
                properties: properties(VARIABLES[0], options),
                security: security_properties(file),
            };
            let listeners =
                [(ClientAuth::None, false), (ClientAuth::Requested, false), (ClientAuth::Required, true)];
            let fails = listeners.map(|(client_auth, has_crls)| {
                let enabled = vec!["TLSv1.2".into(), "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256".into()];
                jvm.check(&Listener { client_auth, has_crls, enabled }).is_err()
            });
            assert_eq!(fails, expected, "{options}{file}");
        }
    }

    #[test]
    fn ipv4_addresses_come_first_unless_prefer_ipv6_addresses_is_set() {
        let [four, six]: [SocketAddr; 2] = ["127.0.0.1:1", "[::1]:1"].map(|it| it.parse().unwrap());
        for (value, expected) in
            [("", [four; 2]), ("false", [four; 2]), ("TRUE", [six; 2]), ("system", [four, six])]
        {
            let properties = properties("KAFKA_OPTS", &format!("-D{PREFER_IPV6}={value}"));
            let options = Options { properties, security: BTreeMap::new() };
            let firsts = [[four, six], [six, four]].map(|mut addresses| {
                options.sort(&mut addresses);
                addresses[0]
            });
            assert_eq!(firsts, expected, "{value}");
        }
    }
}
