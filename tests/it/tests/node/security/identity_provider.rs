//! A node's requests to an identity provider, which is a mock on loopback: through a proxy, and ahead of the
//! logins that need a token.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};

use it::cluster::{BOTH, BROKER, Cluster, Voters};

use super::mechanisms::{DATA, MODULE};
use super::{TIMEOUT, connect, data, providers, wait_for_line};

pub const LOGIN: &str = "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";
const VALIDATOR: &str = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";

/// Returns the port, and the connections with the head of their request.
pub fn listen() -> (u16, Receiver<(String, TcpStream)>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        listener.incoming().flatten().try_for_each(|socket| {
            let lines = BufReader::new(&socket).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\n");
            sender.send((head, socket)).ok()
        })
    });
    (port, requests)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(format!("{DATA}/{name}")).unwrap()
}

#[test]
fn a_node_fetches_its_keys_through_the_jvms_proxy_and_logs_no_password() {
    let provider_port = providers::mock(|_| (200, read("rsa.json")));
    let (proxy_port, requests) = listen();
    // Only the proxy knows the provider's port.
    let [closed_port] = it::node::free_ports();
    let entry = format!(
        "{MODULE} oauth.valid.issuer.uri=\"test-issuer\" oauth.ssl.truststore.location={:?} \
         oauth.jwks.endpoint.uri=\"https://127.0.0.1:{closed_port}/keys\";",
        data("ca.crt")
    );
    let settings = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("listener.name.external.oauthbearer.sasl.server.callback.handler.class", VALIDATOR),
        ("listener.name.external.oauthbearer.sasl.jaas.config", &entry),
    ];
    let mut node = super::node("SASL_PLAINTEXT", &settings);
    let options = format!(
        "-Dhttps.proxyHost=127.0.0.1 -Dhttps.proxyPort={proxy_port} -Dhttp.nonProxyHosts= \
         -Dhttps.proxyUser=user -Dhttps.proxyPassword=hunter2"
    );
    node.start_with(|command| _ = command.env("KAFKA_OPTS", options));
    let (head, near) = requests.recv_timeout(TIMEOUT).unwrap();
    assert!(head.starts_with(&format!("CONNECT 127.0.0.1:{closed_port} ")), "{head}");
    let far = TcpStream::connect(("127.0.0.1", provider_port)).unwrap();
    (&near).write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| std::io::copy(&mut &near, &mut &far));
        let _ = std::io::copy(&mut &far, &mut &near);
    });
    node.wait_until_it_serves();
    let client = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.login.callback.handler.class={LOGIN}\n\
         sasl.jaas.config={MODULE} oauth.access.token.location=\"{DATA}/rsa.jwt\";"
    );
    connect(&node, &client).unwrap();
    wait_for_line(&mut node, &["HTTP requests use a proxy", &format!("127.0.0.1:{proxy_port}")]);
    assert!(node.stop().success());
    assert!(!node.log().contains("hunter2") && !node.log().contains("KAFKA_OPTS"), "{}", node.log());
}

#[test]
fn config_check_and_one_warning_name_the_ignored_jvm_and_sdk_settings() {
    let mut node = super::node("PLAINTEXT", &[]);
    let variables = [
        ("JAVA_TOOL_OPTIONS", "-DsocksProxyHost=127.0.0.1 -Daws.secretAccessKey=hunter2"),
        ("AWS_USE_FIPS_ENDPOINT", "true"),
        ("AZURE_CLIENT_CERTIFICATE_PASSWORD", "hunter2"),
    ];
    let names = ["-DsocksProxyHost", "-Daws.secretAccessKey", variables[1].0, variables[2].0];
    let mut check = Command::new(it::binary());
    let done = check.args(["config", "check"]).arg(node.properties()).envs(variables).output().unwrap();
    let report = String::from_utf8(done.stdout).unwrap();
    assert!(done.status.success() && names.iter().all(|name| report.contains(name)), "{report}");
    node.start_with(|command| _ = command.envs(variables));
    wait_for_line(&mut node, &names);
    node.kill();
    assert!(!(report + &node.log()).contains("hunter2"));
}

#[test]
fn a_node_refreshes_its_token_without_a_login_and_links_log_in_while_the_refresh_hangs() {
    let (port, requests) = listen();
    // The token itself is valid for centuries, so no link has to re-authenticate.
    let entry = format!(
        "{MODULE} oauth.token.endpoint.uri=\"http://127.0.0.1:{port}/\" oauth.client.id=a oauth.client.secret=b \
         oauth.max.token.expiry.seconds=\"30\" oauth.read.timeout.seconds=\"600\";"
    );
    let keys = format!("file:{DATA}/rsa.json");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
        ("sasl.mechanism.controller.protocol", "OAUTHBEARER"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("listener.name.controller.oauthbearer.sasl.jaas.config", &entry),
        ("listener.name.controller.oauthbearer.sasl.login.callback.handler.class", LOGIN),
        (
            "listener.name.controller.oauthbearer.sasl.server.callback.handler.class",
            super::mechanisms::VALIDATOR,
        ),
        ("sasl.oauthbearer.jwks.endpoint.url", &keys),
        ("sasl.oauthbearer.expected.audience", "kafka"),
        ("sasl.oauthbearer.expected.issuer", "test-issuer"),
        ("sasl.login.refresh.window.factor", "0.5"),
        ("corelog.shards", "1"),
    ];
    let mut cluster = Cluster::format("refresh", &[BOTH, BROKER], Voters::Static, &settings);
    let options = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={keys}");
    let body = serde_json::json!({"access_token": read("rsa.jwt")}).to_string();
    let mut sockets = Vec::new();
    for id in cluster.ids() {
        cluster[id].start_with(|command| _ = command.env("KAFKA_OPTS", &options));
        let (_, mut socket) = requests.recv_timeout(TIMEOUT).expect("the node fetches a token as it starts");
        write!(socket, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
        sockets.push(socket);
    }
    cluster.ids().for_each(|id| wait_for_line(&mut cluster[id], &["msg=ready"]));
    sockets.extend(cluster.ids().map(|_| requests.recv_timeout(2 * TIMEOUT).expect("a refresh").1));
    // Broker 2 forwards this request to the controller on a new link.
    super::connect_to(cluster[2].address().port(), "").unwrap().create_topic("t", 1, 2, &[]).unwrap();
}
