//! A cluster of the previous release takes this version by that release's procedure, and then rolling updates
//! over the network.

use crate::machine::{Boot, Machine};
use crate::operator::{self, Operator, REBOOTS};
use crate::{cluster, release, retry, tool};
use it::node::free_ports;
use it::process::Process;
use std::fs::{self, File};
use std::process::Command;

#[test]
fn released_cluster_is_updated_by_file_and_then_under_load_and_a_broken_update_stops_at_the_first_node() {
    let (image, operator) = (release::build().join("corelog.img"), Operator::new());
    let (mut machines, address, ports) = cluster::machines(|machine| {
        machine.shell(&format!("cp --sparse=always '{}' boot", image.display()));
    });
    let start = |machines: &mut [Machine]| -> Vec<Boot> {
        machines.iter_mut().map(|machine| machine.boot("node of three", REBOOTS)).collect()
    };
    let mut boots = start(&mut machines);
    boots.iter_mut().for_each(Boot::ready);
    tool(&machines[0], ":", "topics --create --topic lines --replica-assignment 0:1:2", address);
    tool(&machines[0], "seq -100 -1", "console-producer --topic lines --request-required-acks all", address);

    // The guest does not write its config partition while the broker runs.
    let first = operator.sign_update(&machines[0], "first", ":");
    for (machine, boot) in machines.iter().zip(&mut boots) {
        machine.folder.file("more", &operator.properties);
        machine.shell(&format!(
            "cat more >> corelog.properties; mcopy -o -i boot@@1M corelog.properties ::
             mcopy -i boot@@1M '{}' ::update.tar",
            first.display()
        ));
        boot.monitor("sendkey ctrl-alt-delete");
        boot.skip_past("installed first in slot b");
        boot.skip_past("the update succeeded");
        retry(|| {
            let lagging = tool(machine, ":", "topics --describe --under-replicated-partitions", address);
            if lagging.is_empty() { Ok(()) } else { Err(lagging) }
        });
    }

    let retries = "retries=1000000\nenable.idempotence=true\ndelivery.timeout.ms=300000";
    let mut load = Command::new(operator::binary());
    load.args("verifiable-producer --topic lines --acks -1 --throughput 5 --bootstrap-server".split(' '));
    load.arg(address.to_string()).arg("--command-config").arg(operator.folder.file("producer", retries));
    let load = Process::start(load.stdout(File::create(operator.folder.join("events")).unwrap()));
    let events = || fs::read_to_string(operator.folder.join("events")).unwrap();
    let acknowledged = || events().matches("producer_send_success").count();

    let nodes = ports.map(|port| format!("127.0.0.1:{port}"));
    let update =
        |file| format!("update {file} {} --bootstrap-server {address} --timeout 900", nodes.join(" "));
    operator.sign_update(&machines[0], "second", ":");
    operator.succeed(&update("second"));
    let before = nodes.each_ref().map(|node| operator.status(node).boot_id);
    operator.sign_update(&machines[0], "broken", "truncate -s 1M initrd");
    operator.fail(&update("broken"), "the update in slot b failed; fell back to slot a\nStopped before");
    for (index, node) in nodes.iter().enumerate() {
        let status = operator.status(node);
        assert_eq!((status.version.as_str(), status.boot_id == before[index]), ("second", index > 0));
    }
    retry(|| operator.status(&nodes[0]).is_broker_ready.then_some(()).ok_or("the broker is not ready"));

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
    operator.check_init_memory(&nodes[1]);

    let [closed] = free_ports();
    let config =
        machines[2].shell(&format!("sed 's/127.0.0.1:[0-9]*/127.0.0.1:{closed}/' corelog.properties"));
    operator.folder.file("no-clients", &format!("{config}appliance.config.timeout.seconds=120"));
    let (_, text) = operator.run(&format!("apply {}=no-clients --bootstrap-server {address}", nodes[2]));
    assert!(text.contains("broker 2 does not respond") && text.contains("was rolled back"), "{text}");
}
