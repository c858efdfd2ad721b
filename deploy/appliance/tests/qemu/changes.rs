//! Changes from a distance: another node's file or address, the broker's view of the boot disk, `apply`
//! without a reboot, `--together`, `rollback`, and a release that has taken the quorum down.

use crate::machine::{Boot, Machine, VIRTIO};
use crate::operator::{Operator, REBOOTS};
use crate::{cluster, make_update, retry, tool, write_synced};
use it::node::free_ports;
use std::net::SocketAddr;

const LISTENERS: &str = "PLAINTEXT://{address}:9092,SSL://{address}:9094,CONTROLLER://127.0.0.1:9093";

struct Single {
    operator: Operator,
    machine: Machine,
    node: String,
    broker: SocketAddr,
    config: String,
}

impl Single {
    /// Its config names the key store `tls/Broker.pem`, but not the copy `other.pem`.
    fn new() -> Single {
        let operator = Operator::new();
        let [port, client] = free_ports();
        let mut machine = Machine::new(&format!(
            "-netdev user,id=n,restrict=on,ipv6-net=fd00::/64,\
             hostfwd=tcp:127.0.0.1:{port}-:9406,hostfwd=tcp:127.0.0.1:{client}-:9092 \
             -device virtio-net-pci,netdev=n,romfile="
        ));
        machine.attach("data", VIRTIO);
        let key = tls::issue::Authority::new("test", 2000).unwrap().issue("broker", &["broker"]).unwrap();
        machine.folder.file("pem", &String::from_utf8_lossy(key.expose()));
        machine.shell(
            "mmd -i boot@@1M ::tls; mcopy -i boot@@1M pem ::tls/Broker.pem; mcopy -i boot@@1M pem ::other.pem",
        );
        let config = format!(
            "appliance.network.address=10.0.2.15/24\nappliance.network.ipv6.address=fd00::15/64\n\
             listeners={LISTENERS}\n\
             advertised.listeners=PLAINTEXT://127.0.0.1:{client},SSL://broker:9094\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT\n\
             ssl.keystore.type=PEM\nssl.keystore.location=/boot/tls/broker.pem\nssl.truststore.type=PEM{}",
            operator.properties
        );
        let node = format!("127.0.0.1:{port}");
        let broker = ([127, 0, 0, 1], client).into();
        Single { operator, machine, node, broker, config }
    }

    /// The command line that applies `text`.
    fn apply(&self, text: &str) -> String {
        self.operator.folder.file("new", text);
        format!("apply {}=new --timeout 900", self.node)
    }

    fn check_files(&self) {
        for path in ["/boot/corelog.properties", "/run/config/corelog.properties", "/boot/other.pem"] {
            let alter = format!(
                "configs --alter --entity-type brokers --entity-name 1 --bootstrap-server {} \
                 --add-config listener.name.ssl.ssl.truststore.location={path} 2>&1 || echo rejected",
                self.broker
            );
            let output = self.machine.shell(&format!("'{}' {alter}", it::binary().display()));
            let is_unreadable = output.contains("No such file") || output.contains("Permission denied");
            assert!(is_unreadable && output.ends_with("rejected\n"), "{path}: {output}");
        }
    }
}

/// A listener on this address keeps the broker down.
fn with_foreign_listener(config: &str) -> String {
    config.replace("SSL://{address}", "SSL://192.0.2.1")
}

#[test]
fn node_refuses_what_is_not_its_own_and_changes_broker_keys_without_a_reboot() {
    let mut single = Single::new();
    single.machine.configure(&with_foreign_listener(&single.config));
    let mut boot = single.machine.boot("single node", REBOOTS);
    let Single { operator, node, broker, config, .. } = &single;
    boot.skip_past("the broker exited");
    let boot_id = operator.status(node).boot_id;
    let mut foreign = vec![
        ("node.id=2", "another node's file"),
        ("appliance.sysctl.vm.swapiness=1", "vm.swapiness"),
        ("ssl.truststore.location=/boot/corelog.properties", "it is a config file of the appliance"),
    ];
    foreign.retain(|(line, cause)| {
        let (code, report) = operator.run(&(single.apply(&format!("{line}\n{config}")) + " --dry-run"));
        code != 1 || !report.contains(cause)
    });
    assert!(foreign.is_empty(), "these are not rejected: {foreign:?}");

    assert!(operator.succeed(&single.apply(config)).contains("restarting the broker"));
    boot.skip_past("appliance: ready at ");
    let mut ledger = write_synced(*broker);
    single.check_files();
    let (code, report) = operator.run(&format!("doctor {node}"));
    assert!(code != 1 && report.contains("Problems: 0") && report.contains("/data/"), "{report}");

    let broken = format!("appliance.config.timeout.seconds=20\n{}", with_foreign_listener(config));
    let (code, report) = operator.run(&single.apply(&broken));
    assert!(code == 1 && report.contains("was rolled back") && report.contains("192.0.2.1"), "{report}");
    boot.skip_past("appliance: ready at ");
    operator.succeed(&single.apply(&format!("num.partitions=3\n{config}")));
    tool(&single.machine, ":", "topics --create --topic three", *broker);
    assert!(
        tool(&single.machine, ":", "topics --describe --topic three", *broker).contains("PartitionCount: 3")
    );
    assert_eq!(operator.status(node).boot_id, boot_id);
    ledger.check(*broker, true);

    // The gateway has these addresses.
    for (own, taken) in [("10.0.2.15/", "10.0.2.2/"), ("fd00::15/", "fd00::2/")] {
        // Only then does the trial require that the broker serves again.
        operator.wait_for_broker(node);
        let cause = format!("the address {} on eth0 is in use by", taken.trim_end_matches('/'));
        operator.fail(&single.apply(&config.replace(own, taken)), &cause);
        let is_used = |address| boot.console().contains(&format!("appliance: address {address}"));
        assert_eq!([is_used(own), is_used(taken)], [true, false]);
    }
}

#[test]
fn release_that_has_taken_the_quorum_down_is_replaced_on_all_nodes_at_once() {
    let operator = Operator::new();
    let never_starts = "mkdir -p new/usr/bin; cd new
        printf '#!/bin/sh\\n[ $1 != start ] || exit 1\\nexec /usr/bin/real \"$@\"\\n' > usr/bin/corelog
        strip -o usr/bin/real \"$(cat ../../binary)\"; chmod 755 usr/bin/*
        ls usr/bin/* | cpio -o -H newc | zstd >> ../initrd; cd ..";
    // Two of the three voters are a majority.
    let (mut machines, address, ports) = cluster::machines(|_| {});
    machines.truncate(2);
    machines[0].folder.file("binary", &it::binary().display().to_string());
    make_update(&machines[0], "broken", never_starts);
    for machine in &machines {
        machine
            .folder
            .file("more", &format!("corelog.controlled.shutdown.timeout.ms=2000{}", operator.properties));
        machine.shell(&format!(
            "cat more >> corelog.properties; mcopy -o -i boot@@1M corelog.properties ::
             dd if='{}' of=boot bs=1M seek=161 conv=notrunc",
            machines[0].folder.join("update.tar").display()
        ));
    }
    operator.sign_update(&machines[0], "good", ":");
    let mut boots: Vec<Boot> = machines.iter_mut().map(|it| it.boot("node of two", REBOOTS)).collect();
    boots.iter_mut().for_each(|boot| boot.skip_past("the broker exited"));

    let nodes = [0, 1].map(|index| format!("127.0.0.1:{}", ports[index]));
    let all = format!("{} --bootstrap-server {address} --timeout 900", nodes.join(" "));
    operator.fail(&format!("rollback {all}"), "no previous release");
    operator.succeed(&format!("update good {all} --together"));
    for status in nodes.each_ref().map(|node| operator.status(node)) {
        assert!(status.version == "good" && status.is_broker_ready && !status.is_on_trial, "{status:?}");
    }
    operator.fail(&format!("rollback {all} --together"), "the quorum has a leader");

    // The first node loses its quorum while it runs, and its broker cannot become ready again.
    drop(boots.pop());
    retry(|| (!operator.status(&nodes[0]).is_broker_ready).then_some(()).ok_or("it is still ready"));
    operator.folder.file("new", &(machines[0].shell("cat corelog.properties") + "num.partitions=3\n"));
    operator.fail(&format!("apply {}=new --timeout 1 --bootstrap-server {address}", nodes[0]), "--force");
    operator.succeed(&format!("apply {}=new --force --timeout 900", nodes[0]));
    assert!(!operator.status(&nodes[0]).is_on_trial);

    operator.fail(&format!("rollback {} --force --timeout 900", nodes[0]), "fell back to slot b");
    boots[0].expect("broken, slot a, on trial");
}
