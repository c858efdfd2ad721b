//! Three nodes with SASL_SSL, SCRAM and client certificates on every listener, the controllers' included.

use it::cluster::{BOTH, BROKER, CONTROLLER, Cluster, Voters, corelog, eventually};
use it::node::{CLUSTER_ID, free_ports};
use it::scrape::Scrape;
use std::net::SocketAddr;

use super::tls::tool;
use super::{PLAIN_MODULE, SCRAM_MODULE, data, login};

#[test]
fn a_secured_cluster_forms_replicates_and_restarts_with_a_changed_password() {
    let jaas = |password: &str| format!("{SCRAM_MODULE} username=node password={password};");
    let store = data("server.pem");
    let trusted = data("ca.crt");
    let entry = jaas("first");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL"),
        ("ssl.keystore.location", &store),
        ("ssl.truststore.location", &trusted),
        ("listener.name.controller.ssl.client.auth", "required"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-256"),
        ("sasl.mechanism.controller.protocol", "SCRAM-SHA-256"),
        ("listener.name.plaintext.scram-sha-256.sasl.jaas.config", &entry),
        ("listener.name.controller.scram-sha-256.sasl.jaas.config", &entry),
        ("connections.max.reauth.ms", "1500"),
        ("corelog.shards", "1"),
    ];
    let mut cluster = Cluster::format("secured", &[BOTH, BOTH, BROKER], Voters::Static, &settings);
    let admins = free_ports::<3>().map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    for (id, admin) in cluster.ids().zip(admins) {
        let text = std::fs::read_to_string(cluster[id].properties()).unwrap();
        std::fs::write(cluster[id].properties(), format!("{text}corelog.admin.listener={admin}\n")).unwrap();
        std::fs::remove_dir_all(cluster[id].data()).unwrap();
        let users = "-S SCRAM-SHA-256=[name=node,password=first] -S SCRAM-SHA-256=[name=app,password=secret]";
        corelog(&format!("storage format -t {CLUSTER_ID} -c {} {users}", cluster[id].properties().display()))
            .unwrap();
    }
    cluster.start(cluster.ids());
    let properties = format!(
        "security.protocol=SASL_SSL\nssl.truststore.location={trusted}\n{}",
        login("SCRAM-SHA-256", "app", "secret")
    );
    let run = |cluster: &Cluster, words: &str, input: &str| {
        tool(
            cluster[3].folder(),
            &properties,
            &format!("{words} --bootstrap-server {}", cluster[3].address()),
            input,
        )
    };
    eventually("all brokers are known", || {
        (run(&cluster, "broker-api-versions", "").matches("(id: ").count() == 3).then_some(())
    });
    run(&cluster, "topics --create --topic t --replica-assignment 1:2:3 --config min.insync.replicas=3", "");
    run(&cluster, "console-producer --topic t --sync", "one\n");
    let count = |name: &str| -> f64 {
        let all = admins.into_iter().flat_map(|admin| Scrape::of(admin).0);
        all.filter(|series| series.name.ends_with(name)).map(|series| series.value).sum()
    };
    let counts = || ["_expired_connections_killed_count", "_successful_reauthentication_total"].map(count);
    // A pause of the machine ends sessions too, but not in every period.
    eventually("the links outlive their sessions", || {
        let [expired, renewed] = counts();
        std::thread::sleep(std::time::Duration::from_secs(2));
        let now = counts();
        (now[0] == expired && now[1] > renewed).then_some(())
    });
    run(&cluster, "console-producer --topic t --sync", "two\n");
    for id in cluster.ids() {
        let log = super::log_so_far(&cluster[id]);
        assert!(!log.contains("SASL authentication failed"), "{log}");
    }

    let segment = cluster[1].data().join("__cluster_metadata-0/00000000000000000000.log");
    let records =
        corelog(&format!("dump-log --cluster-metadata-decoder --files {}", segment.display())).unwrap();
    for kind in ["REGISTER_BROKER_RECORD", "REGISTER_CONTROLLER_RECORD"] {
        let record = records.lines().find(|line| line.contains(kind)).expect(kind);
        assert!(record.contains("\"securityProtocol\":3"), "{record}");
    }

    // The new password is in no metadata snapshot, and after the restart the nodes do not yet know that its
    // record is committed.
    run(
        &cluster,
        "configs --alter --entity-type users --entity-name node --add-config SCRAM-SHA-256=[password=second]",
        "",
    );
    for id in cluster.ids() {
        cluster[id].kill();
        let text = std::fs::read_to_string(cluster[id].properties()).unwrap();
        std::fs::write(cluster[id].properties(), text.replace(&entry, &jaas("second"))).unwrap();
    }
    cluster.start(cluster.ids());
    assert_eq!(
        run(&cluster, "console-consumer --topic t --partition 0 --offset earliest --max-messages 2", ""),
        "one\ntwo\n"
    );
}

#[test]
fn cluster_status_causes_no_failed_login_on_a_controller_with_sasl_ssl() {
    let store = data("server.pem");
    let trusted = data("ca.crt");
    let entry = format!("{PLAIN_MODULE} username=node password=secret user_node=secret;");
    let settings = [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL"),
        ("ssl.keystore.location", &store),
        ("ssl.truststore.location", &trusted),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", &entry),
        ("listener.name.controller.plain.sasl.jaas.config", &entry),
    ];
    let mut cluster = Cluster::up("status", &[CONTROLLER, BROKER], &settings);
    let login = login("PLAIN", "node", "secret");
    cluster.connect_as(&format!("security.protocol=SASL_SSL\nssl.truststore.location={trusted}\n{login}"));
    eventually("the controller is identified", || {
        // The exit code is 2 on a machine whose disk is nearly full.
        let printed = cluster.tool("cluster status", "--json").unwrap_or_else(|printed| printed);
        let status: serde_json::Value = serde_json::from_str(&printed).ok()?;
        (status["quorum"]["replicas"][0]["software"] == "corelog").then_some(())
    });
    assert!(cluster[2].stop().success() && cluster[1].stop().success());
    assert!(!cluster[1].log().contains("SASL authentication failed"), "{}", cluster[1].log());
}
