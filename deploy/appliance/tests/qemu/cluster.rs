//! Three machines on a switch, each a broker and a controller.

use crate::machine::{Machine, VIRTIO};
use crate::switch;
use it::node::{CLUSTER_ID, free_ports};
use std::net::SocketAddr;

/// Also returns a bootstrap server and the management ports, on loopback. `prepare` runs before a machine
/// gets its config file.
pub fn machines(prepare: impl Fn(&Machine)) -> (Vec<Machine>, SocketAddr, [u16; 3]) {
    let management = free_ports::<3>();
    let clients = free_ports::<3>();
    let members = free_ports::<4>();
    let [port] = free_ports();
    let link = |id: &str, local: u16| {
        format!(" -netdev socket,id={id},udp=127.0.0.1:{port},localaddr=127.0.0.1:{local}")
    };
    switch::start(port, members);
    // The first QEMU also connects the switch to a user network, which forwards the client ports.
    let mut forwarder = link("switch", members[3]) + " -netdev user,id=user,restrict=on";
    for (index, client) in clients.iter().enumerate() {
        forwarder += &format!(",hostfwd=tcp:127.0.0.1:{client}-10.0.2.3{index}:9094");
        forwarder += &format!(",hostfwd=tcp:127.0.0.1:{}-10.0.2.3{index}:9406", management[index]);
    }
    forwarder += " -netdev hubport,id=a,hubid=0,netdev=user -netdev hubport,id=b,hubid=0,netdev=switch";
    let create = |index: usize| {
        let network = link("n", members[index]) + if index == 0 { forwarder.as_str() } else { "" };
        let mut machine = Machine::new(&format!(
            "{network} -device virtio-net-pci,netdev=n,romfile=,mac=52:54:00:00:00:0{index}"
        ));
        prepare(&machine);
        machine.attach("data", VIRTIO);
        machine.configure(&format!(
            "appliance.network.interface=52-54-00-00-00-0{index}\nappliance.network.address=10.0.2.3{index}/24\n\
             appliance.network.gateway=10.0.2.2\nappliance.ntp.servers={}\nappliance.cluster.id={CLUSTER_ID}\nnode.id={index}\n\
             controller.quorum.voters=0@10.0.2.30:9093,1@10.0.2.31:9093,2@10.0.2.32:9093\n\
             listeners=PLAINTEXT://{{address}}:9092,CONTROLLER://{{address}}:9093,HOST://{{address}}:9094\n\
             advertised.listeners=PLAINTEXT://{{address}}:9092,HOST://127.0.0.1:{}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT\n\
             min.insync.replicas=2\n",
            switch::TIME_SERVER,
            clients[index]
        ));
        machine
    };
    ((0..3).map(create).collect(), ([127, 0, 0, 1], clients[0]).into(), management)
}
