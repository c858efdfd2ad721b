//! TLS and authentication on the admin listener and the metrics listener.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use it::cluster::eventually;
use it::node::free_ports;

use super::{data, started, wait_for_line};

/// The status and body of a GET, or of a POST if there is a body.
pub fn https(
    trusted: &str,
    url: &str,
    credentials: Option<&str>,
    body: Option<&str>,
) -> Result<(u16, String), String> {
    let settings = ::tls::Settings::of_client(&|key| (key == "ssl.truststore.location").then_some(trusted))?;
    let client = ::tls::http::Client::new(&settings)?;
    let header = credentials.map(|credentials| format!("Basic {}", STANDARD.encode(credentials)));
    let headers: Vec<_> = header.iter().map(|value| ("authorization", value.as_str())).collect();
    let response = match body {
        Some(body) => client.post(url, &headers, body.as_bytes())?,
        None => client.get(url, &headers)?,
    };
    Ok((response.status, String::from_utf8(response.body).unwrap()))
}

#[test]
fn metrics_need_tls_and_a_password_while_probes_need_neither() {
    let admin = SocketAddr::from(([127, 0, 0, 1], free_ports::<1>()[0]));
    let store = data("server.pem");
    let ca = data("ca.crt");
    let address = admin.to_string();
    let settings = [
        ("listener.name.external.ssl.keystore.location", store.as_str()),
        ("ssl.truststore.location", &ca),
        ("ssl.client.auth", "required"),
        ("corelog.admin.listener", &address),
        ("corelog.admin.tls", "external"),
        ("corelog.admin.users", "prometheus:scrape-secret"),
    ];
    let mut node = started(super::node("SSL", &settings));
    let user = Some("prometheus:scrape-secret");
    let url = |path: &str| format!("https://{admin}{path}");
    let status = |path: &str, credentials| https(&ca, &url(path), credentials, None).unwrap().0;
    eventually("it is ready", || it::http::call(admin, "GET", "/ready", "").ok().filter(|it| it.0 == 200));
    assert_eq!([status("/live", None), status("/ready", None)], [200; 2]);
    for path in ["/metrics", "/jolokia/list", "/other"] {
        assert_eq!([status(path, None), status(path, Some("prometheus:wrong-secret"))], [401; 2]);
        assert_eq!(https(&ca, &format!("http://{admin}{path}"), user, None).unwrap().0, 403);
    }
    wait_for_line(&mut node, &["HTTP authentication failed", "client=127.0.0.1:"]);
    let (_, metrics) = https(&ca, &url("/metrics"), user, None).unwrap();
    let is_expiry = |line: &str| {
        line.starts_with("corelog_network_tls_certificate_expiry_days") && line.contains("\"admin\"")
    };
    assert!(metrics.lines().any(is_expiry), "{metrics}");
    // Both the request and the response take several TLS records.
    let calls = format!("[{}]{}", [r#"{"type":"list"}"#; 4].join(","), " ".repeat(100_000));
    let (code, lists) = https(&ca, &url("/jolokia/"), user, Some(&calls)).unwrap();
    assert!(code == 200 && lists.len() > 64 << 10 && lists.ends_with(']'), "{code}: {}", lists.len());
    assert!(!node.tool("configs --describe --all --entity-type brokers --entity-name 1").contains("-secret"));

    assert!(https(&data("renewed.crt"), &url("/live"), None, None).is_err());
    wait_for_line(&mut node, &["TLS handshake failed", "listener=admin"]);
    super::dynamic::alter(&node, &[(settings[0].0, &data("renewed.pem"))]);
    eventually("the new store is used", || https(&data("renewed.crt"), &url("/live"), None, None).ok());
    assert!(node.stop().success() && !node.log().contains("-secret"));
}

#[test]
fn tls_without_a_key_store_fails_startup() {
    let mut node =
        super::node("PLAINTEXT", &[("corelog.admin.listener", "127.0.0.1:0"), ("corelog.admin.tls", "web")]);
    node.start();
    assert_eq!(node.wait().code(), Some(1));
    assert!(node.log().contains("TLS of listener admin: neither ssl.keystore.location"), "{}", node.log());
}

#[test]
fn the_metrics_listener_has_its_own_tls_and_users_and_no_console() {
    let [admin, metrics] = free_ports::<2>().map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let store = data("server.pem");
    let ca = data("ca.crt");
    let settings = [
        ("listener.name.web.ssl.keystore.location", store.as_str()),
        ("corelog.admin.listener", &admin.to_string()),
        ("corelog.metrics.listener", &metrics.to_string()),
        ("corelog.metrics.tls", "web"),
        ("corelog.metrics.users", "prometheus:scrape-secret"),
    ];
    let node = started(super::node("PLAINTEXT", &settings));
    eventually("it is ready", || it::http::call(metrics, "GET", "/ready", "").ok().filter(|it| it.0 == 200));
    let user = Some("prometheus:scrape-secret");
    let status = |url: String, user| https(&ca, &url, user, None).unwrap().0;
    for (path, expected) in [("/metrics", 200), ("/jolokia/version", 200), ("/console/", 404)] {
        assert_eq!(status(format!("https://{metrics}{path}"), user), expected, "{path}");
        assert_eq!(status(format!("https://{metrics}{path}"), None), 401, "{path}");
        assert_eq!(status(format!("http://{metrics}{path}"), user), 403, "{path}");
        assert_eq!(status(format!("http://{admin}{path}"), None), 200, "{path}");
    }
    assert!(!node.tool("configs --describe --all --entity-type brokers --entity-name 1").contains("-secret"));
}
