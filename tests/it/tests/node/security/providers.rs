//! Strimzi's config providers against a mock of the Kubernetes API on loopback, in a node's file, at run time
//! and in a tool.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use it::cluster::eventually;
use it::folder::Folder;

use super::data;
use super::dynamic::{alter, presents, reject};

const TOKEN: &str = "token-secret";
const PROVIDERS: [(&str, &str); 3] = [
    ("config.providers", "secrets,maps"),
    ("config.providers.secrets.class", "io.strimzi.kafka.KubernetesSecretConfigProvider"),
    ("config.providers.maps.class", "io.strimzi.kafka.KubernetesConfigMapConfigProvider"),
];

/// In place of a status: the connection is closed without a response.
pub const CLOSED: u16 = 0;

/// Serves until the tests end. Returns the port. A 429 has `Retry-After: 1`.
pub fn mock(respond: impl Fn(&str) -> (u16, String) + Send + 'static) -> u16 {
    mock_at(0, respond)
}

pub fn mock_at(port: u16, respond: impl Fn(&str) -> (u16, String) + Send + 'static) -> u16 {
    let store = data("server.pem");
    let settings =
        ::tls::Settings::of_client(&|key| key.ends_with("store.location").then_some(store.as_str()));
    let context = ::tls::Context::load(&settings.unwrap()).unwrap();
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        listener.incoming().flatten().filter_map(|socket| serve(&context, socket, &respond)).count()
    });
    port
}

fn serve(
    context: &::tls::Context,
    mut socket: TcpStream,
    respond: &impl Fn(&str) -> (u16, String),
) -> Option<()> {
    let mut session = context.accept().unwrap();
    let mut request = Vec::new();
    let mut buffer = [0; 4096];
    session.handshake(&mut socket).ok()?;
    session.drain(|bytes| request.write(bytes).unwrap());
    while !request.ends_with(b"\r\n\r\n") {
        let size = socket.read(&mut buffer).ok().filter(|size| *size > 0)?;
        session.decrypt(&buffer[..size], |bytes| request.write(bytes).unwrap()).ok()?;
    }
    let request = String::from_utf8(request).unwrap();
    let (status, body) = Some(respond(&request)).filter(|(status, _)| *status != CLOSED)?;
    let headers = if status == 429 { "retry-after: 1\r\n" } else { "" };
    let response = format!("HTTP/1.1 {status} \r\n{headers}content-length: {}\r\n\r\n{body}", body.len());
    session.encrypt(response.as_bytes()).ok()?;
    session.close(&mut socket);
    Some(())
}

pub fn resources(request: &str) -> (u16, String) {
    let secret = |names: &[&str]| {
        let entry =
            |name: &&str| format!("\"{name}\":\"{}\"", STANDARD.encode(std::fs::read(data(name)).unwrap()));
        format!("{{\"data\":{{{}}}}}", names.iter().map(entry).collect::<Vec<_>>().join(","))
    };
    match request.split(' ').nth(1).unwrap().strip_prefix("/api/v1/namespaces/kafka/") {
        _ if !request.contains(&format!("authorization: Bearer {TOKEN}\r\n")) => (401, String::new()),
        Some("secrets/node") => {
            (200, secret(&["server.key", "server.crt", "server.p12", "client.key", "renewed.crt"]))
        }
        None if request.starts_with("GET /openid/v1/jwks ") => {
            (200, std::fs::read_to_string(format!("{}/rsa.json", super::mechanisms::DATA)).unwrap())
        }
        Some("secrets/server") => (200, secret(&["server.key", "server.crt"])),
        Some("secrets/cas") => (200, secret(&["other-ca.crt", "ca.crt", "client.key"])),
        Some("secrets/forbidden") => (403, String::new()),
        Some("secrets/garbage") => (200, "<html>".to_owned()),
        Some("configmaps/site") => (200, r#"{"data":{"rack":"rack-7"}}"#.to_owned()),
        _ => (404, String::new()),
    }
}

/// A pod's environment, with every address and file named, so that nothing but the mock is contacted.
pub fn in_pod<'a>(command: &'a mut Command, port: u16, folder: &Folder) -> &'a mut Command {
    command
        .env_remove("KUBERNETES_MASTER")
        .env_remove("KUBERNETES_AUTH_TOKEN")
        .env("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        .env("KUBERNETES_SERVICE_PORT", port.to_string())
        .env("KUBERNETES_NAMESPACE", "kafka")
        .env("KUBERNETES_CERTS_CA_FILE", data("ca.crt"))
        .env("KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN", folder.file("token", &format!("{TOKEN}\n")))
}

fn lines(settings: &[(&str, &str)]) -> String {
    PROVIDERS.iter().chain(settings).map(|(key, value)| format!("{key}={value}\n")).collect()
}

#[test]
fn secrets_and_config_maps_reach_a_node_its_dynamic_config_and_a_tool() {
    let port = mock(resources);
    let folder = Folder::new("pod");
    let mut node = super::node("SSL", &[]);
    let settings = lines(&[
        ("ssl.keystore.key", "${secrets:kafka/node:server.key}"),
        ("ssl.keystore.certificate.chain", "${secrets:node:server.crt}"),
        ("broker.rack", "${maps:kafka/site:rack}"),
    ]);
    let mut file = std::fs::File::options().append(true).open(node.properties()).unwrap();
    file.write_all(settings.as_bytes()).unwrap();
    node.start_with(|command| _ = in_pod(command, port, &folder));
    node.wait_until_it_serves();

    let client =
        lines(&[("security.protocol", "SSL"), ("ssl.truststore.certificates", "${secrets:cas:*.crt}")]);
    let mut tool = Command::new(it::binary());
    tool.args(["cluster", "list-endpoints", "--bootstrap-server", &node.external().to_string()]);
    let done = in_pod(&mut tool, port, &folder)
        .arg("--command-config")
        .arg(folder.file("client", &client))
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&done.stdout).contains("rack-7"), "{done:?}");

    let key = "listener.name.external.ssl.keystore.key";
    let chain = "listener.name.external.ssl.keystore.certificate.chain";
    reject(&node, &[(key, "${secrets:absent:client.key}")], "does not exist (HTTP 404)");
    alter(&node, &[(key, "${secrets:node:client.key}"), (chain, "${secrets:node:renewed.crt}")]);
    eventually("the new key is used", || presents(&node, "renewed.crt").then_some(()));
}

#[test]
fn a_kubernetes_config_provider_error_gives_its_cause_but_never_the_token() {
    let port = mock(resources);
    let folder = Folder::new("pod");
    let other_ca = data("other-ca.crt");
    let http = format!("http://127.0.0.1:{port}");
    let server_port = format!(":{port}");
    for (path, variable, cause) in [
        ("forbidden", None, "Could not read the Secret forbidden: the service account may not get it"),
        ("absent", None, "(HTTP 404); the server is "),
        ("absent", None, server_port.as_str()),
        ("garbage", None, "response is malformed"),
        ("kafka/../configmaps/site", None, "the path must be NAMESPACE/NAME"),
        ("node", Some(("KUBERNETES_AUTH_TOKEN", "wrong-secret")), "rejected the token"),
        ("node", Some(("KUBERNETES_CERTS_CA_FILE", other_ca.as_str())), "not issued by a CA"),
        ("node", Some(("KUBERNETES_MASTER", http.as_str())), "must start with https://"),
    ] {
        let file =
            folder.file("server.properties", &lines(&[("broker.rack", &format!("${{secrets:{path}:a}}"))]));
        let mut check = Command::new(it::binary());
        let done = in_pod(&mut check, port, &folder)
            .envs(variable)
            .args(["config", "check"])
            .arg(file)
            .output()
            .unwrap();
        let report = String::from_utf8_lossy(&done.stdout);
        assert!(done.status.code() == Some(1) && report.contains(cause), "{report}");
        assert!(!report.contains(TOKEN) && !report.contains("wrong-secret"), "{report}");
    }
}
