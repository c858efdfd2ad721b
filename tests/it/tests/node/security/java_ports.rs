//! The ports that a node's Java options name, on the built binary. JMX calls are those that a JDK has sent.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

use it::http::{encode, get, send};
use it::node::Node;
use it::ports::free_ports;

use super::{TIMEOUT, data, log_so_far};

const RULES: &str =
    "rules: [{pattern: 'kafka.server<type=KafkaServer, name=BrokerState><>Value', name: state}]\n";
const BASIC: &str = "httpServer: {authentication: {basic: {username: a, password: b}}}";
const LOGIN: [(&str, &str); 1] = [("authorization", "Basic YTpi")];
const JMX_OPTIONS: &str = "-Dcom.sun.management.jmxremote.host=127.0.0.1 -Dcom.sun.management.jmxremote.ssl=false \
                           -Dcom.sun.management.jmxremote.authenticate=false";

fn local<const N: usize>() -> [SocketAddr; N] {
    free_ports().map(|port| (Ipv4Addr::LOCALHOST, port).into())
}

/// `FILE` in the agents' options stands for a file with these rules.
fn start(settings: &[(&str, &str)], jmx: SocketAddr, agents: &str, rules: &str) -> Node {
    let mut node = Node::format("java-ports", settings);
    let file = node.folder().join("rules.yml");
    std::fs::write(&file, rules).unwrap();
    node.start_with(|command| {
        command.env("JMX_PORT", jmx.port().to_string()).env("KAFKA_JMX_OPTS", JMX_OPTIONS);
        command.env("KAFKA_OPTS", agents.replace("FILE", file.to_str().unwrap()));
    });
    node.wait_until_it_serves();
    node.wait_until("all ports are decided", |node| log_so_far(node).contains("jolokia"));
    node
}

fn request(address: SocketAddr, path: &str, headers: &[(&str, &str)]) -> (u16, String) {
    let response =
        send(address, &encode("GET", path, &[headers, &[("host", "localhost")]].concat(), ""), TIMEOUT);
    response.map(|response| (response.status, response.body)).unwrap()
}

/// Sends a recorded call to an object, on a connection of its own. Returns all that the node answers.
fn jmx_call(address: SocketAddr, seed: &str, target: &[u8]) -> Vec<u8> {
    let mut call = std::fs::read(data(&format!("../../../../fuzz/corpus/rmi/seed-{seed}"))).unwrap();
    call[7..29].copy_from_slice(target);
    let mut stream = TcpStream::connect(address).unwrap();
    let mut reply = Vec::new();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(&[b"JRMI\0\x02\x4b\0\0\0\0\0\0", &call[..]].concat()).unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    stream.read_to_end(&mut reply).unwrap();
    reply
}

#[test]
fn java_options_open_the_ports_of_jmx_the_exporter_and_jolokia() {
    let [jmx, exporter, jolokia] = local();
    let agents = format!(
        "-javaagent:/jmx_prometheus_javaagent-1.0.1.jar={exporter}:FILE \
         -javaagent:/jolokia.jar=port={},user=a,password=b,agentContext=/j",
        jolokia.port()
    );
    let mut node = start(&[("corelog.admin.listener", "")], jmx, &agents, RULES);
    node.wait_until("the broker runs", |_| get(exporter, "/metrics").contains("\nstate 3"));
    assert!(!get(exporter, "/").contains("kafka_server_"));
    assert_eq!(["/console/", "/jolokia/version"].map(|path| request(exporter, path, &[]).0), [404; 2]);

    let id_in = |stub: Vec<u8>| stub[stub.len() - 24..][..22].to_vec();
    let connector = id_in(jmx_call(jmx, "01-lookup", &[0; 22]));
    let session = id_in(jmx_call(jmx, "03-new-client", &connector));
    let state = jmx_call(jmx, "05-get-attribute", &session);
    assert!(String::from_utf8_lossy(&state).contains("java.lang.Byte") && state.ends_with(&[3]), "{state:?}");

    let (status, body) =
        request(jolokia, "/j/read/kafka.server:type=KafkaServer,name=BrokerState/Value", &LOGIN);
    assert!(status == 200 && body.contains("\"value\":3"), "{body}");
    assert_eq!(["/j/version", "/live"].map(|path| request(jolokia, path, &[]).0), [401; 2]);
    assert_eq!(["/metrics", "/jolokia/version"].map(|path| request(jolokia, path, &LOGIN).0), [404; 2]);
    assert!(
        !log_so_far(&node).contains("level=error") && !log_so_far(&node).contains("variables have no effect"),
        "{}",
        log_so_far(&node)
    );
}

#[test]
fn exporter_on_the_admin_port_adds_its_series_and_keeps_the_routes() {
    for (host, rules) in [("127.0.0.1:", RULES.to_owned()), ("", RULES.to_owned() + BASIC)] {
        let [jmx, admin] = local();
        let agents =
            format!("-javaagent:/exporter.jar={host}{}:FILE -javaagent:/jolokia.jar=port=0", admin.port());
        let _node = start(&[("corelog.admin.listener", &admin.to_string())], jmx, &agents, &rules);
        let (_, both) = request(admin, "/metrics", &LOGIN);
        assert!(both.contains("\nstate ") && both.contains("\ncorelog_build_info"), "{both}");
        let anonymous = get(admin, "/metrics");
        assert!(
            anonymous.contains("\ncorelog_build_info") && anonymous.contains("\nstate ") != host.is_empty()
        );
        assert_eq!(["/live", "/jolokia/version", "/console/"].map(|it| request(admin, it, &[]).0), [200; 3]);
    }
}

#[test]
fn java_ports_that_are_taken_or_less_secure_stay_closed_and_the_node_starts() {
    let [jmx, admin, exporter, jolokia] = local();
    let _taken = TcpListener::bind(jolokia).unwrap();
    let agents = format!(
        "-javaagent:/exporter.jar={exporter}:FILE -javaagent:/jolokia.jar=port={},user=a,password=b",
        jolokia.port()
    );
    let settings = [("corelog.admin.listener", &*admin.to_string()), ("corelog.admin.users", "a:b")];
    let node = start(&settings, jmx, &agents, RULES);
    for (name, reason) in [("jmx", "no password"), ("jmx-exporter", "no password"), ("jolokia", "in use")] {
        let words = ["level=error", &format!("cannot open the {name} listener"), reason];
        assert!(
            log_so_far(&node).lines().any(|line| words.iter().all(|it| line.contains(it))),
            "{}",
            log_so_far(&node)
        );
    }
    assert!(TcpStream::connect(jmx).is_err() && TcpStream::connect(exporter).is_err());
    assert_eq!(request(admin, "/metrics", &LOGIN).0, 200);
}

#[test]
fn listener_on_the_exporters_port_needs_the_exporters_password_and_tls() {
    let stores = format!("{{filename: {}, password: secret}}", data("server.p12"));
    for (section, statuses) in [
        (BASIC.to_owned(), [401, 200]),
        (format!("httpServer: {{ssl: {{keyStore: {stores}}}}}"), [403, 403]),
        ("httpServer: {authentication: {plugin: {class: a.B}}}".to_owned(), [403, 403]),
    ] {
        let [jmx, admin] = local();
        let agents = format!("-javaagent:/exporter.jar={}:FILE -javaagent:/jolokia.jar=port=0", admin.port());
        let listener = format!("0.0.0.0:{}", admin.port());
        let settings = [("corelog.admin.listener", &*listener), ("corelog.console.remote", "true")];
        let _node = start(&settings, jmx, &agents, &format!("{RULES}{section}"));
        for path in ["/metrics", "/jolokia/version"] {
            assert_eq!([&[][..], &LOGIN].map(|it| request(admin, path, it).0), statuses, "{section} {path}");
        }
        assert_eq!(["/live", "/console/"].map(|path| request(admin, path, &[]).0), [200; 2]);
        let proxied = [("x-forwarded-for", "192.0.2.1"), LOGIN[0]];
        let of_console = [&proxied[..1], &proxied[..]].map(|it| request(admin, "/console/", it).0);
        assert_eq!(of_console, statuses, "{section}");
        assert_eq!(is_served(&format!("https://{admin}/metrics"), None, &[]), section.contains("ssl"));
    }
}

fn is_served(url: &str, key_store: Option<String>, headers: &[(&str, &str)]) -> bool {
    let ca = data("ca.crt");
    let settings = ::tls::Settings::of_client(&|key| match key {
        "ssl.truststore.location" => Some(ca.as_str()),
        "ssl.keystore.location" => key_store.as_deref(),
        _ => None,
    });
    ::tls::http::Client::new(&settings.unwrap()).unwrap().get(url, headers).is_ok_and(|it| it.status == 200)
}

#[test]
fn jolokia_admits_a_client_certificate_or_the_password_as_auth_match_says() {
    let [certificate, key, ca] = ["server.crt", "server.key", "ca.crt"].map(data);
    // Clients with nothing, with the password, with a certificate, and with both.
    for (more, expected) in [
        ("", [false, false, true, true]),
        (",user=a,password=b", [false, true, true, true]),
        (",user=a,password=b,authMatch=all", [false, false, false, true]),
    ] {
        let [jmx, jolokia] = local();
        let agent = format!(
            "-javaagent:/jolokia.jar=port={},protocol=https,serverCert={certificate},serverKey={key},\
             useSslClientAuthentication=true,caCert={ca}{more}",
            jolokia.port()
        );
        let _node = start(&[], jmx, &agent, "");
        let url = format!("https://{jolokia}/jolokia/version");
        let served = [(false, &[][..]), (false, &LOGIN), (true, &[]), (true, &LOGIN)]
            .map(|(has_key, headers)| is_served(&url, has_key.then(|| data("client.pem")), headers));
        assert_eq!(served, expected, "{more}");
        assert_eq!(request(jolokia, "/jolokia/version", &LOGIN).0, 403);
    }
}

#[test]
fn version_of_jolokia_decides_the_order_of_keys() {
    let [jmx, old, new, unsorted] = local();
    let agents = [("2.4.3", old, ""), ("2.5.0", new, ""), ("1.7.2", unsorted, ",canonicalNaming=false")]
        .map(|(version, at, more)| format!("-javaagent:/jolokia-{version}.jar=port={}{more}", at.port()));
    let mut node = start(&[], jmx, &agents.join(" "), "");
    node.wait_until("the last port is open", |_| TcpStream::connect(unsorted).is_ok());
    let is_sorted = |at, query: &str| {
        get(at, &format!("/jolokia/search/kafka.server:name=BrokerSt*,*{query}")).contains("State,type=Kafka")
    };
    assert_eq!([old, new, unsorted].map(|at| is_sorted(at, "")), [true, false, false]);
    assert!(is_sorted(new, "?canonicalNaming=true"));
}
