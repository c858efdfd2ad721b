//! What the environment says about a node's HTTP requests: the proxies that apply, and the settings of the
//! JVM's networking and of the clouds' SDKs that Corelog does not honour.
//!
//! Invariant: no value is reported, except a proxy's host and port.

use crate::log;
use metadata::config::Props;
use tls::proxy::{self, Proxies, Rules};

/// A setting without effect.
#[derive(Debug, PartialEq)]
pub struct Ignored {
    /// An environment variable, or `-D` and a system property.
    pub name: String,
    pub hint: Option<&'static str>,
}

const SOCKS: &str = "only HTTP proxies are supported";
/// A system property is ignored if it has one of these prefixes, unless it chooses an HTTP proxy.
const PROPERTIES: [(&str, Option<&str>); 22] = [
    ("socks", Some(SOCKS)),
    ("java.net.socks.", Some(SOCKS)),
    (
        "java.net.useSystemProxies",
        Some("the desktop's proxy settings are not read; it only enables HTTPS_PROXY for Azure"),
    ),
    ("java.net.", None),
    ("http.", None),
    ("https.", None),
    ("jdk.http", None),
    ("jdk.net.", None),
    ("sun.net.", None),
    ("networkaddress.", None),
    ("aws.", Some("only the AWS_* variables are read")),
    ("software.amazon.", None),
    ("com.amazonaws.", None),
    ("azure.", None),
    ("com.azure.", None),
    ("google.", None),
    ("com.google.api.", None),
    ("com.google.cloud.", None),
    // Azure's and Google's SDKs also read some of their variables from system properties.
    ("AZURE_", Some("only the variable is read")),
    ("GOOGLE_", Some("only the variable is read")),
    ("HTTP_PROXY", None),
    ("HTTPS_PROXY", None),
];
/// The variables of the SDKs that Corelog does not read. A name that ends with `_` is a prefix.
const VARIABLES: [(&str, Option<&str>); 4] = [
    ("AWS_USE_FIPS_ENDPOINT AWS_USE_DUALSTACK_ENDPOINT", Some("set the store's endpoint.url instead")),
    ("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", Some("set AWS_EC2_METADATA_SERVICE_ENDPOINT instead")),
    (
        "AZURE_CLIENT_CERTIFICATE_ AZURE_CLIENT_SEND_CERTIFICATE_CHAIN AZURE_USERNAME AZURE_PASSWORD",
        Some("use a client secret, a workload identity or a managed identity"),
    ),
    (
        "AWS_ACCOUNT_ID_ENDPOINT_MODE AWS_AUTH_SCHEME_PREFERENCE AWS_CONTAINER_AUTHORIZATION_TOKEN \
         AWS_CONTAINER_SERVICE_ENDPOINT AWS_DEFAULTS_MODE AWS_EC2_INSTANCE_PROFILE_NAME \
         AWS_IGNORE_CONFIGURED_ENDPOINT_URLS AWS_MAX_ATTEMPTS AWS_METADATA_SERVICE_ \
         AWS_REQUEST_CHECKSUM_CALCULATION AWS_RESPONSE_CHECKSUM_VALIDATION AWS_RETRY_MODE AWS_S3_DISABLE_ \
         AWS_S3_USE_ARN_REGION AWS_S3_US_EAST_1_REGIONAL_ENDPOINT AWS_SDK_UA_APP_ID \
         AWS_SIGV4A_SIGNING_REGION_SET AZURE_ADDITIONALLY_ALLOWED_TENANTS AZURE_CLOUD \
         AZURE_KUBERNETES_TOKEN_PROXY AZURE_POD_IDENTITY_ AZURE_REGIONAL_AUTHORITY_NAME AZURE_REQUEST_ \
         AZURE_TOKEN_CREDENTIALS IDENTITY_SERVER_THUMBPRINT IMDS_ENDPOINT MSI_ENDPOINT MSI_SECRET \
         GOOGLE_API_CERTIFICATE_CONFIG GOOGLE_API_USE_ GOOGLE_CLOUD_QUOTA_PROJECT GOOGLE_CLOUD_UNIVERSE_DOMAIN \
         NO_GCE_CHECK",
        None,
    ),
];
/// Hosts often set these for other programs, so they are named only if the node uses that cloud's store.
const SHARED_VARIABLES: [(Rules, &str); 4] = [
    (Rules::Aws, "AWS_CONFIG_FILE"),
    (Rules::Aws, "AWS_PROFILE"),
    (Rules::Aws, "AWS_SHARED_CREDENTIALS_FILE"),
    (Rules::Google, "CLOUDSDK_CONFIG"),
];
/// Stands for any remote server when a proxy is chosen. No request is sent to it.
const ANY_HOST: &str = "host.invalid";

/// Logs the proxies, and one warning for all ignored settings.
pub fn report(config: &Props) {
    let environment = Proxies::of_process();
    for (requests, proxy) in proxies(config, environment) {
        log::info("HTTP requests use a proxy", &[("for", &requests), ("proxy", &proxy)]);
    }
    let names: Vec<String> = ignored(config, environment).into_iter().map(|it| it.name).collect();
    if !names.is_empty() {
        log::warn(
            "settings of the JVM or of a cloud's SDK have no effect",
            &[("settings", &names.join(","))],
        );
    }
}

pub fn ignored(config: &Props, environment: &Proxies) -> Vec<Ignored> {
    let store = store_rules(config);
    let lacks_proxy = |rules| environment.for_url(rules, &format!("https://{ANY_HOST}")).is_none();
    let of_property = |name: &str, value: &str| match name {
        "https.proxy" | "http.proxy" | "all.proxy" | "no.proxy" if !uses_kubernetes(config) => {
            Some(Some("only requests to the Kubernetes API use it"))
        }
        tls::jvm::PREFER_IPV6 => None,
        _ if !proxy::is_property(name) => {
            PROPERTIES.iter().find(|(prefix, _)| name.starts_with(prefix)).map(|(_, hint)| *hint)
        }
        _ if name.ends_with("Port") && value.parse::<u16>().is_err() => Some(Some("it is not a port number")),
        _ => None,
    };
    let of_variable = |name: &str| {
        let is_named = |it: &str| it == name || (it.ends_with('_') && name.starts_with(it));
        match store {
            Some(Rules::Aws) if name.eq_ignore_ascii_case("HTTPS_PROXY") && lacks_proxy(Rules::Aws) => Some(
                Some("as with Amazon's SDK, S3 uses -Dhttp.proxyHost and -Dhttp.proxyPort, or HTTP_PROXY"),
            ),
            Some(rules) if SHARED_VARIABLES.contains(&(rules, name)) => Some(None),
            _ => VARIABLES.iter().find(|(names, _)| names.split(' ').any(is_named)).map(|(_, hint)| *hint),
        }
    };
    // `false` is the default of the switches that choose an endpoint or a proxy.
    let is_set = |(name, value): &(&String, &String)| {
        let is_switch = name.starts_with("AWS_USE_") || *name == "java.net.useSystemProxies";
        !(value.is_empty() || (is_switch && value.eq_ignore_ascii_case("false")))
    };
    let properties = environment.properties.iter().filter(is_set);
    let variables = environment.variables.iter().filter(is_set);
    properties
        .filter_map(|(name, value)| {
            Some(Ignored { hint: of_property(name, value)?, name: format!("-D{name}") })
        })
        .chain(
            variables.filter_map(|(name, _)| Some(Ignored { hint: of_variable(name)?, name: name.clone() })),
        )
        .collect()
}

/// Each kind of request that has a proxy, with that proxy.
fn proxies(config: &Props, environment: &Proxies) -> Vec<(&'static str, proxy::Proxy)> {
    let kinds = [
        ("identity providers and schema registries (https)", Some(Rules::Jdk), "https"),
        ("identity providers and schema registries (http)", Some(Rules::Jdk), "http"),
        ("the remote store", store_rules(config), "https"),
        ("the Kubernetes API", uses_kubernetes(config).then_some(Rules::Kubernetes), "https"),
    ];
    let proxy = |rules, scheme| environment.for_url(rules, &format!("{scheme}://{ANY_HOST}"));
    kinds.into_iter().filter_map(|(kind, rules, scheme)| Some((kind, proxy(rules?, scheme)?))).collect()
}

fn uses_kubernetes(config: &Props) -> bool {
    config.values().any(|it| it.trim().starts_with("io.strimzi.kafka.Kubernetes"))
}

fn store_rules(config: &Props) -> Option<Rules> {
    let (_, class) = config.iter().find(|(key, _)| key.ends_with("storage.backend.class"))?;
    match class.trim().rsplit('.').next()? {
        "S3Storage" => Some(Rules::Aws),
        "GcsStorage" => Some(Rules::Google),
        "AzureBlobStorage" => Some(Rules::Azure),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `variables` are separated by `;`.
    fn names(store: &str, variables: &str) -> String {
        let config = Props::from([("rsm.config.storage.backend.class".into(), format!("a.{store}"))]);
        let pairs = variables.split(';').map(|pair| pair.split_once('=').unwrap());
        let environment = Proxies::new(pairs.map(|(name, value)| (name.into(), value.into())).collect());
        Vec::from_iter(ignored(&config, &environment).into_iter().map(|it| it.name)).join(" ")
    }

    #[test]
    fn only_the_jvm_and_sdk_settings_without_effect_are_named() {
        for (store, variables, expected) in [
            (
                "",
                "KAFKA_OPTS=-DsocksProxyHost=a -Daws.accessKeyId=b -Dx=c",
                "-Daws.accessKeyId -DsocksProxyHost",
            ),
            ("", "JAVA_TOOL_OPTIONS=-Djava.net.useSystemProxies=true", "-Djava.net.useSystemProxies"),
            ("", "KAFKA_OPTS=-Djava.net.useSystemProxies=false;AWS_USE_FIPS_ENDPOINT=false", ""),
            ("", "KAFKA_OPTS=-Dhttps.proxyHost=a -Dhttps.proxyPort=1 -Dhttp.nonProxyHosts=b", ""),
            ("", "KAFKA_OPTS=-Dhttps.proxyPort=x -Dhttps.protocols=y", "-Dhttps.protocols -Dhttps.proxyPort"),
            ("", "KAFKA_OPTS=-Djava.net.preferIPv6Addresses=true", ""),
            ("", "KAFKA_OPTS=-Dhttps.proxy=a:1", "-Dhttps.proxy"),
            ("", "AWS_USE_DUALSTACK_ENDPOINT=true;AWS_REGION=r", "AWS_USE_DUALSTACK_ENDPOINT"),
            ("", "AZURE_CLIENT_CERTIFICATE_PATH=p;AZURE_CLIENT_ID=i", "AZURE_CLIENT_CERTIFICATE_PATH"),
            ("", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=f;AWS_PROFILE=p;HTTPS_PROXY=http://a:1", ""),
            ("S3Storage", "AWS_PROFILE=p;HTTPS_PROXY=http://a:1", "AWS_PROFILE HTTPS_PROXY"),
            ("S3Storage", "HTTPS_PROXY=http://a:1;HTTP_PROXY=http://a:1", ""),
        ] {
            assert_eq!(names(store, variables), expected, "{variables}");
        }
    }
}
