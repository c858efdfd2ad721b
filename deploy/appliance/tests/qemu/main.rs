//! Builds the image and boots it in QEMU, without KVM. With `--nocapture` it prints what each boot costs.
//!
//! The tests of this file are the part `appliance:qemu`: disks, power cuts, updates and fallbacks, and a
//! cluster of three. Each other part is the module of its name, whose head says what it shows.
//!
//! - `APPLIANCE_TIMEOUT` sets the seconds of each wait.
//! - `APPLIANCE_RELEASED=1` runs any part on the previous release, where the tests of its faults fail.
//! - `RELEASED_APPLIANCE_BIN` names a built init of that release, by its absolute path.

mod board;
mod changes;
mod cluster;
mod disks;
mod https;
mod machine;
mod management;
mod network;
mod operator;
mod rack;
mod release;
mod rolling;
mod sickness;
mod switch;
mod tuning;

use client::Connection;
use it::ledger::Ledger;
use it::node::{CLUSTER_ID, free_ports};
use machine::{Boot, DISK_SIZE, Machine, VIRTIO};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const UEFI: &str = "-drive if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd \
                    -drive if=pflash,format=raw,snapshot=on,file=/usr/share/OVMF/OVMF_VARS_4M.fd";
const BAD_ROOT: &str = "Initramfs unpacking failed";

/// A machine with a blank disk named `data`, and the loopback address of its port 9092.
fn single_node(card: &str, disk: &str) -> (Machine, SocketAddr) {
    let [port] = free_ports();
    let network = format!(
        "-netdev user,id=n,restrict=on,hostfwd=tcp:127.0.0.1:{port}-:9092 -device {card},netdev=n,romfile="
    );
    let mut machine = Machine::new(&network);
    machine.attach("data", disk);
    (machine, ([127, 0, 0, 1], port).into())
}

fn retry<T, E: std::fmt::Debug>(mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + machine::timeout();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "{error:?}"),
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

fn connect(address: SocketAddr) -> Connection {
    Connection::connect(address, "appliance", Duration::from_mins(1)).unwrap()
}

/// Writes records that are synced before they are acknowledged.
fn write_synced(address: SocketAddr) -> Ledger {
    connect(address).create_topic("orders", 1, 1, &[("flush.messages", "1")]).unwrap();
    let mut ledger = Ledger::open(address, "orders", 0, -1, true, 1);
    (0..10).for_each(|_| retry(|| ledger.write_round(&mut connect(address))));
    assert!(ledger.acknowledged >= 50);
    ledger
}

/// Runs a tool of ours, which follows the advertised addresses as any client does.
fn tool(machine: &Machine, input: &str, arguments: &str, address: SocketAddr) -> String {
    machine.shell(&format!("{input} | '{}' {arguments} --bootstrap-server {address}", it::binary().display()))
}

fn expect_disk(boot: &mut Boot, serial: &str, outcome: &str) {
    let rest = boot.expect(&format!("id [{serial}"));
    assert!(rest.contains(outcome), "{serial}{rest}");
}

#[test]
fn single_node_formats_only_permitted_disks_and_keeps_synced_records_across_a_reset() {
    let (mut machine, address) = single_node("virtio-net-pci", "nvme");
    machine.shell(&format!(
        "truncate -s {DISK_SIZE} foreign old kafka; echo x | dd of=foreign bs=1M seek=170 conv=notrunc
         mkdir -p files/logs; mkfs.ext4 -q -d files old
         echo node.id=1 > files/logs/meta.properties; echo start=1MiB | sfdisk -q kafka
         mkfs.ext4 -q -E offset=1048576 -d files kafka 300M"
    ));
    ["foreign", "old", "kafka"].iter().for_each(|serial| machine.attach(serial, VIRTIO));
    let checksums = machine.shell("cksum foreign kafka");

    let mut boot = machine.boot("BIOS, first boot, four disks", "");
    boot.ready();
    assert!(boot.expect("ready at ").starts_with("10.0.2.15,"));
    expect_disk(&mut boot, "data", "): formatted");
    ["foreign", "old", "kafka"]
        .iter()
        .for_each(|serial| expect_disk(&mut boot, serial, "left alone: it is not blank"));
    assert_eq!(boot.expect("root file system: "), "read-only");
    assert_eq!(boot.expect("processes: "), "init, udhcpc, corelog");
    assert_eq!(boot.expect("listeners: "), "tcp 10.0.2.15:9092, tcp 127.0.0.1:9093");
    assert_eq!(boot.expect("rejected settings: "), "none");
    let mut ledger = write_synced(address);
    drop(boot);

    let config =
        format!("advertised.listeners=PLAINTEXT://{address}\nappliance.disks.format=data, old, kafka\n");
    machine.configure(&config);
    let mut boot = machine.boot("UEFI, four CPUs, after a power cut", &format!("{UEFI} -smp 4"));
    boot.ready();
    expect_disk(&mut boot, "data", "): mounted");
    expect_disk(&mut boot, "old", "erased and formatted");
    expect_disk(&mut boot, "kafka", "holds a Kafka or Corelog log directory");
    assert_eq!(boot.expect("CPUs of interrupts: "), "1-3");
    assert_eq!(boot.expect("msg=ready "), "shards=3 cpus=1-3 runtime=ring");
    assert_eq!(boot.expect("rejected settings: "), "none");
    ledger.check(address, true);
    tool(&machine, "seq 3", "console-producer --topic lines", address);
    let consume =
        "console-consumer --topic lines --partition 0 --offset earliest --max-messages 3 --timeout-ms 60000";
    assert_eq!(tool(&machine, ":", consume, address), "1\n2\n3\n");
    boot.press_power_button();
    boot.expect("the broker has stopped (exit status: 0)");
    assert_eq!(machine.shell("cksum foreign kafka"), checksums);

    // Neither a bad config file nor a damaged data disk lets anything be formatted.
    machine.attach("blank", VIRTIO);
    machine.configure("# one\nnum.partitions=many\n");
    let untouched = machine.shell("cksum blank");
    let mut boot = machine.boot("bad config", "");
    boot.expect("the broker is not running");
    boot.expect("corelog.properties: line 2, column 1: Invalid value");
    boot.press_ctrl_alt_del();

    machine.configure(&config);
    machine.shell("dd if=/dev/zero of=old bs=4K count=1 conv=notrunc");
    let damaged = machine.shell("cksum old");
    let mut boot = machine.boot("damaged disk", "");
    let uuid = boot
        .expect("[old] is missing or damaged; reattach it, or give up its data with appliance.disks.forget=");
    boot.press_power_button();
    assert_eq!(machine.shell("cksum blank old"), untouched + &damaged);

    machine.detach("old", VIRTIO);
    machine.configure(&format!("{config}appliance.disks.forget={uuid}\n"));
    let mut boot = machine.boot("replaced disk", "");
    boot.ready();
    expect_disk(&mut boot, "blank", "): formatted");
    ledger.check(address, true);
}

/// Creates the file `update.tar` from the built one, changed by `script`, with valid checksums.
fn make_update(machine: &Machine, version: &str, script: &str) {
    machine.shell(&format!(
        "rm -rf slot; mkdir slot; cd slot; tar xf \"$BUILT/update.tar\"; {script}
         release=$(sed -n /^release/p corelog-update)
         (echo {version}; echo $release; sha256sum arguments vmlinuz initrd) > corelog-update
         tar --format=ustar -cf ../update.tar corelog-update arguments vmlinuz initrd"
    ));
}

#[test]
fn update_with_a_broken_kernel_root_or_broker_falls_back() {
    const DELIVER: &str = "mcopy -i boot@@1M update.tar ::";
    const FELL_BACK: &str = "the update in slot b failed; fell back to slot a";
    let (mut machine, address) = single_node("e1000e", "ide-hd,bus=ide.1");
    make_update(&machine, "corrupt", ":");
    machine.shell(&format!("echo corrupt | dd of=update.tar bs=1M seek=3 conv=notrunc; {DELIVER}"));
    let mut boot = machine.boot("BIOS, first boot, corrupt update", "");
    boot.ready();
    boot.expect("the update is rejected: vmlinuz has the wrong checksum");
    let mut ledger = write_synced(address);
    boot.press_ctrl_alt_del();
    machine.shell("mdel -i boot@@1M ::rejected.tar");

    // Each boot that reports a fallback also installs the next update.
    make_update(&machine, "bad-kernel", "seq 9999 > vmlinuz");
    machine.shell(DELIVER);
    machine.boot("install", "").end_with("installed bad-kernel in slot b");

    // The cut is inside /init.
    make_update(&machine, "bad-root", "truncate -s -300K initrd");
    machine.shell(DELIVER);
    let mut boot = machine.boot("bad kernel", "");
    boot.end_with("installed bad-root in slot b");
    boot.expect("Slot b cannot be loaded");
    boot.expect(FELL_BACK);
    machine.boot("bad root", UEFI).end_with(BAD_ROOT);

    let hang = "mkdir -p new/usr/bin; cd new; printf '#!/bin/sh\\n[ $1 != start ] || exec sleep 9999\\n' > usr/bin/corelog
                chmod 755 usr/bin/corelog; echo usr/bin/corelog | cpio -o -H newc | zstd >> ../initrd; cd ..";
    make_update(&machine, "bad-broker", hang);
    machine.shell(DELIVER);
    machine.configure("appliance.update.timeout.seconds=90");
    let mut boot = machine.boot("after the bad root", "");
    boot.end_with("installed bad-broker in slot b");
    boot.expect(FELL_BACK);
    let mut boot = machine.boot("bad broker", "");
    boot.end_with("the broker was not healthy within 90 s");
    boot.expect("stopping the broker");

    machine.configure("");
    let mut boot = machine.boot("BIOS, after three failed updates", "");
    boot.ready();
    boot.expect(FELL_BACK);
    ledger.check(address, true);
}

#[test]
fn good_update_stays_and_the_old_slot_takes_over_when_it_is_corrupted() {
    let (mut machine, address) = single_node("virtio-net-pci", VIRTIO);
    machine.configure(&format!(
        "appliance.cluster.id={CLUSTER_ID}\nnode.id=7\nappliance.quorum.initial=standalone\n\
         controller.quorum.bootstrap.servers={{address}}:9093\n"
    ));
    let mut boot = machine.boot("BIOS, first boot, dynamic quorum", "");
    boot.ready();
    let mut ledger = write_synced(address);
    drop(boot);

    // The update comes on a USB stick, which stays attached.
    make_update(&machine, "good", ":");
    machine.options += " -device qemu-xhci";
    machine.attach("update.tar", "usb-storage");
    machine.boot("install from USB", "").end_with("installed good in slot b");
    let mut boot = machine.boot("UEFI, trial of a good update", UEFI);
    boot.ready();
    boot.expect("good, slot b, on trial");
    boot.expect("the update succeeded; slot b is now active");
    retry(|| ledger.write_round(&mut connect(address)));
    drop(boot);
    let mut boot = machine.boot("BIOS, updated", "");
    boot.ready();
    assert_eq!(boot.expect("good, slot b"), "");
    ledger.check(address, true);
    boot.press_power_button();

    // The root of the active slot, which starts at 289 MiB, is corrupted later.
    machine.shell("dd if=/dev/zero of=boot bs=1M seek=305 count=1 conv=notrunc");
    (0..3).for_each(|_| machine.boot("corrupt active slot", "").end_with(BAD_ROOT));
    let mut boot = machine.boot("BIOS, from the spare slot", "");
    boot.ready();
    boot.expect("slot b does not boot; fell back to slot a");
    ledger.check(address, true);
}

#[test]
fn three_appliances_form_a_cluster_and_survive_the_loss_of_one() {
    let (machines, address, _) = cluster::machines(|_| {});
    let start = |mut machine: Machine| (machine.boot("node of three", ""), machine);
    let mut nodes: Vec<(Boot, Machine)> = machines.into_iter().map(start).collect();
    for (boot, _) in &mut nodes {
        boot.ready();
        assert_eq!(boot.expect("processes: "), "init, chronyd, corelog");
    }
    let listeners = nodes[0].0.expect("listeners: ");
    assert_eq!(listeners, "tcp 10.0.2.30:9092, tcp 10.0.2.30:9093, tcp 10.0.2.30:9094");

    tool(&nodes[0].1, ":", "topics --create --topic lines --replica-assignment 2:1:0", address);
    let produce = "console-producer --topic lines --request-required-acks all";
    tool(&nodes[0].1, "seq 1 100", produce, address);
    drop(nodes.pop());
    retry(|| {
        let description = tool(&nodes[0].1, ":", "topics --describe --topic lines", address);
        if description.contains("Leader: 1") { Ok(()) } else { Err(description) }
    });
    tool(&nodes[0].1, "seq 101 200", produce, address);
    let consume = "console-consumer --topic lines --partition 0 --offset earliest --max-messages 200 --timeout-ms 60000";
    assert_eq!(tool(&nodes[0].1, ":", consume, address), nodes[0].1.shell("seq 200"));
    assert_eq!(nodes[0].0.expect("Selected source "), switch::TIME_SERVER);
}
