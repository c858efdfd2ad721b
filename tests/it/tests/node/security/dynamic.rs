//! Dynamic security configs: validation before forwarding, and when each change takes effect.

use std::net::TcpStream;

use client::Connection;
use it::cluster::eventually;
use it::folder::Folder;
use it::node::{Node, free_ports};
use protocol::client::{alter_configs as whole, incremental_alter_configs as incremental};

use super::{PLAIN_MODULE, TIMEOUT, connect, connect_to, data, login, started, wait_for_line};

const KEY_STORE: &str = "listener.name.external.ssl.keystore.location";
const BROKER: i8 = 4;
const FILE_PROVIDER: &str = "org.apache.kafka.common.config.provider.FileConfigProvider";
const PROVIDER: [(&str, &str); 2] =
    [("config.providers", "file"), ("config.providers.file.class", FILE_PROVIDER)];

/// The error code and message of an IncrementalAlterConfigs for broker 1.
fn send(connection: &mut Connection, changes: &[(&str, &str)], validate_only: bool) -> (i16, String) {
    let configs = changes.iter().map(|(key, value)| incremental::AlterableConfig {
        name: (*key).into(),
        config_operation: 0,
        value: Some((*value).into()),
    });
    let resources = vec![incremental::AlterConfigsResource {
        resource_type: BROKER,
        resource_name: "1".into(),
        configs: configs.collect(),
    }];
    let response = connection
        .call(&incremental::IncrementalAlterConfigsRequest { resources, validate_only }, 1)
        .unwrap();
    (
        response.responses[0].error_code,
        response.responses[0].error_message.as_deref().unwrap_or_default().to_owned(),
    )
}

fn plaintext(node: &Node) -> Connection {
    Connection::connect(node.address(), "test", TIMEOUT).unwrap()
}

#[track_caller]
pub fn alter(node: &Node, changes: &[(&str, &str)]) {
    assert_eq!(send(&mut plaintext(node), changes, false), (0, String::new()));
}

#[track_caller]
pub fn reject(node: &Node, changes: &[(&str, &str)], cause: &str) {
    let (code, message) = send(&mut plaintext(node), changes, false);
    assert!(code == 42 && message.contains(cause) && !message.contains("-secret"), "{code}: {message}");
}

fn described(node: &Node) -> String {
    node.tool("configs --describe --entity-type brokers --entity-name 1")
}

pub fn presents(node: &Node, certificate: &str) -> bool {
    connect(node, &format!("security.protocol=SSL\nssl.truststore.location={}", data(certificate))).is_ok()
}

#[test]
fn alter_configs_rejects_an_invalid_or_incompatible_tls_store() {
    let folder = Folder::new("stores");
    let store = folder.join("node.pem");
    std::fs::copy(data("server.pem"), &store).unwrap();
    let location = store.display().to_string();
    let node = started(super::node("SSL", &[("ssl.keystore.location", &location)]));
    reject(&node, &[(KEY_STORE, &data("absent"))], "No such file");
    let password = ("listener.name.external.ssl.keystore.password", "wrong-secret");
    reject(&node, &[(KEY_STORE, &data("server.p12")), password], "the store password is wrong");
    reject(&node, &[(KEY_STORE, &data("client.pem"))], "ssl.allow.dn.changes");
    reject(&node, &[("listener.name.external.ssl.truststore.location", &data("ca.crt"))], "cannot be added");
    let configs = vec![whole::AlterableConfig { name: KEY_STORE.into(), value: Some(data("absent").into()) }];
    let resources =
        vec![whole::AlterConfigsResource { resource_type: BROKER, resource_name: "1".into(), configs }];
    let request = whole::AlterConfigsRequest { resources, validate_only: false };
    assert_eq!(plaintext(&node).call(&request, 2).unwrap().responses[0].error_code, 42);
    assert_eq!(send(&mut plaintext(&node), &[(KEY_STORE, &data("renewed.pem"))], true).0, 0);
    assert!(!described(&node).contains("ssl.") && presents(&node, "server.crt"));

    alter(&node, &[(KEY_STORE, &location)]);
    std::fs::copy(data("renewed.pem"), &store).unwrap();
    alter(&node, &[(KEY_STORE, &location)]);
    assert!(presents(&node, "renewed.crt"), "the same location is reloaded before the response");
    std::fs::write(&store, "half a file").unwrap();
    reject(&node, &[(KEY_STORE, &location)], "not JKS, PKCS12 or PEM");
}

#[test]
fn unauthorized_user_cannot_probe_files_and_inter_broker_stores_must_stay_compatible() {
    let store = data("server.pem");
    let ca = data("ca.crt");
    let settings = [
        ("ssl.keystore.location", store.as_str()),
        ("ssl.truststore.location", &ca),
        ("ssl.client.auth", "required"),
        ("inter.broker.listener.name", "EXTERNAL"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:CN=node"),
    ];
    let node = started(super::node("SSL", &settings));
    let client = format!(
        "security.protocol=SSL\nssl.truststore.location={ca}\nssl.keystore.location={}",
        data("client.pem")
    );
    for location in [data("absent"), data("renewed.pem")] {
        assert_eq!(send(&mut connect(&node, &client).unwrap(), &[(KEY_STORE, &location)], false).0, 31);
    }
    let trust = ("listener.name.external.ssl.truststore.location", &*data("other-ca.crt"));
    reject(&node, &[trust], "the inter-broker handshake from");
    alter(&node, &[(KEY_STORE, &data("renewed.pem"))]);
}

#[test]
fn an_open_listener_reloads_tls_stores_through_config_providers_but_not_ssl_client_auth() {
    let folder = Folder::new("providers");
    let secrets = folder.file("secrets", "store=secret\nalice=alice-secret\nother=other-secret\n");
    let variable = |key: &str| format!("${{file:{}:{key}}}", secrets.display());
    let jaas = "listener.name.external.plain.sasl.jaas.config";
    let store = data("renewed.pem");
    let old = format!("{PLAIN_MODULE} user_alice=\"old\";");
    let settings =
        [("ssl.keystore.location", store.as_str()), ("sasl.enabled.mechanisms", "PLAIN"), (jaas, &old)];
    let mut node = started(super::node("SASL_SSL", &settings));
    let is_served = |node: &Node, password: &str| {
        let trust = format!("security.protocol=SASL_SSL\nssl.truststore.location={}\n", data("server.crt"));
        connect(node, &(trust + &login("PLAIN", "alice", password))).is_ok()
    };
    reject(&node, &[&PROVIDER[..], &[(KEY_STORE, "${file:/no/such:key}")]].concat(), "Could not read");
    for path in [folder.path().to_owned(), folder.file("large", &"#".repeat(2 << 20))] {
        let variable = format!("${{file:{}:key}}", path.display());
        reject(&node, &[&PROVIDER[..], &[(KEY_STORE, &variable)]].concat(), "not a regular file of at most");
    }
    reject(&node, &[&PROVIDER[..], &[(KEY_STORE, &variable("other"))]].concat(), "the broker's log");
    wait_for_line(&mut node, &["rejected a change of security settings", ":other}", "No such file"]);

    let p12 = data("server.p12");
    let password = variable("store");
    let new = format!("{PLAIN_MODULE} user_alice=\"{}\";", variable("alice"));
    let stores = [
        (KEY_STORE, p12.as_str()),
        ("listener.name.external.ssl.keystore.password", &password),
        (jaas, &new),
    ];
    alter(&node, &[&PROVIDER[..], &stores].concat());
    eventually("the new store is used", || is_served(&node, "old").then_some(()));
    assert!(node.stop().success());
    node = started(node);
    assert!(
        is_served(&node, "alice-secret") && !is_served(&node, "old") && !is_served(&node, &variable("alice"))
    );

    alter(&node, &[("listener.name.external.ssl.client.auth", "required")]);
    alter(&node, &[(KEY_STORE, &store)]);
    eventually("the first store is back", || (!is_served(&node, "alice-secret")).then_some(()));
    alter(&node, &[(KEY_STORE, &p12)]);
    eventually("no certificate is required yet", || is_served(&node, "alice-secret").then_some(()));
    assert!(node.stop().success());
    assert!(!node.log().contains("-secret") && !node.log().contains("level=error"), "{}", node.log());
    node = started(node);
    assert!(!is_served(&node, "alice-secret"));
}

#[test]
fn a_secured_listener_is_added_and_comes_back_with_another_protocol() {
    let mut node = started(super::node("PLAINTEXT", &[("corelog.shards", "2")]));
    let [port] = free_ports();
    let before = format!(
        "PLAINTEXT://{},EXTERNAL://{},CONTROLLER://{}",
        node.address(),
        node.external(),
        node.controller()
    );
    let listeners = format!("{before},NEW://127.0.0.1:{port}");
    let map = |protocol: &str| {
        format!("PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,NEW:{protocol}")
    };
    let sasl_ssl = map("SASL_SSL");
    let store = data("server.pem");
    let jaas = format!("{PLAIN_MODULE} user_alice=\"alice-secret\";");
    let changes = [
        ("listeners", listeners.as_str()),
        ("listener.security.protocol.map", &sasl_ssl),
        ("listener.name.new.sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.new.plain.sasl.jaas.config", &jaas),
        ("listener.name.new.ssl.keystore.location", &store),
    ];
    reject(&node, &changes[..3], "sasl.jaas.config is not set");
    reject(&node, &changes[..4], "neither ssl.keystore.location nor");
    let ssl = format!("security.protocol=SSL\nssl.truststore.location={}\n", data("ca.crt"));
    let sasl = |password: &str| ssl.replace("=SSL", "=SASL_SSL") + &login("PLAIN", "alice", password);
    let is_served =
        |properties: &str| connect_to(port, properties).is_ok_and(|mut it| it.metadata(None).is_ok());
    let requires_a_login = || {
        // Opens a connection on each shard.
        let _open = [(); 2].map(|()| connect_to(port, &sasl("alice-secret")).unwrap());
        assert!(!is_served(&sasl("wrong")) && !is_served(&ssl) && !is_served(""));
    };
    let wait_until_open = |is_open: bool| {
        eventually("the port follows", || {
            (TcpStream::connect(("127.0.0.1", port)).is_ok() == is_open).then_some(())
        });
    };
    alter(&node, &changes);
    wait_until_open(true);
    requires_a_login();
    assert!(node.stop().success());
    node = started(node);
    requires_a_login();

    for (protocol, properties) in [("SSL", ssl.clone()), ("SASL_SSL", sasl("alice-secret"))] {
        alter(&node, &[("listeners", &before)]);
        wait_until_open(false);
        alter(&node, &[("listeners", &listeners), ("listener.security.protocol.map", &map(protocol))]);
        wait_until_open(true);
        assert!(connect_to(port, &properties).is_ok());
    }
    requires_a_login();
}

#[test]
fn a_failed_listener_opens_once_its_config_provider_file_and_key_store_are_restored() {
    let folder = Folder::new("late");
    let [port] = free_ports();
    let store = folder.join("node.pem");
    let locations = format!("store={}\n", store.display());
    let file = folder.file("locations", &locations);
    std::fs::copy(data("server.pem"), &store).unwrap();
    let mut node = started(super::node("PLAINTEXT", &[]));
    let address = node.address();
    let external = node.external();
    let controller = node.controller();
    let listeners = format!(
        "PLAINTEXT://{address},EXTERNAL://{external},CONTROLLER://{controller},NEW://127.0.0.1:{port}"
    );
    let changes = [
        ("listeners", listeners.as_str()),
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,NEW:SSL",
        ),
        ("listener.name.new.ssl.keystore.location", &format!("${{file:{}:store}}", file.display())),
    ];
    alter(&node, &[&PROVIDER[..], &changes].concat());
    assert!(node.stop().success());
    [&file, &store].into_iter().for_each(|path| std::fs::remove_file(path).unwrap());

    node = started(node);
    wait_for_line(&mut node, &["failed to resolve a config provider"]);
    std::fs::rename(folder.file("restored", &locations), &file).unwrap();
    wait_for_line(&mut node, &["failed to open listener", "No such file"]);
    std::fs::copy(data("server.pem"), &store).unwrap();
    let ssl = format!("security.protocol=SSL\nssl.truststore.location={}", data("ca.crt"));
    eventually("the listener is open", || connect_to(port, &ssl).ok()?.metadata(None).ok().map(drop));
}

#[test]
fn client_certificates_stay_required_when_the_dynamic_stores_do_not_load_at_the_start() {
    let folder = Folder::new("required");
    let own = data("server.pem");
    let ca = data("ca.crt");
    let store = folder.join("node.pem");
    let file = folder.file("locations", &format!("store={}\n", store.display()));
    std::fs::copy(&own, &store).unwrap();
    let settings = [("ssl.keystore.location", own.as_str()), ("ssl.truststore.location", &ca)];
    let mut node = started(super::node("SSL", &settings));
    let variable = format!("${{file:{}:store}}", file.display());
    let changes = [("listener.name.external.ssl.client.auth", "required"), (KEY_STORE, &variable)];
    alter(&node, &[&PROVIDER[..], &changes].concat());
    let anonymous = format!("security.protocol=SSL\nssl.truststore.location={ca}\n");
    let certified = format!("{anonymous}ssl.keystore.location={}", data("client.pem"));
    for lost in [None, Some(&store), Some(&file)] {
        assert!(node.stop().success());
        lost.into_iter().for_each(|path| std::fs::remove_file(path).unwrap());
        node = started(node);
        let is_served = |client: &str| connect(&node, client).is_ok_and(|mut it| it.metadata(None).is_ok());
        assert_eq!((is_served(&certified), is_served(&anonymous)), (true, false), "without {lost:?}");
    }
}

#[test]
fn a_listener_rejects_clients_while_its_dynamic_client_auth_cannot_apply() {
    let own = data("server.pem");
    let ca = data("ca.crt");
    let anonymous = format!("security.protocol=SSL\nssl.truststore.location={ca}\n");
    let certified = format!("{anonymous}ssl.keystore.location={}", data("client.pem"));
    for (lost, client) in [("types", &anonymous), ("ca.crt", &certified)] {
        let folder = Folder::new("weak");
        let kind = format!("${{file:{}:type}}", folder.file("types", "type=PEM\n").display());
        let trust = folder.join("ca.crt").display().to_string();
        std::fs::copy(&ca, &trust).unwrap();
        let settings = [("ssl.keystore.location", own.as_str()), ("ssl.truststore.location", &ca)];
        let mut node = started(super::node("SSL", &settings));
        let changes = [
            ("listener.name.external.ssl.client.auth", "required"),
            ("listener.name.external.ssl.keystore.type", &kind),
            ("listener.name.external.ssl.truststore.location", &trust),
        ];
        alter(&node, &[&PROVIDER[..], &changes].concat());
        assert!(node.stop().success());
        let file = std::fs::read_to_string(node.properties()).unwrap();
        std::fs::write(node.properties(), file.replace("ssl.truststore.location", "#")).unwrap();
        let lost = folder.join(lost);
        let content = std::fs::read(&lost).unwrap();
        std::fs::remove_file(&lost).unwrap();
        // Puts the test CA into the system trust store, in the role of a public CA.
        node.start_with(|command| _ = command.env("SSL_CERT_FILE", &ca));
        node.wait_until_it_serves();
        let is_served = |client: &str| connect(&node, client).is_ok_and(|mut it| it.metadata(None).is_ok());
        assert!(!is_served(client), "without {lost:?}");
        std::fs::write(&lost, content).unwrap();
        eventually("the listener serves again", || is_served(&certified).then_some(()));
        assert!(!is_served(&anonymous));
    }
}

#[test]
fn a_listener_that_checks_client_certificates_cannot_lose_its_trust_store() {
    let own = data("server.pem");
    let ca = data("ca.crt");
    let settings = [
        ("ssl.keystore.location", own.as_str()),
        ("ssl.truststore.location", &ca),
        ("ssl.client.auth", "required"),
    ];
    let node = started(super::node("SSL", &settings));
    reject(&node, &[("listener.name.external.ssl.truststore.location", "")], "cannot be removed");
}
