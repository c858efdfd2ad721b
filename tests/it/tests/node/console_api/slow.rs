//! Slow requests and clients: in the console, in the two commands, and in the metrics.

use super::api::{Api, code, fields, table};
use super::restricted::start_secured;
use super::{HOSTILE, create, start};
use client::Connection;
use it::cluster::{corelog, eventually, security};
use it::node::Node;
use it::scrape::Scrape;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_mins(1);
/// The first produce of 6 kB is throttled for about two seconds.
const QUOTA: &str = "--add-config producer_byte_rate=500";

/// Returns once a produce of this connection is listed as slow.
fn exceed_quota(node: &Node, mut connection: Connection, topic: &str, api: &Api) -> Connection {
    eventually("the broker has the quota", || {
        node.tool("configs --describe --entity-type clients").contains("500").then_some(())
    });
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(0), None, Some(&[7; 6000]), []);
    connection.produce(topic, 0, &batch.finish(), &Default::default()).unwrap();
    api.until("node/slow-requests", &[("cause", "quota")], |it| it["requests"][0]["api"] == "Produce");
    connection
}

fn json(line: &str) -> Value {
    serde_json::from_str(&corelog(&format!("{line} --json")).unwrap()).unwrap()
}

fn login(user: &str, password: &str) -> String {
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{user}\" password=\"{password}\";\n"
    )
}

#[test]
fn a_throttled_client_with_a_hostile_id_is_in_the_commands_and_the_metrics_but_no_problem() {
    let (node, api) = start(&[]);
    create(&node, "orders", 1);
    node.tool(&format!("configs --alter --client-defaults {QUOTA}"));
    let connection = Connection::connect(node.address(), HOSTILE, TIMEOUT).unwrap();
    let _open = exceed_quota(&node, connection, "orders", &api);
    let id = HOSTILE.replace(char::is_control, "?");

    let scrape = Scrape::of(api.address);
    assert_eq!(scrape.value("corelog_slow_requests_total", &[("cause", "quota")]), 1.0);
    assert!(scrape.value("corelog_shards_core_longestturnms", &[("core", "0")]) > 0.0);
    let time = |name: &str| {
        let name = format!("kafka_network_requestmetrics_{name}timems");
        scrape.value(&name, &[("request", "Produce"), ("quantile", "0.99")])
    };
    assert!(time("throttle") > 500.0 && time("total") >= time("throttle") && time("remote") < 500.0);
    let text = it::http::get(api.address, "/metrics");
    let series =
        format!("kafka_server_produce_byte_rate{{user=\"\",client_id=\"{}\"}}", id.replace('"', "\\\""));
    assert_eq!(text.matches(&series).count(), 1);
    let beans = it::http::get(api.address, "/jolokia/read/kafka.server:type=Produce,client-id=*");
    let beans: Value = serde_json::from_str(&beans).unwrap();
    let (name, attributes) = beans["value"].as_object().unwrap().iter().next().unwrap();
    assert!(name.starts_with("kafka.server:client-id=\"../<script>") && !name.contains("user="), "{name}");
    assert!(
        ["byte-rate", "throttle-time"].iter().all(|it| attributes[it].as_f64() > Some(0.0)),
        "{attributes}"
    );

    let by_url = format!("--url {}", api.address);
    let by_broker = format!("--bootstrap-server {}", node.address());
    let slow = json(&format!("slow-requests {by_broker} --cause quota --last 1h"));
    assert_eq!(fields(&slow, "nodes unseen count"), "[1] [] 1");
    assert_eq!(
        table(&slow["requests"], "nodeId api culprit principal clientId"),
        [format!("1 Produce producer_byte_rate User:ANONYMOUS {id}")]
    );
    assert_eq!(slow["causes"][0]["culprit"], format!("producer_byte_rate (client {id})"));
    let clients = json(&format!("clients {by_url} --sort quota"));
    assert_eq!(
        fields(&clients["clients"][0], "clientId host connections quotas/0/key quotas/0/limit"),
        format!("{id} 127.0.0.1 1 producer_byte_rate 500.0")
    );
    for command in ["slow-requests", "clients"] {
        let text = corelog(&format!("{command} {by_url}")).unwrap();
        assert!(text.contains("producer_byte_rate") && text.contains(r"\u{202e}"), "{text}");
        assert!(!text.contains(['\u{1b}', '\u{202e}']), "{text}");
    }
    let problems = table(&api.get("overview", &[]).unwrap()["problems"], "title");
    assert!(!problems.concat().contains("quota"), "{problems:?}");
    assert_eq!(api.get("node/slow-requests", &[("until", "0")]).unwrap()["count"], 0);
    for query in [("cause", "\n"), ("since", "yesterday"), ("limit", "-1")] {
        assert_eq!(code(api.get("node/slow-requests", &[query])), "invalid");
    }
}

#[test]
fn slow_requests_are_filtered_by_topic_client_and_api_before_the_limit() {
    let (node, api) = start(&[]);
    node.tool(&format!("configs --alter --client-defaults {QUOTA}"));
    let clients = [("orders", "a&b=c"), ("logs", "loader")];
    for (topic, id) in clients {
        create(&node, topic, 1);
        exceed_quota(&node, Connection::connect(node.address(), id, TIMEOUT).unwrap(), topic, &api);
    }
    api.until("node/slow-requests", &[("cause", "quota")], |it| it["requests"][1].is_object());
    let found = |filters: &str| {
        let slow = json(&format!("slow-requests --url {} --cause quota --limit 1 {filters}", api.address));
        format!("{} {}", slow["count"], table(&slow["requests"], "topic clientId").concat())
    };
    for (topic, id) in clients {
        assert_eq!(found(&format!("--topic {topic}")), format!("1 {topic} {id}"));
        assert_eq!(found(&format!("--client {id} --api produce")), format!("1 {topic} {id}"));
        let query = [("cause", "quota"), ("limit", "1"), ("topic", topic)];
        assert_eq!(api.get("node/slow-requests", &query).unwrap()["requests"][0]["clientId"], id);
    }
    assert_eq!([found("--api Fetch"), found("--topic logs --client a&b=c")], ["0 ", "0 "]);
    assert_eq!(code(api.get("node/slow-requests", &[("api", "Prodcue")])), "invalid");
}

#[test]
fn the_overview_counts_the_produces_that_were_late() {
    let (node, api) = start(&[("corelog.slow.request.ms", "60000")]);
    create(&node, "orders", 1);
    let budget =
        "latencyBudget/budgetMs latencyBudget/count latencyBudget/lateCount latencyBudget/missingBrokers";
    api.until_fields("overview", &[], budget, "60000 0 0 []");
    let mut connection = super::connect(&node);
    (0..3).for_each(|time| super::produce(&mut connection, "orders", 0, [time]));
    api.until_fields("overview", &[], budget, "60000 3 0 []");
    node.tool("configs --alter --broker-defaults --add-config corelog.slow.request.ms=100");
    api.until_fields("overview", &[], budget, "100 3 0 []");
    node.tool(&format!("configs --alter --client-defaults {QUOTA}"));
    exceed_quota(&node, connection, "orders", &api);
    api.until_fields("overview", &[], budget, "100 4 1 []");
}

#[test]
fn a_client_that_never_reads_is_waiting_and_slow_while_it_is_connected() {
    let (node, api) = start(&[]);
    create(&node, "t", 1);
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(0), None, Some(&vec![7; 1_000_000]), []);
    let batch = batch.finish();
    let mut deaf = Connection::connect(node.address(), "deaf", TIMEOUT).unwrap();
    eventually("the topic has a leader", || deaf.produce("t", 0, &batch, &Default::default()).ok());
    (0..20).for_each(|_| deaf.send_bytes(&it::requests::fetch(1)).unwrap());
    let listed = |command: &str, list: &str, holds: &dyn Fn(&Value) -> bool| {
        eventually("the client is listed", || {
            json(&format!("{command} --url {}", api.address))[list]
                .as_array()?
                .iter()
                .find(|it| holds(it))
                .cloned()
        })
    };
    let waiting = listed("slow-requests", "waiting", &|it| it["cause"] == "client");
    assert_eq!(fields(&waiting, "api topic partition"), "Fetch t 0");
    let is_slow =
        |it: &Value| it["bytesIn"].as_u64() > Some(1_000_000) && it["slowRequests"].as_u64() > Some(0);
    assert_eq!(listed("clients", "clients", &is_slow)["clientId"], waiting["clientId"]);
}

#[test]
fn the_commands_sign_in_and_name_only_what_the_acls_allow() {
    let (node, api) = start_secured();
    create(&node, "secret-topic", 1);
    node.tool(&format!("configs --alter --client secret-client {QUOTA}"));
    let address = node.external().to_string();
    let admin = security(&login("admin", "a"));
    let connection = Connection::connect_with(&address, "secret-client", TIMEOUT, &admin).unwrap();
    let browser = api.sign_in("admin", "a");
    let _open = exceed_quota(&node, connection, "secret-topic", &browser);
    let run = |command: &str, user: &str, password: &str| {
        let file = node.folder().file("client.properties", &login(user, password));
        corelog(&format!("{command} --url {} --command-config {}", api.address, file.display()))
    };
    for command in ["slow-requests", "clients --json"] {
        let anonymous = corelog(&format!("{command} --url {}", api.address)).unwrap_err();
        assert!(anonymous.contains("needs a sign-in"), "{anonymous}");
        assert!(run(command, "bob", "wrong").unwrap_err().contains("Authentication failed"));
        assert!(run(command, "bob", "b").unwrap_err().contains("Describe permission on the cluster"));
        assert!(run(command, "admin", "a").unwrap().contains("secret-client"));
    }
    node.tool("acls --add --allow-principal User:bob --operation Describe --cluster");
    let clients = eventually("bob has the ACL", || run("clients", "bob", "b").ok());
    let slow = run("slow-requests --json", "bob", "b").unwrap();
    assert!(clients.contains("(hidden)") && slow.contains("producer_byte_rate"), "{clients}{slow}");
    for name in ["secret", "User:admin"] {
        assert!(!clients.contains(name) && !slow.contains(name), "{clients}{slow}");
    }
    // A user has at most eight sessions.
    (0..8).for_each(|_| drop(run("slow-requests", "admin", "a").unwrap()));
    browser.get("node/history", &[]).unwrap();
}

#[test]
fn the_commands_take_the_password_of_the_admin_listener_from_the_environment() {
    let (_node, admin) = Node::with_admin("console-api", &[("corelog.admin.users", "ops:secret")]);
    let run = |user: Option<&str>| {
        let mut command = Command::new(it::binary());
        command.args([
            "slow-requests",
            "--cause=disk",
            "--url",
            &format!("http://{admin}/console/#/overview"),
        ]);
        let done = command.envs(user.map(|user| ("CORELOG_ADMIN_USER", user))).output().unwrap();
        (done.status.code(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
    };
    eventually("the console serves", || (run(Some("ops:secret")).0 == Some(0)).then_some(()));
    for (user, words) in [(None, "set CORELOG_ADMIN_USER"), (Some("ops:wrong"), "401")] {
        let (code, text) = run(user);
        assert!(code == Some(1) && text.contains(words), "{text}");
    }
}
