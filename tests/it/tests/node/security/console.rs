//! The web console over HTTP: request checks, sessions, and per-user access to the node's statistics.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use client::ProduceOptions;
use it::cluster::{BROKER, CONTROLLER, Cluster, Voters, eventually};
use it::node::{Node, free_ports};
use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::{Value, json};

use super::{PLAIN_MODULE, SCRAM_MODULE, TIMEOUT, data, started, wait_for_line};

/// Keeps the cookie and the CSRF token, as the page does.
#[derive(Clone)]
struct Browser {
    address: SocketAddr,
    /// The trust store, for HTTPS.
    trusted: Option<String>,
    headers: Vec<(&'static str, String)>,
}

#[derive(Debug)]
struct Response {
    status: u16,
    head: String,
    body: String,
}

impl Browser {
    fn new(address: SocketAddr) -> Self {
        Self { address, trusted: None, headers: vec![("host", address.to_string())] }
    }

    fn with(&self, name: &'static str, value: &str) -> Self {
        let mut other = self.clone();
        other.headers.retain(|(known, _)| *known != name);
        other.headers.push((name, value.to_owned()));
        other
    }

    fn send(&self, method: &str, path: &str, body: &str) -> Response {
        let request = it::http::encode(method, path, &self.headers, body);
        let mut socket = TcpStream::connect(self.address).unwrap();
        let mut bytes = Vec::new();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        if let Some(trusted) = self.trusted.as_deref() {
            let settings =
                ::tls::Settings::of_client(&|key| (key == "ssl.truststore.location").then_some(trusted));
            let mut session = ::tls::Context::load(&settings.unwrap()).unwrap().connect("127.0.0.1").unwrap();
            session.handshake(&mut socket).unwrap();
            session.encrypt(request.as_bytes()).and_then(|()| session.flush(&mut socket)).unwrap();
            let mut ciphertext = Vec::new();
            socket.read_to_end(&mut ciphertext).unwrap();
            session.decrypt(&ciphertext, |plaintext| bytes.write(plaintext).unwrap()).unwrap();
        } else {
            socket.write_all(request.as_bytes()).unwrap();
            socket.read_to_end(&mut bytes).unwrap();
        }
        let it::http::Response { status, head, body } =
            it::http::decode(str::from_utf8(&bytes).unwrap()).unwrap();
        Response { status, head, body }
    }

    fn get(&self, route: &str) -> Response {
        self.send("GET", &format!("/console/api/{route}"), "")
    }

    fn with_token(&self) -> Self {
        self.with("x-csrf-token", self.get("session").json()["csrfToken"].as_str().unwrap())
    }

    fn post_session(&self, form: &Value) -> Response {
        self.with_token().send("POST", "/console/api/session", &form.to_string())
    }

    fn sign_in(&self, form: &Value) -> Self {
        let response = self.post_session(form);
        assert_eq!(response.status, 200, "{response:?}");
        self.with(
            "cookie",
            &format!("other=\u{e9}; {}", response.header("set-cookie").split(';').next().unwrap()),
        )
    }
}

impl Response {
    fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    #[track_caller]
    fn json(&self) -> Value {
        assert_eq!(self.status, 200, "{}", self.body);
        serde_json::from_str(&self.body).unwrap()
    }

    #[track_caller]
    fn error(&self) -> String {
        let body: Value = serde_json::from_str(&self.body).unwrap();
        format!("{} {}", self.status, body["error"]["code"].as_str().unwrap_or("none"))
    }
}

/// A node whose listener EXTERNAL has this protocol, beside a plaintext inter-broker listener.
fn up(protocol: &str, settings: &[(&str, &str)]) -> (Node, Browser) {
    let admin = SocketAddr::from(([127, 0, 0, 1], free_ports::<1>()[0]));
    let address = admin.to_string();
    let own = [("corelog.admin.listener", address.as_str()), ("offsets.topic.num.partitions", "1")];
    let node = started(super::node(protocol, &[&own, settings].concat()));
    eventually("it is ready", || it::http::call(admin, "GET", "/ready", "").ok().filter(|it| it.0 == 200));
    (node, Browser::new(admin))
}

fn password(mechanism: &str, user: &str, password: &str) -> Value {
    json!({"mechanism": mechanism, "username": user, "password": password})
}

fn names(list: &Value, key: &str) -> Vec<String> {
    list.as_array().unwrap().iter().map(|item| item[key].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_console_is_local_same_origin_and_read_only_by_default() {
    let (_node, browser) = up("PLAINTEXT", &[]);
    assert_eq!(browser.send("GET", "/", "").header("location"), "console/");
    let page = browser.send("GET", "/console/", "");
    assert!(page.status == 200 && page.header("content-type").starts_with("text/html"), "{page:?}");
    assert_eq!(browser.with("if-none-match", page.header("etag")).send("GET", "/console/", "").status, 304);
    assert_eq!(browser.send("GET", "/console/../Cargo.toml", "").status, 404);
    for response in [page, browser.get("session"), browser.get("no-such-route")] {
        assert!(
            response.header("content-security-policy").starts_with("default-src 'none'; script-src 'self';")
        );
        assert_eq!(response.header("x-content-type-options"), "nosniff");
    }
    for (name, value) in [("host", "rebound.example"), ("x-forwarded-for", "192.0.2.1")] {
        let stranger = browser.with(name, value);
        assert_eq!(stranger.get("node/overview").error(), "403 forbidden");
        assert_eq!(["/console/", "/metrics"].map(|path| stranger.send("GET", path, "").status), [403, 200]);
    }
    assert_eq!(browser.with("origin", "http://127.0.0.1:1").get("session").error(), "403 forbidden");
    assert_eq!(browser.with("sec-fetch-site", "cross-site").get("session").error(), "403 forbidden");
    for method in ["POST", "PUT", "DELETE"] {
        assert_eq!(browser.send(method, "/console/api/topics", "").error(), "403 forbidden");
        assert_eq!(browser.with_token().send(method, "/console/api/topics", "").error(), "403 read_only");
    }
    assert_eq!(browser.get("node/cores?limit=-1").error(), "400 invalid");
}

#[test]
fn console_settings_allow_remote_hosts_and_changes_with_the_admin_password() {
    let settings = [
        ("corelog.console.remote", "true"),
        ("corelog.console.hosts", "kafka.example"),
        ("corelog.console.changes", "true"),
        ("corelog.admin.users", "ops:secret"),
    ];
    let (mut node, browser) = up("PLAINTEXT", &settings);
    let browser = browser.with("host", "kafka.example").with("x-forwarded-for", "192.0.2.1");
    assert_eq!([browser.send("GET", "/console/", "").status, browser.get("session").status], [401; 2]);
    let browser =
        browser.with("authorization", &format!("Basic {}", STANDARD.encode("ops:secret"))).with_token();
    assert_eq!(browser.send("POST", "/console/api/no%0Aroute", "{").error(), "400 invalid");
    assert_eq!(browser.send("POST", "/console/api/no%0Aroute", "{}").error(), "404 not_found");
    wait_for_line(&mut node, &["console change", "client=127.0.0.1:", "route", "result=not_found"]);
    let topic = json!({"group": "other", "name": "orders", "partitions": 1, "replicationFactor": 1});
    browser.send("POST", "/console/api/topics/create", &topic.to_string()).json();
    wait_for_line(
        &mut node,
        &["console change", "POST topics/create", "user=ops", "target=orders", "result=ok"],
    );
}

/// A plain proxy on the node's host looks like a local browser.
#[test]
fn the_console_serves_records_only_after_a_sign_in_or_if_they_are_turned_on() {
    let routes = [
        "records?topic=t",
        "%72ecords?topic=t",
        "record?topic=t&record=0:0",
        "records/schemas?topic=t",
        "records/move-back/preview?from=t&records=0:0",
    ];
    let (_node, browser) = up("PLAINTEXT", &[]);
    for route in routes {
        let response = browser.get(route);
        assert!(response.error() == "403 records_off" && response.body.contains("console.enable=true"));
    }
    assert_eq!(browser.get("topics").status, 200);
    for setting in [("corelog.console.enable", "true"), ("corelog.admin.users", "ops:secret")] {
        let (_node, browser) = up("PLAINTEXT", &[setting]);
        let browser = browser.with("authorization", &format!("Basic {}", STANDARD.encode("ops:secret")));
        assert_eq!(browser.get(routes[0]).error(), "404 not_found");
    }
}

#[test]
fn a_disabled_console_has_no_route() {
    let (_node, browser) = up("PLAINTEXT", &[("corelog.console.enable", "false")]);
    assert_eq!(
        ["/", "/console/", "/console/api/session"].map(|path| browser.send("GET", path, "").status),
        [404; 3]
    );
}

#[test]
fn probes_are_served_while_console_requests_stall() {
    let (_node, browser) = up("PLAINTEXT", &[]);
    let stall = || {
        let mut socket = TcpStream::connect(browser.address).unwrap();
        socket
            .write_all(b"GET /console/api/topics HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n")
            .unwrap();
        socket
    };
    let mut stalled = Vec::new();
    eventually("the console rejects further requests", || {
        stalled.extend(std::iter::repeat_with(stall).take(20));
        (stalled.len() > 64 && browser.get("session").status == 429).then_some(())
    });
    assert_eq!(["/live", "/ready"].map(|path| browser.send("GET", path, "").status), [200; 2]);
    drop(stalled);
    eventually("it serves again", || (browser.get("session").status == 200).then_some(()));
}

#[test]
fn the_console_shows_the_busiest_partition_first_and_the_reason_for_a_rebalance() {
    let (node, browser) = up("PLAINTEXT", &[("corelog.shards", "2")]);
    node.tool("topics --create --topic orders --partitions 4");
    let mut connection = client::Connection::connect(node.address(), "rates", TIMEOUT).unwrap();
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(1_700_000_000_000), None, Some(&[7; 100]), []);
    let batch = batch.finish().to_vec();
    let cores = eventually("a partition has a rate", || {
        connection.produce("orders", 2, &batch, &ProduceOptions::default()).ok()?;
        let cores = browser.get("node/cores?limit=3").json();
        (cores["partitions"][0]["bytesIn"].as_f64()? > 0.0).then_some(cores)
    });
    assert_eq!(
        (&cores["partitions"][0]["partition"], &cores["partitions"][1]["bytesIn"]),
        (&json!(2), &json!(0.0))
    );
    assert_eq!((names(&cores["partitions"], "topic").len(), &cores["partitionsCount"]), (3, &json!(4)));
    let shards = cores["shards"].as_array().unwrap();
    assert_eq!((shards.len(), shards.iter().map(|it| it["leaders"].as_u64().unwrap()).sum::<u64>()), (2, 4));
    let has_produces = |it: &Value| it["recordsIn"].as_f64() > Some(0.0) && it["produce"]["p999"].is_number();
    let overview = eventually("a sample has produces", || {
        connection.produce("orders", 2, &batch, &ProduceOptions::default()).unwrap();
        Some(browser.get("node/overview").json())
            .filter(|it| it["samples"].as_array().unwrap().iter().any(has_produces))
    });
    assert!(overview["disks"][0]["totalBytes"].as_u64() > Some(0), "{overview}");
    assert_eq!(browser.get(&format!("node/overview?since={}", i64::MAX)).json()["samples"], json!([]));

    assert_eq!(browser.get("node/rebalances?group=%3Cb%3E+%26").json()["events"], json!([]));
    assert_eq!(node.tool("topics --list").trim(), "orders");
    node.tool("topics --create --topic __consumer_offsets");
    let join = JoinGroupRequest {
        group_id: "<b> &".into(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "test".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    };
    eventually("a member joins", || (connection.call(&join, 3).unwrap().error_code == 0).then_some(()));
    let rebalances = browser.get("node/rebalances?group=%3Cb%3E+%26").json();
    let started = rebalances["events"].as_array().unwrap().last().unwrap();
    assert_eq!(
        (&started["kind"], &started["reason"]),
        (&json!("rebalance_started"), &json!("member joined"))
    );
    assert_eq!((&started["fields"]["type"], &rebalances["notice"]), (&json!("classic"), &Value::Null));
}

#[test]
fn a_user_signs_in_over_tls_and_sees_what_the_acls_allow() {
    let store = data("server.pem");
    let ca = data("ca.crt");
    let plain = format!("{PLAIN_MODULE} user_ops='o\"ps-secret';");
    let scram = format!("{SCRAM_MODULE};");
    // There is no trust store, and the plaintext listener's user is a super user.
    let settings = [
        ("listener.name.external.ssl.keystore.location", store.as_str()),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256,PLAIN"),
        ("listener.name.external.plain.sasl.jaas.config", &plain),
        ("listener.name.external.scram-sha-256.sasl.jaas.config", &scram),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
        ("corelog.admin.tls", "external"),
        ("corelog.admin.users", "prometheus:scrape-secret"),
    ];
    let (mut node, browser) = up("SASL_SSL", &settings);
    assert_eq!(browser.get("session").status, 403);
    let browser = Browser { trusted: Some(ca), ..browser };
    for words in [
        "topics --create --topic public",
        "topics --create --topic private",
        "topics --create --topic __consumer_offsets",
        "acls --add --allow-principal User:ops --operation Describe --cluster",
        "acls --add --allow-principal User:* --operation Describe --topic public --group public",
        "configs --alter --user app --add-config SCRAM-SHA-256=[password=app-secret]",
    ] {
        node.tool(words);
    }
    let session = browser.get("session").json();
    assert_eq!(
        (&session["state"], &session["mechanisms"]),
        (&json!("signed_out"), &json!(["SCRAM-SHA-256", "PLAIN"]))
    );
    for route in ["node/overview", "node/topics", "topics"] {
        assert_eq!(browser.get(route).error(), "401 unauthenticated");
    }
    assert_eq!(browser.send("GET", "/metrics", "").status, 401);

    let form = password("SCRAM-SHA-256", "app", "app-secret");
    assert_eq!(browser.send("POST", "/console/api/session", &form.to_string()).error(), "403 forbidden");
    // The user was created last, so the broker has the ACLs too once it has the user.
    eventually("the broker has the user", || {
        let properties = format!("security.protocol=SASL_SSL\nssl.truststore.location={}\n", data("ca.crt"));
        super::connect(&node, &(properties + &super::login("SCRAM-SHA-256", "app", "app-secret"))).ok()
    });
    assert!(
        browser.post_session(&form).header("set-cookie").ends_with("; HttpOnly; SameSite=Strict; Secure")
    );
    let app = browser.sign_in(&form);
    let ops = browser.sign_in(&password("PLAIN", "ops", "o\"ps-secret"));
    assert_eq!(app.get("session").json()["user"], "app");
    for route in ["node/overview", "node/cores", "node/links", "node/rebalances?group=private"] {
        assert_eq!(app.get(route).error(), "403 denied", "{route}");
    }
    assert_eq!(names(&app.get("node/topics").json()["topics"], "name"), ["public"]);
    assert_eq!(ops.get("node/topics?topic=private").json()["partitions"], json!([]));
    let sizes = [&app, &ops].map(|it| it.get("node/topics").json()["topics"][0]["localBytes"].as_u64());
    assert_eq!(sizes, [None, Some(0)]);
    assert_eq!(names(&ops.get("node/cores").json()["partitions"], "topic"), ["public"]);
    assert_eq!(app.get("node/rebalances?group=public").json()["coordinator"], 1);

    let token_of_ops = ops.get("session").json()["csrfToken"].as_str().unwrap().to_owned();
    assert_eq!(
        app.with("x-csrf-token", &token_of_ops).send("DELETE", "/console/api/session", "").status,
        403
    );
    assert_eq!(app.with_token().send("DELETE", "/console/api/session", "").json()["state"], "signed_out");
    assert_eq!([app.get("node/topics").status, ops.get("node/topics").status], [401, 200]);

    let guess = || browser.post_session(&password("PLAIN", "ops", "wrong-secret")).error();
    assert_eq!(guess(), "401 unauthenticated");
    eventually("sign-ins are limited", || (guess() == "429 busy").then_some(()));
    let app = browser.sign_in(&form);
    assert_eq!(app.get("topics").status, 200);
    node.tool("configs --alter --user app --delete-config SCRAM-SHA-256");
    eventually("the deleted user is signed out", || (app.get("topics").status == 401).then_some(()));
    assert_eq!(ops.get("topics").status, 200);
    wait_for_line(&mut node, &["console sign-in failed", "client=127.0.0.1:"]);
    assert!(node.stop().success() && !node.log().contains("-secret"));
}

#[test]
fn console_sign_in_accepts_a_bearer_token_unless_the_node_sets_oauth_access_token() {
    let entry = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;";
    let settings = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("listener.name.external.oauthbearer.sasl.jaas.config", entry),
    ];
    let (mut node, browser) = up("SASL_PLAINTEXT", &settings);
    let form = |claims: Value| {
        let [header, claims] =
            [json!({"alg": "none"}), claims].map(|it| URL_SAFE_NO_PAD.encode(it.to_string()));
        json!({"mechanism": "OAUTHBEARER", "token": format!("{header}.{claims}.")})
    };
    let valid = form(json!({"sub": "alice", "exp": 200_000_000_000_i64}));
    assert_eq!(browser.sign_in(&valid).get("session").json()["user"], "alice");
    assert_eq!(browser.post_session(&form(json!({"sub": "alice", "exp": 1}))).error(), "401 unauthenticated");
    let login = entry.replace(';', " unsecuredLoginStringClaim_sub=\"bob\";");
    let properties = format!("sasl.mechanism=OAUTHBEARER\nsasl.jaas.config={login}\n");
    let file = node.folder().file("client.properties", &properties);
    let line = format!("clients --url {} --command-config {}", browser.address, file.display());
    assert!(it::cluster::corelog(&line).unwrap().contains("User:bob"));

    node.stop();
    node.start_with(|command| _ = command.env("OAUTH_ACCESS_TOKEN", valid["token"].as_str().unwrap()));
    eventually("the node listens", || TcpStream::connect(browser.address).ok());
    let response = browser.post_session(&json!({"mechanism": "OAUTHBEARER", "token": "anything"}));
    assert!(response.status == 503 && response.body.contains("oauth.access.token"), "{response:?}");
}

#[test]
fn a_console_session_ends_with_its_token_although_the_listener_allows_clock_skew() {
    let entry = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                 unsecuredValidatorAllowableClockSkewMs=\"600000\";";
    let settings = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("listener.name.external.oauthbearer.sasl.jaas.config", entry),
    ];
    let (_node, browser) = up("SASL_PLAINTEXT", &settings);
    let expires_at = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() + 6;
    let [header, claims] = [json!({"alg": "none"}), json!({"sub": "alice", "exp": expires_at})]
        .map(|it| URL_SAFE_NO_PAD.encode(it.to_string()));
    let form = json!({"mechanism": "OAUTHBEARER", "token": format!("{header}.{claims}.")});
    let alice = browser.sign_in(&form);
    let failure = eventually("a call fails", || Some(alice.get("topics")).filter(|it| it.status != 200));
    assert_eq!(failure.error(), "401 unauthenticated");
    assert_eq!(alice.get("session").json()["state"], "signed_out");
    assert_eq!(browser.post_session(&form).error(), "401 unauthenticated");
}

#[test]
fn with_optional_client_certificates_the_console_shows_nothing() {
    let store = data("server.pem");
    let ca = data("ca.crt");
    let settings = [
        ("ssl.keystore.location", store.as_str()),
        ("ssl.truststore.location", &ca),
        ("ssl.client.auth", "requested"),
    ];
    let (_node, browser) = up("SSL", &settings);
    assert_eq!(browser.get("session").json()["state"], "unsupported");
    for route in ["topics", "node/topics", "node/overview"] {
        let response = browser.get(route);
        assert!(response.status == 503 && response.body.contains("client certificate"), "{response:?}");
    }
}

#[test]
fn the_console_of_a_controller_shows_its_own_metrics_and_refers_to_brokers_for_topics() {
    let admin = SocketAddr::from(([127, 0, 0, 1], free_ports::<1>()[0]));
    let settings = [("corelog.admin.listener", &*admin.to_string())];
    let mut cluster = Cluster::format("console", &[CONTROLLER, BROKER], Voters::Static, &settings);
    cluster.start([1]);
    eventually("the node listens", || TcpStream::connect(admin).ok());
    let browser = Browser::new(admin);
    assert_eq!(browser.get("session").json()["state"], "controller");
    assert_eq!(browser.get("node/overview").json()["roles"], json!(["controller"]));
    assert_eq!(browser.get("node/cores").json()["partitions"], json!([]));
    assert_eq!(browser.get("node/problems").json()["problems"], json!([]));
    assert!(browser.get("topics").body.contains("console of any broker"));
}
