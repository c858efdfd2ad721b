//! Each user sees and changes only what the ACLs allow.

use super::api::{Api, code, fields, table};
use super::groups::commit;
use super::records::transact;
use super::{connect, create, produce, start};
use it::cluster::{BROKER, CONTROLLER};
use it::node::Node;
use serde_json::json;

/// Starts a node with the SASL users `admin`, who is a super user, and `bob`.
pub fn start_secured() -> (Node, Api) {
    let jaas =
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"a\" user_bob=\"b\";";
    start(&[
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        ),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.external.plain.sasl.jaas.config", jaas),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:admin"),
    ])
}

#[test]
fn a_user_restricted_by_acls_sees_only_authorized_data_despite_another_users_cache() {
    let (node, api) = start_secured();
    let mut connection = connect(&node);
    for name in ["open", "listed", "secret"] {
        create(&node, name, 1);
        produce(&mut connection, name, 0, 0..3);
        commit(&mut connection, name, name, &[1]);
    }
    node.tool(
        "configs --alter --entity-type users --entity-name eve --add-config SCRAM-SHA-256=[password=p]",
    );
    node.tool("configs --alter --entity-type users --entity-default --add-config request_percentage=900");
    node.tool("acls --add --allow-principal User:bob --operation Read --topic open --group open");
    node.tool("acls --add --allow-principal User:bob --operation Describe --topic listed");
    let admin = api.sign_in("admin", "a");
    let bob = api.sign_in("bob", "b");

    let access = admin.until("access", &[], |it| it["acls"]["total"] == 3);
    assert_eq!(table(&access["users"]["rows"], "name credentials/0/mechanism"), ["eve SCRAM-SHA-256"]);
    assert_eq!(
        fields(&access["acls"]["rows"][0], "principal operation resourceType resourceName"),
        "User:bob DESCRIBE TOPIC listed"
    );
    assert_eq!(
        table(&access["quotas"]["rows"], "entity/0/type entity/0/name values/0/value"),
        ["user null 900.0"]
    );
    assert_eq!(
        fields(&bob.get("access", &[]).unwrap(), "users/error/kind acls/error/kind quotas/error/kind"),
        "denied denied denied"
    );

    assert_eq!(admin.get("topics", &[]).unwrap()["total"], 3);
    // These two checks do not poll, which would outlast a cache that users shared.
    assert_eq!(
        table(&bob.get("topics", &[]).unwrap()["rows"], "name sizeBytes"),
        ["listed null", "open null"]
    );
    admin.until_fields("groups", &[], "total", "3");
    assert!(table(&bob.get("groups", &[]).unwrap()["rows"], "id").iter().all(|id| id == "open"));
    bob.until_rows("topics", &[], "rows", "name recordCount sizeBytes", &["listed 3 null", "open 3 null"]);
    bob.until_rows("topics", &[], "warnings", "kind", &["denied"]);
    bob.until_fields("topic", &[("name", "open")], "endOffsetSum configs", "3 null");
    bob.until_rows("groups", &[], "rows", "id lag", &["open 2"]);
    let names = "problems quorum topicCount brokers/0/state brokers/0/error/kind";
    bob.until_fields("overview", &[], names, "[] null 2 up denied");
    let names = "replicas/total logDirs logDirsError/kind configs/error/kind";
    bob.until_fields("broker", &[("id", "1")], names, "2 null denied denied");
    bob.until_fields("reassignments", &[], "total warnings/0/kind", "0 denied");
    bob.until_rows("records", &[("topic", "open")], "entries", "offset", &["2", "1", "0"]);
    assert_eq!(
        bob.get("records", &[("topic", "listed")]).unwrap_err(),
        "denied: You are not authorized to read the topic listed."
    );
    assert_eq!(code(bob.get("topic", &[("name", "secret")])), "denied");
    assert_eq!(code(bob.get("group", &[("id", "secret")])), "not_found");
    assert_eq!(code(bob.get("maintenance", &[])), "denied");

    for (route, body) in [
        ("topics/create", json!({"name": "new"})),
        ("topics/configure", json!({"name": "open", "configs": {"segment.ms": "600000"}})),
        ("topics/delete", json!({"name": "open", "confirm": "open"})),
        ("records/produce", json!({"topic": "open"})),
        (
            "groups/reset",
            json!({"group": "open", "confirm": "open", "rows": [{"topic": "listed", "partition": 0, "target": "0"}]}),
        ),
        ("brokers/drain", json!({"broker": 1, "confirm": "1"})),
        ("brokers/restore", json!({"broker": 1})),
    ] {
        assert_eq!(code(bob.post(route, body)), "denied", "{route}");
    }
    let row = |topic, current| json!({"topic": topic, "partition": 0, "current": current, "target": "0"});
    let half =
        json!({"group": "open", "confirm": "open", "rows": [row("open", Some("1")), row("listed", None)]});
    let error = bob.post("groups/reset", half).unwrap_err();
    assert_eq!(error, "denied: Topic authorization failed. Only 1 of the 2 offsets changed.");
}

#[test]
fn the_messages_of_a_drain_name_only_topics_that_the_viewer_may_describe() {
    let (node, api) = start_secured();
    ["open", "secret"].iter().for_each(|name| create(&node, name, 1));
    node.tool("acls --add --allow-principal User:bob --operation Describe --topic open");
    node.tool(
        "acls --add --allow-principal User:bob --operation Describe --operation DescribeConfigs --cluster",
    );
    let admin = api.sign_in("admin", "a");
    let bob = api.sign_in("bob", "b");
    admin.post("brokers/drain", json!({"broker": 1, "confirm": "1"})).unwrap();
    let all = admin.until_fields("maintenance", &[], "brokers/0/state", "drain_failed");
    assert!(all.to_string().contains("secret-0 stays") && all["brokers"][0]["hiddenMessages"] == 0, "{all}");
    let own = bob.until("maintenance", &[], |it| it.to_string().contains("open-0 stays"));
    assert!(!own.to_string().contains("secret") && own["brokers"][0]["hiddenMessages"] == 1, "{own}");
}

/// The console advises the user to abort a hanging transaction, so false positives are harmful. Old record
/// timestamps make every open transaction look overdue.
#[test]
fn a_transaction_that_has_just_ended_or_has_a_hidden_id_is_not_hanging() {
    let (node, api) = start_secured();
    create(&node, "t", 1);
    let mut connection = connect(&node);
    transact(&mut connection, "busy", Some(true));
    std::thread::scope(|scope| {
        let producer = scope.spawn(|| (0..100).for_each(|_| transact(&mut connection, "busy", Some(true))));
        while !producer.is_finished() {
            // A new session has nothing cached.
            assert_eq!(api.sign_in("admin", "a").get("transactions", &[]).unwrap()["hanging"], json!([]));
        }
    });

    transact(&mut connection, "hidden", None);
    node.tool("acls --add --allow-principal User:bob --operation Read --topic t");
    let bob = api.sign_in("bob", "b");
    bob.until("topic", &[("name", "t")], |_| true);
    bob.until("transactions", &[], |it| {
        assert_eq!(fields(it, "hanging open/total"), "[] 0");
        it["warnings"][0]["kind"] == "denied"
    });
}

#[test]
fn a_restricted_user_sees_unknown_counts_once_the_dedicated_controller_is_down() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let (mut cluster, admin) = super::brokers::start_roles(&[CONTROLLER, BROKER], 2, &settings);
    cluster.create("t", 1, 1);
    cluster.tool("acls", "--add --allow-principal User:* --operation ClusterAction --cluster").unwrap();
    let api = Api::open(admin);
    api.until_rows("topics", &[], "rows", "name offline sizeBytes", &["t 0 null"]);
    assert!(cluster[1].stop().success());
    assert!(!cluster[1].log().contains("DefaultDeny"), "{}", cluster[1].log());
    api.until_rows("topics", &[], "rows", "name offline sizeBytes", &["t null null"]);
}

#[test]
fn a_name_with_a_direction_mark_at_its_end_is_rejected() {
    let (_node, api) = start(&[]);
    let user = json!({"name": "a\u{200e}", "password": "x", "mechanism": "SCRAM-SHA-512"});
    assert_eq!(code(api.post("users/set", user)), "invalid");
}
