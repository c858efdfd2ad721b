//! Client trust beyond the static trust store: JVM options, CRL files and missing stores.

use std::process::Command;

use it::cluster::eventually;
use it::folder::Folder;
use it::node::Node;

use super::dynamic::alter;
use super::{PLAIN_MODULE, connect, data, started, wait_for_line};

const CHECK_REVOCATION: &str = "-Dcom.sun.net.ssl.checkRevocation=true";
/// The key stores of clients of `ca.crt` and of `paths/root.crt`.
const CLIENTS: [&str; 2] = ["client.pem", "paths/imported.p12"];

fn node(settings: &[(&str, &str)]) -> Node {
    let store = data("server.pem");
    super::node(
        "SSL",
        &[&[("ssl.keystore.location", store.as_str()), ("ssl.client.auth", "required")], settings].concat(),
    )
}

/// Returns whether each of `CLIENTS` is served.
fn served(node: &Node) -> [bool; 2] {
    CLIENTS.map(|store| {
        let ca = data("ca.crt");
        let store = data(store);
        let properties = format!(
            "security.protocol=SSL\nssl.truststore.location={ca}\n\
             ssl.keystore.location={store}\nssl.keystore.password=secret"
        );
        connect(node, &properties).is_ok_and(|mut it| it.metadata(None).is_ok())
    })
}

fn config_check(node: &Node, options: &str) -> (Option<i32>, String) {
    let mut command = Command::new(it::binary());
    let done =
        command.args(["config", "check"]).arg(node.properties()).env("KAFKA_OPTS", options).output().unwrap();
    (done.status.code(), String::from_utf8(done.stdout).unwrap())
}

#[test]
fn the_trust_store_of_the_jvm_replaces_the_public_roots() {
    let mut node = node(&[]);
    let options =
        format!("-Djavax.net.ssl.trustStore={} -Djavax.net.ssl.trustStorePassword=secret", data("trust.p12"));
    node.start_with(|it| {
        _ = it.env("JAVA_TOOL_OPTIONS", options).env("SSL_CERT_FILE", data("paths/root.crt"))
    });
    node.wait_until_it_serves();
    assert_eq!(served(&node), [true, false]);
}

#[test]
fn check_revocation_is_rejected_only_where_client_certificates_are_checked() {
    for (client_auth, expected) in [("requested", 1), ("none", 0)] {
        let node = node(&[("listener.name.external.ssl.client.auth", client_auth)]);
        let (code, report) = config_check(&node, CHECK_REVOCATION);
        assert!(code == Some(expected) && report.contains("checkRevocation"), "{report}");
    }
}

#[test]
fn a_changed_crl_file_applies_to_new_connections_and_a_broken_one_does_not() {
    let folder = Folder::new("crls");
    let crl = folder.join("team.crl");
    std::fs::copy(data("paths/team.crl"), &crl).unwrap();
    let mut node = node(&[
        ("ssl.truststore.location", &data("paths/root.crt")),
        (
            "listener.name.external.corelog.ssl.crl.location",
            &format!("{},{}", data("paths/root.crl"), crl.display()),
        ),
    ]);
    assert_eq!(config_check(&node, CHECK_REVOCATION).0, Some(0));
    node = started(node);
    std::fs::write(&crl, "").unwrap();
    wait_for_line(&mut node, &["failed to reload", "team.crl"]);
    assert_eq!(served(&node), [false, true]);
    std::fs::copy(data("paths/revokes-plain.crl"), &crl).unwrap();
    wait_for_line(&mut node, &["reloaded the TLS stores"]);
    assert_eq!(served(&node), [false, false]);
    wait_for_line(&mut node, &["TLS handshake failed", "is revoked"]);
    std::fs::copy(data("paths/expired.crl"), &crl).unwrap();
    wait_for_line(&mut node, &["a CRL needs renewal"]);
}

#[test]
fn a_removed_ca_stays_removed_when_a_dynamic_store_is_missing_at_the_start() {
    let folder = Folder::new("removed");
    let [keys, trust] = ["keys", "trust"].map(|name| folder.join(name).display().to_string());
    std::fs::copy(data("server.pem"), &keys).unwrap();
    std::fs::copy(data("paths/root.crt"), &trust).unwrap();
    let mut node = started(node(&[("ssl.truststore.location", &data("ca.crt"))]));
    alter(
        &node,
        &[
            ("listener.name.external.ssl.keystore.location", &keys),
            ("listener.name.external.ssl.truststore.location", &trust),
        ],
    );
    eventually("the new CA is trusted", || served(&node)[1].then_some(()));
    for (lost, expected) in [(keys, [false, true]), (trust, [false, false])] {
        assert!(node.stop().success());
        std::fs::remove_file(&lost).unwrap();
        node = started(node);
        assert_eq!(served(&node), expected, "without {lost}");
    }
}

#[test]
fn the_inter_broker_listener_has_its_own_mechanisms_and_warns_of_a_certificate_for_servers_only() {
    let folder = Folder::new("usage");
    let pem =
        ["client.key", "ordinary-server-usage.crt"].map(|name| std::fs::read_to_string(data(name)).unwrap());
    let mut node = super::node(
        "SASL_SSL",
        &[
            ("inter.broker.listener.name", "EXTERNAL"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("listener.name.external.sasl.enabled.mechanisms", "PLAIN"),
            (
                "listener.name.external.plain.sasl.jaas.config",
                &format!("{PLAIN_MODULE} username=a password=b user_a=b;"),
            ),
            ("listener.name.external.ssl.client.auth", "required"),
            ("ssl.keystore.location", &folder.file("node.pem", &pem.concat()).display().to_string()),
            ("ssl.truststore.location", &data("ca.crt")),
        ],
    );
    node.start();
    wait_for_line(&mut node, &["other nodes will reject", "clientAuth"]);
}
