//! A cluster of the previous release is updated to this version over the network, and goes back, under load.

use crate::machine::{Boot, Machine};
use crate::operator::{self, Operator, REBOOTS};
use crate::{cluster, release, retry, tool};
use it::node::free_ports;
use it::process::Process;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::process::Command;

#[test]
fn released_cluster_is_updated_and_goes_back_under_load_and_a_broken_update_stops_at_the_first_node() {
    let released = release::build();
    let operator = Operator::new();
    let (mut machines, address, ports) = cluster::machines(|machine| {
        machine.shell(&format!("cp --sparse=always '{}/corelog.img' boot", released.display()));
    });
    let start = |machine: &mut Machine| {
        machine.folder.file("more", &operator.properties);
        machine.shell("cat more >> corelog.properties; mcopy -o -i boot@@1M corelog.properties ::");
        machine.boot("node of three", REBOOTS)
    };
    let mut boots: Vec<Boot> = machines.iter_mut().map(start).collect();
    boots.iter_mut().for_each(Boot::ready);
    tool(&machines[0], ":", "topics --create --topic lines --replica-assignment 0:1:2", address);
    tool(&machines[0], "seq -100 -1", "console-producer --topic lines --request-required-acks all", address);

    let retries = "retries=1000000\nenable.idempotence=true\ndelivery.timeout.ms=300000";
    let mut load = Command::new(operator::binary());
    load.args("verifiable-producer --topic lines --acks -1 --throughput 5 --bootstrap-server".split(' '));
    load.arg(address.to_string()).arg("--command-config").arg(operator.folder.file("producer", retries));
    let load = Process::start(load.stdout(File::create(operator.folder.join("events")).unwrap()));
    let events = || fs::read_to_string(operator.folder.join("events")).unwrap();
    let acknowledged = || events().matches("producer_send_success").count();

    let nodes = ports.map(|port| format!("127.0.0.1:{port}"));
    let roll = |words: &str, nodes: &[String]| {
        format!("{words} {} --bootstrap-server {address} --timeout 900", nodes.join(" "))
    };
    let old_version = operator.status(&nodes[0]).version;
    assert!(old_version.contains(it::release::COMMIT), "{old_version}");
    operator.sign_update(&machines[0], "new", ":");
    operator.succeed(&roll("update new", &nodes));
    operator.check_init_memory(&nodes[1]);
    config_that_cuts_off_clients_is_rolled_back(&operator, &machines[2], &nodes[2], address);

    let before = nodes.each_ref().map(|node| operator.status(node).boot_id);
    operator.sign_update(&machines[0], "broken", "truncate -s 1M initrd");
    let fallback = "the update in slot a failed; fell back to slot b\nStopped before";
    operator.fail(&roll("update broken", &nodes), fallback);
    for (index, node) in nodes.iter().enumerate() {
        let status = operator.status(node);
        assert_eq!((status.version.as_str(), status.boot_id == before[index]), ("new", index > 0));
    }
    operator.wait_for_broker(&nodes[0]);

    // The broken update has overwritten the release on the first node.
    operator.succeed(&roll("rollback --allow-downgrade", &nodes[1..]));
    fs::copy(released.join("update.tar"), operator.folder.join("old")).unwrap();
    operator.succeed("sign old");
    operator.succeed(&roll("update old --allow-downgrade", &nodes[..1]));
    for node in &nodes {
        assert_eq!(operator.status(node).version, old_version);
    }

    let count = acknowledged();
    retry(|| (acknowledged() > count).then_some(()).ok_or("the producer is stuck"));
    drop(load);
    assert!(count > 100 && !events().contains("producer_send_error"), "{}", events());
    let consume = format!(
        "console-consumer --topic lines --partition 0 --offset earliest --timeout-ms 60000 --max-messages {}",
        101 + count
    );
    assert_eq!(tool(&machines[0], ":", &consume, address), machines[0].shell(&format!("seq -100 {count}")));
    println!("{count} records were acknowledged during the updates");
}

fn config_that_cuts_off_clients_is_rolled_back(
    operator: &Operator,
    machine: &Machine,
    node: &str,
    address: SocketAddr,
) {
    let [closed] = free_ports();
    let config = machine.shell(&format!("sed 's/127.0.0.1:[0-9]*/127.0.0.1:{closed}/' corelog.properties"));
    operator.folder.file("no-clients", &format!("{config}appliance.config.timeout.seconds=120"));
    let (_, text) = operator.run(&format!("apply {node}=no-clients --bootstrap-server {address}"));
    assert!(text.contains("broker 2 does not respond") && text.contains("was rolled back"), "{text}");
}
