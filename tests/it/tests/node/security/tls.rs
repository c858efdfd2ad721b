//! TLS on one node: records on every runtime, client certificates, failures, and new stores while it runs.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use it::clock::SteppedClock;
use it::cluster::{corelog, eventually};
use it::folder::Folder;
use it::node::Node;

use super::dynamic::{presents, reject};
use super::{connect, data, started, wait_for_line};

fn client(more: &str) -> String {
    format!("security.protocol=SSL\nssl.truststore.location={}\n{more}", data("ca.crt"))
}

/// Runs a tool of the binary, and returns its standard output.
pub fn tool(folder: &Folder, properties: &str, words: &str, input: &str) -> String {
    let mut command = Command::new(it::binary());
    command.args(words.split(' ')).arg("--command-config").arg(folder.file("client.properties", properties));
    let input = std::fs::File::open(folder.file("input", input)).unwrap();
    let done = command.stdin(input).output().unwrap();
    assert!(done.status.success(), "{words}: {}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8(done.stdout).unwrap()
}

#[test]
fn records_of_every_size_pass_through_tls_on_every_runtime() {
    let sizes = (0..20).map(|power| 1 << power).chain([16_383, 16_385, 65_535, 900_000]).chain([100; 2_000]);
    let lines: Vec<String> =
        sizes.enumerate().map(|(number, size)| format!("{number}{}\n", "x".repeat(size))).collect();
    for (runtime, version) in [("ring", "TLSv1.3"), ("epoll", "TLSv1.2"), ("glommio", "TLSv1.3")] {
        let store = data("server.jks");
        let small = "8192";
        let settings = [
            ("corelog.runtime", runtime),
            ("ssl.keystore.location", &store),
            ("ssl.keystore.password", "st\\u00f6re-secret"),
            ("listener.name.external.ssl.key.password", "key-secret"),
            ("ssl.enabled.protocols", version),
            ("socket.send.buffer.bytes", small),
        ];
        let node = started(super::node("SSL", &settings));
        let run = |words: &str, input: &str| {
            tool(
                node.folder(),
                &client(""),
                &format!("{words} --topic t --bootstrap-server {}", node.external()),
                input,
            )
        };
        run("console-producer", &lines.concat());
        let consumed = run(&format!("console-consumer --from-beginning --max-messages {}", lines.len()), "");
        assert!(consumed == lines.concat(), "{runtime}");
    }
}

#[test]
fn a_client_certificate_names_the_user_and_a_failed_handshake_is_logged() {
    let store = data("server.pem");
    let trusted = data("ca.crt");
    let settings = [
        ("ssl.keystore.location", store.as_str()),
        ("ssl.truststore.location", &trusted),
        ("ssl.client.auth", "required"),
        ("ssl.principal.mapping.rules", "RULE:^.*,C=(..).*$/$1/L"),
    ];
    let mut node = started(super::node("SSL", &settings));
    drop(TcpStream::connect(node.external()).unwrap());
    // A tiny quota throttles this user alone.
    node.tool("configs --alter --entity-type users --entity-name de --add-config request_percentage=0.00001");
    let mut connection =
        connect(&node, &client(&format!("ssl.keystore.location={}", data("client.pem")))).unwrap();
    eventually("the user's quota applies", || {
        (connection.metadata(None).unwrap().throttle_time_ms > 0).then_some(())
    });

    let rejected = connect(&node, &client("")).unwrap_err();
    assert!(rejected.to_string().contains("requires a client certificate"), "{rejected}");
    wait_for_line(
        &mut node,
        &["TLS handshake failed", "listener=EXTERNAL", "client=127.0.0.1:", "sent no certificate"],
    );
    assert!(connect(&node, &client(&format!("ssl.keystore.location={store}"))).is_err());
    wait_for_line(
        &mut node,
        &["TLS handshake failed", "no rule of ssl.principal.mapping.rules matches CN=node"],
    );
    TcpStream::connect(node.external())
        .unwrap()
        .write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0])
        .unwrap();
    wait_for_line(&mut node, &["TLS handshake failed", "does not speak TLS"]);
    assert_eq!(node.times_logged("TLS handshake failed"), 3, "a bare connect is not logged");
}

#[test]
fn key_stores_reload_on_a_file_or_config_change_unless_they_are_invalid() {
    let folder = Folder::new("stores");
    let store = folder.join("node.pem");
    std::fs::copy(data("server.pem"), &store).unwrap();
    let location = store.display().to_string();
    let admin = format!("127.0.0.1:{}", it::node::free_ports::<1>()[0]);
    let mut node = started(super::node(
        "SSL",
        &[("ssl.keystore.location", &location), ("corelog.admin.listener", &admin)],
    ));
    let presents = |node: &Node, certificate: &str| {
        connect(node, &format!("security.protocol=SSL\nssl.truststore.location={}", data(certificate))).ok()
    };
    let mut open = presents(&node, "server.crt").unwrap();
    assert!(presents(&node, "renewed.crt").is_none());

    std::fs::write(&store, "half a file").unwrap();
    wait_for_line(&mut node, &["level=error", "failed to reload the TLS stores", &location]);
    assert!(presents(&node, "server.crt").is_some());
    std::fs::copy(data("renewed.pem"), &store).unwrap();
    eventually("the new file is used", || presents(&node, "renewed.crt"));
    let change = format!("listener.name.external.ssl.keystore.location={}", data("server.pem"));
    node.tool(&format!("configs --alter --entity-type brokers --entity-name 1 --add-config {change}"));
    eventually("the dynamic config is used", || presents(&node, "server.crt"));
    assert!(open.metadata(None).is_ok());

    let metrics = it::http::get(admin.parse().unwrap(), "/metrics");
    let value = |name: &str| -> f64 {
        let line = metrics.lines().find(|line| line.starts_with(name) && line.contains("EXTERNAL"));
        line.and_then(|line| line.rsplit(' ').next()?.parse().ok())
            .unwrap_or_else(|| panic!("{name}: {metrics}"))
    };
    // The certificate expires in December 2119.
    let now_days = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64() / 86_400.0;
    assert!((now_days + value("corelog_network_tls_certificate_expiry_days") - 54_762.0).abs() < 2.0);
    assert!(value("corelog_network_tls_failed_handshakes_total") >= 1.0);
}

/// A key store with the key `client` and this chain.
fn store_with(certificates: &[&str]) -> String {
    let names = ["client.key"].iter().chain(certificates);
    names.map(|name| std::fs::read_to_string(data(name)).unwrap()).collect()
}

#[test]
fn a_valid_key_store_is_replaced_only_by_one_that_is_valid_now() {
    const YEAR_S: u64 = 366 * 24 * 3600;
    let folder = Folder::new("stores");
    let mut clock = SteppedClock::build();
    let store = folder.file("node.pem", &store_with(&["renewed.crt"])).display().to_string();
    let mut node = super::node("SSL", &[("ssl.keystore.location", &store)]);
    clock.start(&mut node);
    node.wait_until_it_serves();
    let expired = folder.file("expired.pem", &store_with(&["ordinary-expired.crt"])).display().to_string();
    reject(&node, &[("listener.name.external.ssl.keystore.location", &expired)], "has expired");
    for (certificates, cause) in
        [(&["ordinary-expired.crt"][..], "has expired"), (&["ordinary-future.crt"], "is not valid yet")]
    {
        std::fs::rename(folder.file("next.pem", &store_with(certificates)), &store).unwrap();
        wait_for_line(&mut node, &["level=error", "failed to reload the TLS stores", cause]);
        assert!(presents(&node, "renewed.crt"));
    }
    // The last certificate is valid from 2200 on.
    clock.step(231 * YEAR_S - clock.now().0 as u64 / 1000);
    wait_for_line(&mut node, &["reloaded the TLS stores"]);
}

#[test]
fn a_node_with_an_expired_certificate_starts_and_reports_it() {
    let folder = Folder::new("stores");
    let store = folder.file("node.pem", &store_with(&["ordinary-expired.crt"])).display().to_string();
    let mut node = started(super::node("SSL", &[("ssl.keystore.location", &store)]));
    wait_for_line(&mut node, &["level=warn", "EXTERNAL", "has expired"]);
    let finding = "Listener EXTERNAL: a certificate in the key store has expired.";
    let checked = corelog(&format!("config check {}", node.properties().display()));
    assert!(checked.as_ref().is_ok_and(|report| report.contains(finding)), "{checked:?}");
    let status = format!("cluster status --bootstrap-server {}", node.address());
    let report = corelog(&status).unwrap_err();
    assert!(report.contains(finding), "{report}");
    folder.file("node.pem", &store_with(&["renewed.crt"]));
    eventually("the cluster is healthy", || corelog(&status).ok());
}

#[test]
fn a_renewal_is_rejected_if_its_path_to_the_trust_store_has_expired() {
    let folder = Folder::new("stores");
    let store = folder.file("node.pem", &store_with(&["renewed.crt"])).display().to_string();
    let trusted = data("ca.crt");
    let settings = [("ssl.keystore.location", &*store), ("ssl.truststore.location", &*trusted)];
    let mut node = started(super::node("SSL", &settings));
    let next = folder.file("next.pem", &store_with(&["ordinary-below-middle.crt", "middle-expired.crt"]));
    let location = next.display().to_string();
    reject(&node, &[("listener.name.external.ssl.keystore.location", &location)], "has expired");
    std::fs::rename(next, &store).unwrap();
    wait_for_line(&mut node, &["level=error", "failed to reload the TLS stores", "has expired"]);
    assert!(presents(&node, "renewed.crt"));
}

#[test]
fn an_expired_ca_certificate_is_reported_only_if_it_leads_to_the_trust_store() {
    let folder = Folder::new("stores");
    let chain = store_with(&["ordinary-below-middle.crt", "middle-expired.crt"]);
    let store = folder.file("node.pem", &chain).display().to_string();
    for (trusted, is_reported) in [("ca.crt", true), ("middle.crt", false), ("other-ca.crt", false)] {
        let trusted = data(trusted);
        let settings = [("ssl.keystore.location", &*store), ("ssl.truststore.location", &*trusted)];
        let node = super::node("SSL", &settings);
        let report = corelog(&format!("config check {}", node.properties().display())).unwrap();
        assert_eq!(report.contains("has expired"), is_reported, "{trusted}: {report}");
    }
}

/// A bundle with an expired cross-signed root is such a chain: clients trust their own copy of that CA.
#[test]
fn a_renewal_with_an_expired_ca_certificate_is_served_with_a_warning() {
    let folder = Folder::new("stores");
    let store = folder.file("node.pem", &store_with(&["ordinary-good.crt"])).display().to_string();
    let trusted = data("other-ca.crt");
    let settings = [("ssl.keystore.location", &*store), ("ssl.truststore.location", &*trusted)];
    let mut node = started(super::node("SSL", &settings));
    let chain = store_with(&["ordinary-below-middle.crt", "middle-expired.crt"]);
    std::fs::rename(folder.file("next.pem", &chain), &store).unwrap();
    wait_for_line(&mut node, &["reloaded the TLS stores"]);
    wait_for_line(&mut node, &["level=warn", "EXTERNAL", "a CA certificate in the key store has expired"]);
    let status = corelog(&format!("cluster status --bootstrap-server {}", node.address()));
    assert!(status.is_ok(), "{status:?}");
}

/// Like KeyUpdates, such records are mostly overhead, so the shard decrypts them over several turns.
#[test]
fn requests_split_into_one_byte_tls_records_are_all_served() {
    const COUNT: usize = 2_000;
    let store = data("server.pem");
    let ca = data("ca.crt");
    let node = started(super::node("SSL", &[("ssl.keystore.location", &store)]));
    let settings =
        ::tls::Settings::of_client(&|key| (key == "ssl.truststore.location").then_some(ca.as_str()));
    let mut session = ::tls::Context::load(&settings.unwrap()).unwrap().connect("localhost").unwrap();
    let mut socket = TcpStream::connect(node.external()).unwrap();
    socket.set_read_timeout(Some(super::TIMEOUT)).unwrap();
    session.handshake(&mut socket).unwrap();
    let mut wire = Vec::new();
    for id in 0..COUNT as i32 {
        let api_versions = [&[0, 0, 0, 10, 0, 18, 0, 0][..], &id.to_be_bytes(), &[0, 0]].concat();
        api_versions.iter().for_each(|byte| session.encrypt(&[*byte]).unwrap());
    }
    session.flush(&mut wire).unwrap();
    let mut sender = socket.try_clone().unwrap();
    let sending = std::thread::spawn(move || sender.write_all(&wire));
    let mut received = Vec::new();
    let mut buffer = vec![0; 1 << 16];
    let response_size = |bytes: &[u8]| bytes.first_chunk().map(|size| 4 + u32::from_be_bytes(*size) as usize);
    while response_size(&received).is_none_or(|size| received.len() < size * COUNT) {
        let size = socket.read(&mut buffer).unwrap();
        assert!(size > 0, "closed after {} bytes", received.len());
        session.decrypt(&buffer[..size], |bytes| received.write(bytes).unwrap()).unwrap();
    }
    let ids = received.chunks(response_size(&received).unwrap()).map(|response| response[4..8].to_vec());
    assert!(ids.eq((0..COUNT as i32).map(|id| id.to_be_bytes().to_vec())));
    sending.join().unwrap().unwrap();
}

#[test]
fn tls_error_after_the_handshake_is_logged_and_a_health_check_is_not() {
    let store = data("server.pem");
    let settings = [("ssl.keystore.location", store.as_str())];
    let mut node = started(super::node("SSL", &settings));
    drop(TcpStream::connect(node.external()).expect("it listens"));
    drop(connect(&node, &client("")).expect("the handshake succeeds"));
    let mut connection = connect(&node, &client("")).expect("the handshake succeeds");
    connection.versions().expect("a response");
    let mut stream = connection.stream();
    stream.write_all(&[&[23, 3, 3, 0, 32][..], &[0; 32]].concat()).expect("it is open");
    let address = format!("client={} ", stream.local_addr().expect("it is bound"));
    wait_for_line(&mut node, &["TLS has failed after the handshake", &address, "error="]);
    assert_eq!(node.times_logged("closing the connection"), 1);
}
