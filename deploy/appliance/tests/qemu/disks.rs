//! Data disks that are late, corrupt or failing, and a wrong clock. Each test starts from a copy of one node,
//! which has a partition on each of two disks and has lost power.

use crate::machine::{BUILT, Boot, DISK_SIZE, Machine, VIRTIO};
use crate::rack::Rack;
use crate::{connect, expect_disk, retry, single_node};
use client::{Connection, Error, FetchOptions};
use it::ledger::Ledger;
use protocol::{Offset, Timestamp};
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

const SCSI: &str = " -device virtio-scsi-pci,ioeventfd=off";
const SSD: &str = "scsi-hd,rotation_rate=1";
const HDD: &str = "scsi-hd,rotation_rate=7200,id=hard-disk";
const EAGER: &str = "log.initial.task.delay.ms=0\nlog.retention.check.interval.ms=500\n";

struct Seed {
    console: String,
    records: [Vec<String>; 2],
}

static SEED: LazyLock<Seed> = LazyLock::new(|| {
    let (mut machine, address) = diskless_node();
    // The hard disk comes first, and has the lowest UUID.
    machine.shell(&format!(
        "truncate -s {DISK_SIZE} hdd; mkfs.xfs -q -L corelog-data -m uuid=00000000-0000-4000-8000-000000000001 hdd"
    ));
    [("hdd", HDD), ("ssd", SSD), ("spare", "nvme")]
        .iter()
        .for_each(|(id, device)| machine.attach(id, device));
    machine.configure("appliance.disks.ignore=spare");
    let mut boot = machine.boot("first boot, mixed disks", "");
    boot.ready();
    connect(address).create_topic("orders", 2, 1, &[("flush.messages", "1")]).unwrap();
    let records = [0, 1].map(|partition| {
        let mut ledger = Ledger::open(address, "orders", partition, -1, true, 1);
        retry(|| ledger.write_round(&mut connect(address)));
        retry(|| fetch(address, partition))
    });
    assert!(records.iter().all(|records| records.len() >= 5));
    let console = boot.console();
    drop(boot);
    machine.shell("mkdir -p \"$BUILT/seed\"; cp --sparse=always boot hdd ssd spare \"$BUILT/seed\"");
    Seed { console, records }
});
const HDD_UUID: &str = "00000000000040008000000000000001";

fn diskless_node() -> (Machine, SocketAddr) {
    let (mut machine, address) = single_node("virtio-net-pci", VIRTIO);
    machine.detach("data", VIRTIO);
    machine.options += SCSI;
    (machine, address)
}

/// A copy of the node, with these of its disks attached.
fn used_node(disks: &[(&str, &str)]) -> (Machine, SocketAddr) {
    LazyLock::force(&SEED);
    let (mut machine, address) = diskless_node();
    machine.shell("cp --sparse=always \"$BUILT\"/seed/* .");
    machine.configure("");
    disks.iter().for_each(|(id, device)| machine.attach(id, device));
    (machine, address)
}

fn fetch(address: SocketAddr, partition: i32) -> Result<Vec<String>, Error> {
    let mut connection = Connection::connect(address, "appliance", Duration::from_mins(1))?;
    let fetched = connection.fetch("orders", partition, Offset(0), &FetchOptions::default())?;
    Ok(fetched.records.iter().map(|record| format!("{record:?}")).collect())
}

/// Waits until exactly `count` partitions are served, and checks that those have all their records.
fn expect_partitions(address: SocketAddr, count: usize) {
    retry(|| {
        let results = [0, 1].map(|partition| {
            let records = fetch(address, partition)?;
            assert!(records == SEED.records[partition as usize], "partition {partition} has lost records");
            Ok::<(), Error>(())
        });
        if results.iter().flatten().count() == count { Ok(()) } else { Err(results) }
    });
}

/// Through twenty retention checks of a node with [`EAGER`].
fn expect_no_expiry(address: SocketAddr) {
    for _ in 0..10 {
        std::thread::sleep(Duration::from_secs(1));
        expect_partitions(address, 2);
    }
}

fn plug_in(boot: &mut Boot, serial: &str, device: &str) {
    boot.monitor(&format!("drive_add 0 if=none,format=raw,id=late-{serial},file={serial}"));
    boot.monitor(&format!("device_add {device},drive=late-{serial},serial={serial}"));
}

#[test]
fn metadata_log_goes_to_the_ssd_and_an_ignored_spare_stays_blank() {
    let line = SEED.console.lines().find(|line| line.contains("id [ssd")).unwrap();
    let name = line.split(' ').nth(2).unwrap();
    assert!(SEED.console.contains(&format!("the metadata log is on disk {name}\n")), "{}", SEED.console);
    Machine::new("").shell(&format!("cmp -n {DISK_SIZE} '{}/seed/spare' /dev/zero", BUILT.display()));
}

#[test]
fn clock_a_month_ahead_deletes_nothing_until_the_hold_is_over() {
    let (mut machine, address) = used_node(&[("hdd", HDD), ("ssd", SSD)]);
    let ahead = format!("-rtc base={}", machine.shell("date -u -d '+30 days' +%F"));
    machine.configure(EAGER);
    let mut boot = machine.boot("clock ahead", &ahead);
    boot.ready();
    expect_no_expiry(address);
    boot.expect("retention by time is on hold for ");
    drop(boot);

    // The files now have times of the wrong clock, which must not count as the last run.
    machine.configure(&format!("{EAGER}appliance.clock.hold.seconds=90"));
    let mut boot = machine.boot("clock ahead, short hold", &ahead);
    boot.ready();
    boot.expect("the hold is over; data now expires by the hardware clock");
    retry(|| match connect(address).list_offset("orders", 0, Timestamp(-2)) {
        Ok((start, _)) if start.0 == SEED.records[0].len() as i64 => Ok(()),
        other => Err(other),
    });
}

#[test]
fn time_server_a_month_ahead_deletes_nothing() {
    let rack = Rack::start(None);
    rack.servers.has_dhcp.store(true, Ordering::Relaxed);
    *rack.servers.time_lead.lock().unwrap() = Duration::from_hours(720);
    LazyLock::force(&SEED);
    let mut machine =
        Machine::new(&format!("{} -device virtio-net-pci,netdev=cable0,romfile={SCSI}", rack.options));
    machine.shell("cp --sparse=always \"$BUILT\"/seed/* .");
    machine.configure(EAGER);
    machine.attach("hdd", HDD);
    machine.attach("ssd", SSD);
    let check = |boot: &mut Boot| {
        boot.expect("System clock was stepped by ");
        expect_no_expiry(rack.broker);
        boot.expect("the time server's clock is 7");
        boot.expect("retention by time is on hold for ");
        assert!(!boot.console().contains("the hold is over"), "{}", boot.console());
    };

    let mut boot = machine.boot("time server ahead, while the broker runs", "");
    boot.ready();
    expect_partitions(rack.broker, 2);
    rack.servers.has_time.store(true, Ordering::Relaxed);
    check(&mut boot);
    drop(boot);

    let mut boot = machine.boot("time server ahead, at the boot", "");
    boot.ready();
    check(&mut boot);
    drop(boot);

    // The kernel sets the hardware clock from the server, but QEMU forgets that with the power.
    let ahead = format!("-rtc base={}", machine.shell("date -u -d '+30 days' +%FT%T"));
    let mut boot = machine.boot("time server and hardware clock ahead", &ahead);
    boot.ready();
    boot.expect("Selected source ");
    expect_no_expiry(rack.broker);
    assert!(!boot.console().contains("the hold is over"), "{}", boot.console());
}

#[test]
fn new_boot_disk_keeps_the_partitions_of_an_absent_disk_offline_until_it_appears() {
    let (mut machine, address) = used_node(&[("ssd", SSD), ("spare", VIRTIO)]);
    machine.shell("cp --sparse=always \"$BUILT/corelog.img\" boot");
    machine.configure("");
    let mut boot = machine.boot("new boot disk, absent disk", "");
    boot.ready();
    expect_partitions(address, 1);
    plug_in(&mut boot, "hdd", HDD);
    boot.skip_past("is back; restarting the broker");
    boot.ready();
    expect_partitions(address, 2);
    boot.press_power_button();
    machine.shell(&format!("cmp -n {DISK_SIZE} spare /dev/zero"));
}

#[test]
fn node_starts_when_its_late_metadata_disk_appears() {
    let (mut machine, address) = used_node(&[("hdd", HDD)]);
    let mut boot = machine.boot("late metadata disk", "");
    boot.skip_past("the broker is not running");
    plug_in(&mut boot, "ssd", SSD);
    boot.ready();
    expect_partitions(address, 2);
}

#[test]
fn file_system_that_does_not_mount_is_offline_until_it_is_repaired_or_erased() {
    const BREAK_CHECKSUM: &str = "printf oops | dd of=hdd bs=1 seek=224 conv=notrunc";
    let (mut machine, address) = used_node(&[("hdd", HDD), ("ssd", SSD)]);
    machine.shell(&format!("{BREAK_CHECKSUM}; cp --sparse=always hdd broken"));
    machine.configure("appliance.disks.format=hdd");
    let mut boot = machine.boot("corrupt superblock", "");
    boot.ready();
    expect_disk(&mut boot, "hdd", &format!("appliance.disks.erase to {HDD_UUID}"));
    expect_partitions(address, 1);
    drop(boot);
    machine.shell("cmp hdd broken");

    machine.configure(&format!("appliance.disks.repair={HDD_UUID}"));
    let mut boot = machine.boot("repair", "");
    boot.ready();
    expect_disk(&mut boot, "hdd", "): mounted");
    expect_partitions(address, 2);
    drop(boot);

    machine.shell(BREAK_CHECKSUM);
    machine.configure(&format!("appliance.disks.erase={HDD_UUID}"));
    let mut boot = machine.boot("erase", "");
    boot.ready();
    expect_disk(&mut boot, "hdd", "erased and formatted");
    assert!(!boot.console().contains("is offline"), "{}", boot.console());
    retry(|| {
        let is_intact = |at: usize| fetch(address, at as i32).is_ok_and(|it| it == SEED.records[at]);
        if is_intact(0) != is_intact(1) { Ok(()) } else { Err("not one intact partition") }
    });
}

#[test]
fn file_system_is_remounted_after_a_write_error_and_after_its_disk_was_pulled() {
    let (mut machine, address) = used_node(&[("hdd", HDD)]);
    // A write of zeros past the file system arms one failing flush. XFS flushes with each journal write.
    machine.shell("truncate -s +1M ssd");
    machine.folder.file(
        "rules",
        "[set-state]\nevent = \"pwritev_zero\"\nnew_state = \"2\"\n\
         [inject-error]\nevent = \"flush_to_os\"\niotype = \"flush\"\nstate = \"2\"\nonce = \"on\"\n",
    );
    let faulty =
        format!("-drive if=none,format=raw,id=ssd,file=blkdebug:rules:ssd -device {VIRTIO},drive=ssd");
    let mut boot = machine.boot("write error", &faulty);
    boot.ready();
    boot.monitor(&format!("qemu-io ssd \"write -z {DISK_SIZE} 4k\""));
    boot.skip_past("remounting it");
    boot.ready();
    expect_partitions(address, 2);

    boot.monitor("device_del hard-disk");
    boot.skip_past(&format!("{HDD_UUID}/log is offline"));
    plug_in(&mut boot, "hdd", HDD);
    boot.skip_past("remounting it");
    boot.ready();
    expect_partitions(address, 2);
    for partition in [0, 1] {
        let mut ledger = Ledger::open(address, "orders", partition, -1, true, 2);
        retry(|| ledger.write_round(&mut connect(address)));
    }
}
