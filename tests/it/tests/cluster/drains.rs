//! Drains that overlap are restored in any order.

use client::Connection;
use it::cluster::{BOTH, BROKER, Cluster};
use it::folder::Folder;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// The replicas of the partitions of `t`, as in `data/drains-0.8.0`.
const ORDERS: [[i32; 3]; 6] = [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]];

struct Maintenance {
    cluster: Cluster,
    folder: Folder,
    drained: BTreeSet<i32>,
}

impl Maintenance {
    fn new(settings: &[(&str, &str)]) -> Self {
        let cluster =
            Cluster::up("overlap", &[BOTH, BROKER, BROKER], &[settings, &[("corelog.shards", "1")]].concat());
        let assignment = ORDERS.map(|order| order.map(|id| id.to_string()).join(":")).join(",");
        cluster.tool("topics", &format!("--create --topic t --replica-assignment {assignment}")).unwrap();
        cluster.wait_for("t", "all are in sync", |it| it.isr.len() == 3);
        Self { cluster, folder: Folder::new("overlap"), drained: BTreeSet::new() }
    }

    fn run(&self, verb: &str, id: i32, file: &str) -> String {
        let args = format!("--broker {id} --file {}", self.folder.join(file).display());
        self.cluster.tool(&format!("cluster {verb}"), &args).unwrap()
    }

    /// Drains or restores each of the brokers in turn. `file` names its file.
    fn toggle(&mut self, ids: &[i32], file: impl Fn(i32) -> String) {
        for &id in ids {
            let verb = if self.drained.contains(&id) { "restore" } else { "drain" };
            self.drained = &self.drained ^ &[id].into();
            let printed = self.run(verb, id, &file(id));
            for other in self.drained.iter().filter(|_| verb == "restore") {
                assert!(printed.contains(&format!("Broker {other} stays last")), "{printed}");
            }
            self.cluster.wait_for("t", &format!("the drained brokers are last after {verb} {id}"), |it| {
                it.leader == it.replicas[0] && it.replicas.is_sorted_by_key(|id| self.drained.contains(id))
            });
        }
    }

    fn assert_restored(&self) {
        it::cluster::wait_until("the order is the original one", || {
            self.cluster
                .wait_for("t", "it exists", |_| true)
                .iter()
                .map(|it| &it.replicas[..])
                .eq(ORDERS.iter().map(|it| &it[..]))
        });
        self.cluster.wait_for("t", "the first ones lead", |it| it.leader == it.replicas[0]);
        assert_eq!(self.folder.path().read_dir().unwrap().count(), 0, "a file is left");
    }
}

fn default_name(id: i32) -> String {
    format!("drained-{id}.json")
}

#[test]
fn overlapping_drains_are_restored_in_any_order_by_their_records() {
    let mut it = Maintenance::new(&[]);
    it.toggle(&[1, 2, 3, 2, 1, 2, 3, 2], |id| format!("of-{id}"));
    it.assert_restored();
}

#[test]
fn overlapping_drains_are_restored_in_any_order_by_their_files_alone() {
    let mut it = Maintenance::new(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ]);
    it.cluster.tool("acls", "--add --allow-principal User:* --operation All --cluster").unwrap();
    it.cluster.tool("acls", "--add --deny-principal User:* --operation AlterConfigs --cluster").unwrap();
    it.toggle(&[2, 1, 2, 1], default_name);
    it.assert_restored();
    it.toggle(&[1, 3, 1, 3], |_| "shared".to_owned());
    it.assert_restored();
}

#[test]
fn two_restores_at_once_end_in_the_original_order() {
    let mut it = Maintenance::new(&[]);
    it.toggle(&[1, 2], default_name);
    std::thread::scope(|scope| {
        for id in [1, 2] {
            let it = &it;
            scope.spawn(move || it.run("restore", id, &default_name(id)));
        }
    });
    it.assert_restored();
}

/// That release has drained broker 1 and then broker 2. It saved for broker 2 what the first drain had left.
#[test]
fn overlapping_drains_of_0_8_0_are_restored_in_either_order() {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("data/drains-0.8.0");
    let mut it = Maintenance::new(&[]);
    for (ids, has_files) in [([1, 2], true), ([2, 1], true), ([1, 2], false)] {
        let plan = sample.join("drained-order.json");
        let args = format!("--execute --reassignment-json-file {}", plan.display());
        it.cluster.tool("reassign-partitions", &args).unwrap();
        it.cluster.wait_for("t", "broker 2 is last", |it| it.replicas == [3, 1, 2]);
        it.cluster.tool("leader-election", "--election-type preferred --all-topic-partitions").unwrap();
        let keys = std::fs::read_to_string(sample.join("config-keys.txt")).unwrap();
        let configs = keys.lines().map(|key| AlterableConfig {
            name: key.into(),
            config_operation: 0,
            value: Some("true".into()),
        });
        let cluster_wide =
            AlterConfigsResource { resource_type: 4, resource_name: "".into(), configs: configs.collect() };
        let request = IncrementalAlterConfigsRequest { resources: vec![cluster_wide], validate_only: false };
        let mut connection =
            Connection::connect(it.cluster[1].address(), "sample", Duration::from_secs(30)).unwrap();
        assert_eq!(connection.call_highest(&request).unwrap().responses[0].error_code, 0);
        let default = "--entity-type brokers --entity-default";
        it::cluster::wait_until("all brokers have the record", || {
            let describe = |id| it.cluster[id].tool(&format!("configs --describe {default}"));
            it.cluster.ids().all(|id| describe(id).contains("corelog.drained.2"))
        });
        for name in ids.map(default_name).iter().filter(|_| has_files) {
            std::fs::copy(sample.join(name), it.folder.join(name)).unwrap();
        }
        it.drained = ids.into();
        it.toggle(&ids, default_name);
        it.assert_restored();
    }
}
