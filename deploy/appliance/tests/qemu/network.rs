//! The choice of a port, DHCP's options, syslog, bonds, VLANs, IPv6 and a second network. Each link of both
//! kinds of bond is cut under `acks=all`.

use crate::machine::{BUILT, Boot, Machine, VIRTIO, timeout};
use crate::rack::{Rack, cable};
use crate::{connect, retry, switch, tool, write_synced};
use it::ledger::Ledger;
use it::node::{CLUSTER_ID, free_ports};
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// A link that leads nowhere.
const EMPTY_HUB: &str = "-netdev hubport,id=empty,hubid=1";

/// LACP needs a speed and full duplex.
fn card(cable: &str, number: usize) -> String {
    format!(
        "-device virtio-net-pci,netdev={cable},id=on-{cable},romfile=,speed=1000,duplex=full,mac=52:54:00:00:01:{number:02}"
    )
}

fn machine(options: &str, config: &str) -> Machine {
    let mut machine = Machine::new(options);
    machine.attach("data", VIRTIO);
    machine.configure(config);
    machine
}

fn expect_syslog(rack: &Rack, text: &str) {
    retry(|| {
        let received = rack.servers.syslog.lock().unwrap();
        received.contains(text).then_some(()).ok_or_else(|| format!("no {text} in {received}"))
    });
}

/// Makes each change to the links while writing, and goes on until the first guest has reported its effect.
/// All writes use one connection and none is retried.
fn write_across(boots: &mut [Boot], address: SocketAddr, changes: &[(&str, &str)]) {
    let mut ledger = Ledger::open(address, "orders", 0, -1, true, 1);
    retry(|| ledger.write_round(&mut connect(address)));
    let mut connection = connect(address);
    // QEMU's user network accepts a connection before the guest does. If a cut then drops the end of the
    // handshake, it does not retransmit.
    ledger.write_round(&mut connection).expect("all links are up");
    for (change, effect) in changes {
        let seen = boots[0].console().matches(effect).count();
        let start = Instant::now();
        boots.iter_mut().for_each(|boot| boot.monitor(&format!("set_link {change}")));
        let mut rounds_after = 0;
        while rounds_after < 20 {
            let result = ledger.write_round(&mut connection);
            let console = boots[0].console();
            assert!(result.is_ok() && start.elapsed() < timeout(), "{change}: {result:?}\n{console}");
            rounds_after += usize::from(console.matches(effect).count() > seen);
        }
    }
    println!("{} batches acknowledged", ledger.acknowledged);
    ledger.check(address, true);
}

#[test]
fn network_is_found_on_a_late_card_behind_a_dead_port() {
    let rack = Rack::start(None);
    let config = "appliance.syslog.server=logs\n";
    let mut machine = machine(&format!("{} {EMPTY_HUB}", rack.options), config);
    assert!(BUILT.join("update.tar").metadata().unwrap().len() < 64 << 20);
    let mut boot =
        machine.boot("late card", &format!("{} -device pcie-root-port,id=riser,chassis=1", card("empty", 0)));
    boot.expect("waiting for DHCP on eth0");
    boot.monitor("device_add e1000e,bus=riser,netdev=cable0,romfile=,mac=52:54:00:00:01:01");
    boot.expect("waiting for DHCP on eth1");
    rack.servers.has_dhcp.store(true, Ordering::Relaxed);
    boot.ready();
    rack.servers.has_time.store(true, Ordering::Relaxed);
    boot.expect("MTU 1496 on eth1");
    boot.expect("the port 52:54:00:00:01:01 is preferred");
    let mut ledger = write_synced(rack.broker);
    // These arrive only with the lease's name server, search list, route and host name.
    expect_syslog(&rack, "node7 kernel - - - [0.000000] Linux version");
    expect_syslog(&rack, "node7 appliance - - - waiting for DHCP on eth0");
    expect_syslog(&rack, "msg=ready");
    assert_eq!(boot.expect("Selected source "), switch::TIME_SERVER);
    boot.press_power_button();
    expect_syslog(&rack, "powering off");

    // The first port now leads to another network with DHCP. The broker logs the name of a new topic.
    machine.configure(&format!("{config}ssl.key.password=swordfish\n"));
    let cards = format!("-netdev user,id=other,restrict=on {} {}", card("other", 0), card("cable0", 1));
    let mut boot = machine.boot("remembered port", &cards);
    boot.ready();
    assert_eq!(boot.expect("appliance: address "), "10.0.2.30/24 on eth1");
    connect(rack.broker).create_topic("swordfish", 1, 1, &[]).unwrap();
    expect_syslog(&rack, "[hidden]");
    assert!(!rack.servers.syslog.lock().unwrap().contains("swordfish"));
    drop(boot);

    machine.configure("appliance.network.address=10.0.2.30/24\nappliance.network.gateway=10.0.2.2\n");
    let mut boot =
        machine.boot("static address, new cards", &format!("{} {}", card("empty", 2), card("cable0", 3)));
    boot.ready();
    boot.expect("address 10.0.2.30/24 on eth1");
    ledger.check(rack.broker, true);
}

#[test]
fn short_name_resolves_in_the_search_domain_of_the_lease() {
    let rack = Rack::start(None);
    rack.servers.has_dhcp.store(true, Ordering::Relaxed);
    rack.servers.has_time.store(true, Ordering::Relaxed);
    let mut machine = machine(&rack.options, "appliance.ntp.servers=time");
    let mut boot = machine.boot("short name", &card("cable0", 0));
    assert_eq!(boot.expect("Selected source "), format!("{} (time)", switch::TIME_SERVER));
}

#[test]
fn active_backup_bond_with_a_vlan_loses_each_link_and_no_write() {
    let rack = Rack::start(Some(100));
    rack.servers.has_dhcp.store(true, Ordering::Relaxed);
    let mut machine = machine(
        &format!("{} {} {}", rack.options, card("cable0", 0), card("cable1", 1)),
        "appliance.network.interface=52:54:00:00:01:00,52:54:00:00:01:01\n\
         appliance.network.bond=active-backup\nappliance.network.vlan=100\n",
    );
    let mut boot = machine.boot("active-backup", "");
    boot.ready();
    assert_eq!(boot.expect("appliance: address "), "10.0.2.30/24 on bond0.100");
    assert_eq!(boot.expect("bond0: active port "), "eth0");
    connect(rack.broker).create_topic("orders", 1, 1, &[]).unwrap();
    let changes = [
        ("on-cable0 off", "active port eth1"),
        ("on-cable0 on", "link up on eth0"),
        ("on-cable1 off", "active port eth0"),
    ];
    write_across(&mut [boot], rack.broker, &changes);
}

/// Two cables connect two appliances, so each one's LACP partner is the other's Linux bond.
#[test]
fn replication_over_ipv6_on_an_lacp_bond_with_a_vlan_loses_each_link_and_no_write() {
    let clients = free_ports::<2>();
    let ends = free_ports::<4>();
    let mut machines = [0, 1].map(|node| {
        let client = clients[node];
        let id = node + 1;
        let mut options = format!(
            "-netdev user,id=user,restrict=on,ipv6-net=fd00:1::/64,hostfwd=tcp:127.0.0.1:{client}-:9092 {}",
            card("user", 10 * id)
        );
        for (name, end) in [("cable0", node), ("cable1", 2 + node)] {
            options += &format!(" {} {}", cable(name, ends[end], ends[end ^ 1]), card(name, end));
        }
        let config = format!(
            "appliance.network.ipv6.address=slaac\nappliance.network.peers.interface=eth1,eth2\n\
             appliance.network.peers.bond=lacp\nappliance.network.peers.vlan=7\nappliance.network.peers.mtu=9000\n\
             appliance.network.peers.address=none\nappliance.network.peers.ipv6.address=fd00:2::{id}/64\n\
             appliance.network.peers.ipv6.gateway=fe80::1\n\
             appliance.cluster.id={CLUSTER_ID}\nnode.id={id}\nmin.insync.replicas=2\n\
             controller.quorum.voters=1@[fd00:2::1]:9093,2@[fd00:2::2]:9093\n\
             listeners=HOST://{{address}}:9092,CONTROLLER://{{address.peers}}:9093,PLAINTEXT://{{address.peers}}:9094\n\
             advertised.listeners=HOST://127.0.0.1:{client},PLAINTEXT://{{address.peers}}:9094\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT\n\
             corelog.admin.listener={{address6}}:9404\n"
        );
        machine(&options, &config)
    });
    let mut boots = machines.each_mut().map(|machine| machine.boot("LACP", ""));
    boots.iter_mut().for_each(Boot::ready);
    assert_eq!(
        boots[0].expect("appliance: listeners: "),
        "tcp 10.0.2.15:9092, tcp [fd00:1::5054:ff:fe00:110]:9404, tcp [fd00:2::1]:9093, tcp [fd00:2::1]:9094"
    );
    assert_eq!(boots[0].expect("bond1: LACP on 2 ports with "), "52:54:00:00:01:01");
    boots[0].expect("MTU 9000 on bond1.7");
    let console = boots[0].console();
    assert!(
        !console.lines().any(|it| it.starts_with("appliance: warning") && it.ends_with("retrying")),
        "{console}"
    );
    let address = SocketAddr::from(([127, 0, 0, 1], clients[0]));
    tool(&machines[0], ":", "topics --create --topic orders --replica-assignment 1:2", address);
    let changes = [
        ("on-cable0 off", "waiting for a link on eth1"),
        ("on-cable0 on", "LACP on 2 ports"),
        ("on-cable1 off", "waiting for a link on eth2"),
    ];
    write_across(&mut boots, address, &changes);
}
