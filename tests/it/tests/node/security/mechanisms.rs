//! OAUTHBEARER and GSSAPI on the built binary: clients, tools, and the links between nodes.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc::{Sender, channel};

use client::{Connection, Error};
use it::cluster::{BOTH, BROKER, Cluster, Voters, eventually};
use it::folder::Folder;
use it::kdc::Kdc;
use it::node::Node;
use it::wire::frame;
use protocol::client::metadata::MetadataRequest;
use protocol::client::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use protocol::client::sasl_handshake::SaslHandshakeRequest;
use protocol::header::RequestHeader;
use protocol::{ApiKey, Reader};

use super::{TIMEOUT, connect, log_so_far, started, wait_for_line};

pub const MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
pub const VALIDATOR: &str =
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
const LOGIN: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
const JAAS: &str = "listener.name.external.oauthbearer.sasl.jaas.config";
pub const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/security/mechanisms/tests/data");

fn oauth_node(options: &str, more: &[(&str, &str)]) -> Node {
    let entry = format!("{MODULE} {options};");
    super::node(
        "SASL_PLAINTEXT",
        &[&[("sasl.enabled.mechanisms", "OAUTHBEARER"), (JAAS, &entry)], more].concat(),
    )
}

fn start(node: &mut Node, options: &str) {
    node.start_with(|command| _ = command.env("KAFKA_OPTS", options));
}

fn after_handshake(node: &Node, version: i16) -> Connection {
    let mut connection = Connection::connect(node.external(), "raw", TIMEOUT).unwrap();
    assert_eq!(
        connection
            .call(&SaslHandshakeRequest { mechanism: "OAUTHBEARER".into() }, version)
            .unwrap()
            .error_code,
        0
    );
    connection
}

fn message(token: &str) -> SaslAuthenticateRequest<'static> {
    SaslAuthenticateRequest {
        auth_bytes: format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}").into_bytes().into(),
    }
}

fn read_frame(socket: &mut TcpStream) -> Option<Vec<u8>> {
    let mut size = [0; 4];
    socket.read_exact(&mut size).ok()?;
    let mut body = vec![0; u32::from_be_bytes(size) as usize];
    socket.read_exact(&mut body).ok().map(|()| body)
}

/// Relays a tool's connection, with its GSSAPI login turned into SaslHandshake v0 and bare tokens. Reports
/// each request that got its response.
fn relay_as_v0(mut tool: TcpStream, mut node: TcpStream, served: &Sender<ApiKey>) -> Option<()> {
    let mut tokens_count = 0;
    loop {
        let mut request = read_frame(&mut tool)?;
        let key = ApiKey::try_from(i16::from_be_bytes([request[0], request[1]])).ok()?;
        let mut response = request[4..8].to_vec();
        if key == ApiKey::SaslAuthenticate {
            let mut reader = Reader::new(&request);
            assert_eq!(RequestHeader::decode(&mut reader).unwrap().version, 2);
            let token = SaslAuthenticateRequest::decode(&mut reader, 2).unwrap().auth_bytes;
            tokens_count += 1;
            assert_eq!(token.is_empty(), tokens_count == 2);
            node.write_all(&frame(&token)).ok()?;
            // The last token has no response.
            let reply = if tokens_count < 3 { read_frame(&mut node)? } else { Vec::new() };
            response.push(0);
            let body = SaslAuthenticateResponse { auth_bytes: reply.into(), ..Default::default() };
            body.encode(&mut response, 2).unwrap();
        } else {
            if key == ApiKey::SaslHandshake {
                request[3] = 0;
            }
            node.write_all(&frame(&request)).ok()?;
            response = read_frame(&mut node).filter(|it| it.starts_with(&response))?;
        }
        served.send(key).ok()?;
        tool.write_all(&frame(&response)).ok()?;
    }
}

/// Runs a tool with this `KAFKA_OPTS`, these client properties and this input.
fn tool(
    folder: &Folder,
    options: &str,
    properties: &str,
    words: &str,
    input: &str,
) -> Result<String, String> {
    let mut command = Command::new(it::binary());
    command.args(words.split(' ')).arg("--command-config").arg(folder.file("client.properties", properties));
    let input = std::fs::File::open(folder.file("input", input)).unwrap();
    let done = command.env("KAFKA_OPTS", options).stdin(input).output().unwrap();
    let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    if done.status.success() { Ok(text) } else { Err(text) }
}

#[test]
fn unsecured_tokens_are_warned_of_and_a_session_ends_with_its_token() {
    let mut node = started(oauth_node("", &[]));
    wait_for_line(&mut node, &["INSECURE", "listener EXTERNAL"]);
    let client = |seconds| {
        format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
             sasl.jaas.config={MODULE} unsecuredLoginStringClaim_sub=alice unsecuredLoginLifetimeSeconds=\"{seconds}\";"
        )
    };
    assert!(connect(&node, &client(-1)).is_err_and(|error| error.to_string().contains("invalid_token")));
    wait_for_line(&mut node, &["SASL authentication failed", "OAUTHBEARER", "the token has expired"]);

    // Its first token expires before the other client's.
    let mut renewing = connect(&node, &client(4)).unwrap();
    let soon = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() + 5;
    let claims = Command::new("basenc")
        .args(["--base64url", "-w0"])
        .arg(node.folder().file("claims", &format!(r#"{{"sub":"bob","exp":{soon}}}"#)))
        .output();
    let token = format!("eyJhbGciOiJub25lIn0.{}.", String::from_utf8(claims.unwrap().stdout).unwrap());
    let mut expiring = after_handshake(&node, 1);
    let response = expiring.call(&message(&token), 2).unwrap();
    assert!(
        response.auth_bytes.is_empty() && (1..=5_000).contains(&response.session_lifetime_ms),
        "{response:?}"
    );
    eventually("the session ends", || {
        matches!(expiring.call(&MetadataRequest::default(), 12), Err(Error::Closed)).then_some(())
    });
    renewing.call(&MetadataRequest::default(), 12).expect("it re-authenticates with a new token");
    wait_for_line(&mut node, &["SASL session expired", "User:bob"]);
}

#[test]
fn a_jwks_file_must_be_allowed_and_is_read_again_when_it_changes() {
    let folder = Folder::new("jwks");
    let install = |name: &str| std::fs::copy(format!("{DATA}/{name}.json"), folder.join("keys")).unwrap();
    let url = format!("file://{}", folder.join("keys").display());
    let settings = [
        ("listener.name.external.oauthbearer.sasl.server.callback.handler.class", VALIDATOR),
        ("listener.name.external.sasl.oauthbearer.jwks.endpoint.url", &url),
        ("listener.name.external.oauthbearer.sasl.oauthbearer.expected.audience", "kafka"),
        ("sasl.oauthbearer.expected.issuer", "test-issuer"),
        ("principal.builder.class", "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder"),
    ];
    let mut node = oauth_node("", &settings);
    install("rsa");
    node.start();
    assert_eq!(node.wait().code(), Some(1));
    assert!(
        node.log()
            .contains("OAUTHBEARER of listener EXTERNAL: sasl.oauthbearer.jwks.endpoint.url is not allowed")
    );
    start(&mut node, &format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}"));
    node.wait_until_it_serves();
    let token = |name: &str| std::fs::read_to_string(format!("{DATA}/{name}.jwt")).unwrap();
    let is_accepted = |name: &str| {
        let mut connection = after_handshake(&node, 1);
        let challenge = connection.call(&message(&token(name)), 2).unwrap().auth_bytes.to_vec();
        if !challenge.is_empty() {
            let response =
                connection.call(&SaslAuthenticateRequest { auth_bytes: vec![1].into() }, 2).unwrap();
            assert_eq!(
                (response.error_code, response.error_message.as_deref()),
                (58, Some(r#"{"status":"invalid_token"}"#))
            );
        }
        connection.call(&MetadataRequest::default(), 12).is_ok()
    };
    assert_eq!([is_accepted("rsa"), is_accepted("ec")], [true, false]);
    install("ec");
    assert_eq!([is_accepted("rsa"), is_accepted("ec")], [false, true]);

    // Sends SaslHandshake v0, a token without a request header, and then an empty frame instead of a request.
    let mut socket = TcpStream::connect(node.external()).unwrap();
    let handshake = frame(b"\0\x11\0\0\0\0\0\0\xff\xff\0\x0bOAUTHBEARER");
    socket.write_all(&[handshake, frame(&message(&token("ec")).auth_bytes), frame(b"")].concat()).unwrap();
    let mut responses = Vec::new();
    socket.read_to_end(&mut responses).unwrap();
    assert!(responses.ends_with(b"OAUTHBEARER\0\0\0\0"), "{responses:?}");
    assert!(node.stop().success() && !node.log().contains("eyJ") && !node.log().contains("INSECURE"));
}

/// A node whose introspection endpoint never responds.
fn with_silent_provider() -> (Node, TcpListener) {
    let provider = TcpListener::bind("127.0.0.1:0").unwrap();
    let options = format!(
        "oauth.check.issuer=false oauth.read.timeout.seconds=\"600\" oauth.introspection.endpoint.uri=\"http://{}/\"",
        provider.local_addr().unwrap()
    );
    let handler = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
    let settings = [
        ("listener.name.external.oauthbearer.sasl.server.callback.handler.class", handler),
        ("corelog.shards", "1"),
    ];
    (started(oauth_node(&options, &settings)), provider)
}

#[test]
fn a_stop_does_not_wait_for_the_identity_provider() {
    let (mut node, provider) = with_silent_provider();
    let mut connection = after_handshake(&node, 1);
    connection.send(&message("opaque"), 2).unwrap();
    let _pending = provider.accept().unwrap();
    assert!(node.stop().success());
}

#[test]
fn an_unresponsive_identity_provider_blocks_no_shard_and_pending_authentications_are_bounded() {
    let (mut node, provider) = with_silent_provider();
    let waiting: Vec<Connection> = (0..257)
        .map(|_| {
            let mut connection = after_handshake(&node, 1);
            connection.send(&message("opaque"), 2).unwrap();
            connection
        })
        .collect();
    wait_for_line(&mut node, &["SASL authentication failed", "too many authentications"]);
    assert!(it::probe::serves(node.address()));
    drop((waiting, provider));
    eventually("logins are taken again", || {
        after_handshake(&node, 1).call(&message("opaque"), 2).ok().map(drop)
    });
    assert_eq!(after_handshake(&node, 1).call(&message(&"x".repeat(70_000)), 2).unwrap().error_code, 58);
}

#[test]
fn nodes_and_tools_authenticate_with_gssapi_and_with_signed_tokens() {
    let Some(kdc) = Kdc::start(&[("node", &["kafka/127.0.0.1"]), ("app", &["App", "stranger", "app/host"])])
    else {
        return;
    };
    let keys = format!("file:{DATA}/rsa.json");
    let token = format!("file:{DATA}/rsa.jwt");
    let options =
        format!("{} -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={keys},{token}", kdc.java_option());
    let kerberos = kdc.jaas("node", "kafka/127.0.0.1");
    let oauth = format!("{MODULE};");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
        ("listener.name.plaintext.gssapi.sasl.jaas.config", &kerberos),
        ("sasl.kerberos.service.name", "kafka"),
        ("sasl.kerberos.principal.to.local.rules", "RULE:[2:$1](kafka),RULE:[1:$1]/L"),
        ("sasl.mechanism.controller.protocol", "OAUTHBEARER"),
        ("listener.name.controller.sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("listener.name.controller.oauthbearer.sasl.jaas.config", &oauth),
        ("listener.name.controller.oauthbearer.sasl.server.callback.handler.class", VALIDATOR),
        ("listener.name.controller.oauthbearer.sasl.login.callback.handler.class", LOGIN),
        ("sasl.oauthbearer.jwks.endpoint.url", &keys),
        ("sasl.oauthbearer.token.endpoint.url", &token),
        ("sasl.oauthbearer.expected.audience", "kafka"),
        ("sasl.oauthbearer.expected.issuer", "test-issuer"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:alice;User:kafka;User:app"),
        ("corelog.shards", "1"),
    ];
    let mut cluster = Cluster::format("mechanisms", &[BOTH, BROKER], Voters::Static, &settings);
    cluster.ids().for_each(|id| start(&mut cluster[id], &options));
    cluster.ids().for_each(|id| wait_for_line(&mut cluster[id], &["msg=ready"]));
    let bootstrap = cluster[2].address();
    let run = |principal: &str, words: &str, input: &str| {
        let jaas = kdc.jaas("app", principal);
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\nsasl.jaas.config={jaas}\n"
        );
        tool(&kdc.folder, &options, &properties, &format!("{words} --bootstrap-server {bootstrap}"), input)
    };
    let create = "topics --create --topic t --replica-assignment 1:2 --config min.insync.replicas=2";
    eventually("both brokers are known", || {
        run("App", "broker-api-versions", "").ok().filter(|it| it.matches("(id: ").count() == 2)
    });
    assert!(run("stranger", create, "").is_err_and(|error| error.contains("Authorization")));
    run("App", create, "").unwrap();
    run("App", "console-producer --topic t --sync", "one\n").unwrap();
    let read = run("App", "console-consumer --topic t --partition 0 --offset earliest --max-messages 1", "");
    assert!(read.unwrap().starts_with("one\n"));
    assert!(cluster.ids().all(|id| !log_so_far(&cluster[id]).contains("SASL authentication failed")));

    assert!(
        run("unknown", "topics --list", "")
            .is_err_and(|error| error.contains("no ticket or key for unknown"))
    );
    assert!(
        run("app/host", "topics --list", "")
            .is_err_and(|error| error.contains("invalid credentials with SASL mechanism GSSAPI"))
    );
    wait_for_line(&mut cluster[2], &["SASL authentication failed", "no rule of", "app/host@EXAMPLE.TEST"]);
}

#[test]
fn gssapi_works_with_bare_tokens_after_handshake_v0() {
    let Some(kdc) = Kdc::start(&[("node", &["kafka/127.0.0.1"]), ("app", &["app"])]) else { return };
    let entry = kdc.jaas("node", "kafka/127.0.0.1");
    let mut node =
        super::node("SASL_PLAINTEXT", &[("listener.name.external.gssapi.sasl.jaas.config", &entry)]);
    start(&mut node, &kdc.java_option());
    node.wait_until_it_serves();
    let relay = TcpListener::bind("127.0.0.1:0").unwrap();
    let (sender, served) = channel();
    let bootstrap = relay.local_addr().unwrap();
    let target = node.external().to_string();
    std::thread::spawn(move || {
        for socket in relay.incoming().flatten() {
            let node = TcpStream::connect(&target).unwrap();
            let sender = sender.clone();
            std::thread::spawn(move || relay_as_v0(socket, node, &sender));
        }
    });
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\nsasl.jaas.config={}\n",
        kdc.jaas("app", "app")
    );
    let words = format!("topics --list --bootstrap-server {bootstrap}");
    tool(&kdc.folder, &kdc.java_option(), &properties, &words, "").unwrap();
    let served: Vec<ApiKey> = served.try_iter().collect();
    assert!(served.contains(&ApiKey::SaslAuthenticate) && served.contains(&ApiKey::Metadata), "{served:?}");
}

#[test]
fn a_keytab_without_the_principal_fails_startup() {
    let Some(kdc) = Kdc::start(&[("node", &["kafka/127.0.0.1"])]) else { return };
    for (keytab, cause) in [("node", "kafka/other@EXAMPLE.TEST"), ("missing", "missing: No such file")] {
        let entry = kdc.jaas(keytab, "kafka/other");
        let mut node =
            super::node("SASL_PLAINTEXT", &[("listener.name.external.gssapi.sasl.jaas.config", &entry)]);
        start(&mut node, &kdc.java_option());
        assert_eq!(node.wait().code(), Some(1));
        assert!(
            node.log().contains("GSSAPI of listener EXTERNAL: keyTab: ") && node.log().contains(cause),
            "{}",
            node.log()
        );
    }
}

#[test]
fn a_from_env_node_with_gssapi_stops_cleanly_on_sigterm() {
    let Some(kdc) = Kdc::start(&[("node", &["kafka/127.0.0.1"])]) else { return };
    let entry = kdc.jaas("node", "kafka/127.0.0.1");
    let mut node =
        super::node("SASL_PLAINTEXT", &[("listener.name.external.gssapi.sasl.jaas.config", &entry)]);
    node.start_with(|command| _ = command.arg("--from-env").env("KAFKA_OPTS", kdc.java_option()));
    node.wait_until_it_serves();
    let status = node.stop();
    assert!(status.success(), "{status}");
}
