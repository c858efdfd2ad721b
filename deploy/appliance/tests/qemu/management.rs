//! One appliance that is operated from a distance: signatures, a config server, rollbacks, and a power cut at
//! each step of `apply` and `update`.

use crate::https;
use crate::machine::{self, Boot, Machine, VIRTIO};
use crate::operator::{Operator, REBOOTS};
use it::node::free_ports;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

/// QEMU records every write to the boot disk in the file `writes`, in the format of dm-log-writes.
const RECORDS_WRITES: &str = concat!(
    r#"-set drive.boot.file=json:{"file":{"driver":"blklogwrites","file":{"driver":"file","filename":"boot"},"#,
    r#""log":{"driver":"file","filename":"writes"}}}"#
);
const SLOT_B: u64 = 289 << 20;

/// A machine, and the loopback address of its management port.
fn managed_node(network: &str) -> (Machine, String) {
    let [port] = free_ports();
    let mut machine = Machine::new(&format!(
        "-netdev user,id=n,restrict=on,hostfwd=tcp:127.0.0.1:{port}-:9406{network} \
         -device virtio-net-pci,netdev=n,romfile=,mac=52:54:00:00:00:0a -smbios type=1,serial=S1"
    ));
    machine.attach("data", VIRTIO);
    (machine, format!("127.0.0.1:{port}"))
}

#[test]
fn node_takes_a_signed_cd_and_a_fetched_config_and_rolls_back_changes_that_cut_it_off() {
    let operator = Operator::new();
    let server = https::Server::start("10.0.2.100");
    let (mut machine, node) = managed_node(",guestfwd=tcp:10.0.2.100:443-cmd:./forward");
    machine.folder.file("forward", &format!("#!/bin/sh\nexec nc 127.0.0.1 {}\n", server.port));
    let update = operator.sign_update(&machine, "signed", ":");
    let size = fs::copy(update, machine.folder.join("cd")).unwrap();
    println!("the update has {size} bytes");
    assert!(size < 64 << 20, "the update has {size} bytes");
    crate::make_update(&machine, "unsigned", ":");
    machine.shell("chmod +x forward; mcopy -i boot@@1M update.tar ::");
    let served = server
        .files
        .file("S1_52-54-00-00-00-0a", "listeners=PLAINTEXT://{address}:9192,CONTROLLER://127.0.0.1:9093\n");
    let config = format!(
        "appliance.config.url=https://10.0.2.100/{{serial}}_{{mac}}\nappliance.config.trust={}\n\
         ssl.key.password=swordfish{}",
        server.trust, operator.properties
    );
    machine.configure(&config);
    let cd = "-drive if=none,format=raw,media=cdrom,id=cd,file=cd -device ide-cd,drive=cd";
    let mut boot = machine.boot("managed node", &format!("{REBOOTS} {cd}"));
    boot.expect("the update is rejected: it is not signed");
    boot.skip_past("installed signed in slot b");
    boot.expect("the update succeeded");
    boot.expect("the fetched config is kept");
    assert!(boot.expect("listeners: ").starts_with("tcp 10.0.2.15:9192"));
    assert_eq!(operator.status(&node).version, "signed");

    let stranger = Operator::new();
    fs::copy(operator.folder.join("fleet/nodes.crt"), stranger.folder.join("fleet/nodes.crt")).unwrap();
    stranger.fail(&format!("status {node}"), "certificate");
    let foreign = stranger.sign_update(&machine, "foreign", ":");
    operator.fail(&format!("update {} {node}", foreign.display()), "matches no key");
    let apply = |more: &str, expected: &str| {
        operator.folder.file("new", &format!("{more}\n{config}"));
        operator.fail(&format!("apply {node}=new --timeout 900"), expected);
    };
    apply("num.partitions=many", "line 2, column 1: Invalid value");
    let shown = operator.succeed(&format!("status {node}")) + &operator.succeed(&format!("logs {node}"));
    let key = operator.properties.lines().skip_while(|line| !line.contains("PRIVATE")).nth(1).unwrap();
    assert!(shown.contains("msg=ready") && !shown.contains("swordfish") && !shown.contains(&key[2..60]));
    operator.check_init_memory(&node);

    let changes = "appliance.kernel.arguments=nosmt\nappliance.management.listener={address}:9406\n\
                   appliance.update.timeout.seconds=120";
    fs::write(&served, fs::read_to_string(&served).unwrap() + changes).unwrap();
    operator.succeed(&format!("reboot {node} --timeout 900"));
    boot.skip_past("the fetched config changes the management port");
    boot.expect("the fetched config is kept");
    assert!(operator.succeed(&format!("logs {node}")).contains(" nosmt\n"), "the trial has the arguments");
    check_update_that_breaks_the_port(&operator, &machine, &mut boot, &node);

    fs::write(served, "num.partitions=many").unwrap();
    apply("appliance.network.address=10.0.2.99/24\nappliance.config.timeout.seconds=20", "was rolled back");
    boot.skip_past("the applied config was not confirmed within 20 s");
    boot.skip_past("using the last good config: the fetched config is rejected");
    assert!(boot.expect("listeners: ").starts_with("tcp 10.0.2.15:9192"));
}

fn check_update_that_breaks_the_port(operator: &Operator, machine: &Machine, boot: &mut Boot, node: &str) {
    // The port's process is a copy of init without privileges.
    let script = format!(
        "install -m 700 '{}' init; echo init | cpio -o -H newc -R 0:0 | zstd >> initrd",
        machine::init()
    );
    operator.sign_update(machine, "no-port", &script);
    operator.fail(&format!("update no-port {node} --timeout 900"), "fell back to slot b");
    boot.skip_past("no-port, slot a, on trial");
    boot.skip_past("appliance: ready at ");
    boot.skip_past("no request reached the management port");
}

/// The offset and the bytes of each write in a log.
fn writes(log: &[u8]) -> Vec<(u64, &[u8])> {
    let mut all = Vec::new();
    let mut rest = &log[512..];
    while let Some((entry, after)) = rest.split_at_checked(512) {
        let field = |at: usize| u64::from_le_bytes(entry[at..at + 8].try_into().unwrap()) * 512;
        let (bytes, after) = after.split_at(field(8) as usize);
        all.extend((!bytes.is_empty()).then_some((field(0), bytes)));
        rest = after;
    }
    all
}

/// Replays the recorded writes one by one. Every prefix must have a whole config file, and the first prefix
/// of each step is booted.
#[test]
fn power_cut_at_each_step_of_apply_and_update_leaves_a_machine_that_boots() {
    let operator = Operator::new();
    let (mut machine, node) = managed_node("");
    machine.configure(&format!("appliance.typo=1{}", operator.properties));
    let old = machine.shell("cat corelog.properties; cp --sparse=always boot replay; touch writes");
    let new = format!("{}{}", "# The file grows by some clusters.\n".repeat(300), operator.properties);
    operator.folder.file("new", &new);
    operator.sign_update(&machine, "next", ":");

    let mut boot = machine.boot("recorded", &format!("{REBOOTS} {RECORDS_WRITES}"));
    boot.skip_past("the broker is not running");
    assert!(operator.status(&node).error.contains("appliance.typo"), "the port serves without a broker");
    operator.succeed(&format!("apply {node}=new --timeout 900"));
    operator.succeed(&format!("update next {node} --timeout 900"));
    drop(boot);

    let log = fs::read(machine.folder.join("writes")).unwrap();
    let replay = File::options().write(true).open(machine.folder.join("replay")).unwrap();
    let mut steps = BTreeSet::new();
    let mut is_slot_touched = false;
    let mut is_confirmed = false;
    for (index, (at, bytes)) in writes(&log).into_iter().enumerate() {
        replay.write_all_at(bytes, at).unwrap();
        if at >= SLOT_B && std::mem::replace(&mut is_slot_touched, true) {
            continue;
        }
        let state =
            machine.shell("mtype -i replay@@145M ::grub/grubenv | grep -vE '^#|^attempts|^node|=$' | xargs");
        let read = |name: &str| machine.shell(&format!("mtype -i replay@@1M ::{name} || echo absent"));
        let file = read("corelog.properties");
        let applied = read("applied.cfg");
        is_confirmed |= state.contains("config_confirmed");
        assert!(applied == new || !state.contains("config_"), "write {index}");
        assert!(
            file == *(if is_confirmed { &new } else { &old }) || state.contains("confirmed"),
            "write {index}"
        );
        let is_torn = (file != old && file != new) || (applied != new && applied != "absent\n");
        let is_idle = state == "active=a\n" && !is_torn && !is_slot_touched;
        if is_idle || !steps.insert((state.clone(), is_torn)) {
            continue;
        }
        println!("power cut after write {index}, torn file: {is_torn}, {state}");
        machine.shell("cp --sparse=always replay boot");
        let mut boot = machine.boot("after a power cut", "");
        boot.skip_past("appliance: ");
        let status = operator.status(&node);
        let config = if is_confirmed || state.contains("config_staged") { &new } else { &old };
        assert_eq!(status.config_id, fleet::id_of(config.as_bytes()));
        assert_eq!(status.version == "next", state.contains("next=b") || state.contains("active=b"));
        if is_confirmed {
            assert_eq!(machine.shell("mtype -i boot@@1M ::corelog.properties"), new);
        }
    }
    assert!(steps.len() >= 8, "{steps:?}");
}
