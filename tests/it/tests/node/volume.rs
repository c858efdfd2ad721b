//! A node whose log dirs are on a simulated cloud volume: the volume's queue stays short, and no write error
//! of write-back is lost, with or without the gate.

use ::volume::{FileSystem, Limits, Options, Volume};
use client::{Connection, FetchOptions};
use it::cluster::wait_until;
use it::folder::Folder;
use it::node::Node;
use it::scrape::Scrape;
use it::tmpfs::Tmpfs;
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset, Timestamp};
use std::fs::{self, File};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

const VALUE_SIZE: usize = 512 << 10;
const PARTITIONS: i32 = 8;
/// Of each partition.
const RECORDS_COUNT: i64 = 8;
/// So slow that clients outrun it on a busy machine too.
const SLOW: Limits = Limits {
    latency: Duration::from_micros(700),
    mb_per_second: 2,
    operations_per_second: 3000,
    seek: Duration::ZERO,
};
/// How long the volume works at that speed.
const OBSERVED: Duration = Duration::from_secs(2);
/// The gate keeps up to about 2 MiB in flight here. Without it, a burst keeps over 8 MiB.
const QUEUE_BYTES_MAX: u64 = 4 << 20;
const GATE_OFF: (&str, &str) = ("corelog.disk.gate", "false");

/// Skips the calling test if the machine cannot mount one.
fn mount(folder: &Folder, file_system: FileSystem) -> Option<Volume> {
    let options = Options { file_system, size_mib: 512, is_preallocated: false };
    let mounted = Volume::mount(&folder.join("volume"), options);
    mounted.inspect_err(|error| it::skipped(&format!("no volume can be mounted here: {error}"))).ok()
}

/// Starts a node whose metadata log is not on the volume.
fn start(folder: &Folder, log_dirs: [&Path; 2], settings: &[(&str, &str)]) -> (Node, SocketAddr) {
    let log_dirs = log_dirs.map(|dir| dir.display().to_string()).join(",");
    let metadata = folder.join("metadata").display().to_string();
    let own = [("log.dirs", &*log_dirs), ("metadata.log.dir", &metadata), ("corelog.shards", "2")];
    Node::with_admin("volume-node", &[&own, settings].concat())
}

fn connect(at: SocketAddr) -> Connection {
    Connection::connect(at, "volume", Duration::from_mins(1)).expect("the node serves")
}

fn create_topic(node: &mut Node, name: &str, partitions: i32) {
    connect(node.address()).create_topic(name, partitions, 1, &[("retention.ms", "-1")]).unwrap();
    node.wait_for_leaders(name, partitions);
}

fn batch(value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Offset(0));
    builder.append(Timestamp(1_700_000_000_000), None, Some(value), []);
    builder.finish().to_vec()
}

fn value(partition: i32, offset: i64) -> Vec<u8> {
    format!("{partition:3}:{offset:4}").repeat(VALUE_SIZE / 8).into_bytes()
}

/// Runs a client for each partition to its end, and `beside` now and then. The volume is slow only at first,
/// which is what this returns: the median of its queue, and the gate's largest backlog.
fn observe(
    volume: &Volume,
    (at, admin): (SocketAddr, SocketAddr),
    client: fn(Connection, i32),
    mut beside: impl FnMut(),
) -> (u64, f64) {
    // The flusher would fill the queue whatever the node does.
    volume.flush_after(Duration::from_mins(10));
    beside();
    volume.set_limits(SLOW);
    volume.take_usage();
    std::thread::scope(|scope| {
        for partition in 0..PARTITIONS {
            scope.spawn(move || client(connect(at), partition));
        }
        let mut backlog = 0.0_f64;
        wait_until("the volume has been busy", || {
            beside();
            backlog = backlog.max(Scrape::of(admin).sum("corelog_log_diskbudget_backlogbytes", &[]));
            std::thread::sleep(Duration::from_millis(100));
            // On a busy machine, scrapes are few.
            volume.usage().busy_time() >= if backlog > 0.0 { OBSERVED } else { 5 * OBSERVED }
        });
        volume.set_limits(Limits::default());
        (volume.usage().queue_bytes(0.5), backlog)
    })
}

fn produce_all(mut connection: Connection, partition: i32) {
    for offset in 0..RECORDS_COUNT {
        connection
            .produce("large", partition, &batch(&value(partition, offset)), &Default::default())
            .unwrap();
    }
}

fn consume_all(mut connection: Connection, partition: i32) {
    let mut next = 0;
    while next < RECORDS_COUNT {
        for record in
            connection.fetch("large", partition, Offset(next), &FetchOptions::default()).unwrap().records
        {
            assert_eq!(record.offset, Offset(next));
            assert!(record.value == Some(value(partition, next)), "partition {partition}, offset {next}");
            next += 1;
        }
    }
}

/// Syncs the segments of the topic `large` in a log dir, and drops them from the page cache. Their first
/// record stays, since the small reads that find an offset pass no gate.
fn evict(log_dir: &Path) {
    let dirs = (0..PARTITIONS).map(|partition| log_dir.join(format!("large-{partition}")));
    for dir in dirs.filter(|dir| dir.exists()) {
        let segment = File::open(dir.join("00000000000000000000.log")).unwrap();
        segment.sync_all().unwrap();
        let fd = segment.as_raw_fd();
        let from = VALUE_SIZE as libc::off_t;
        // SAFETY: the call takes no pointer.
        assert_eq!(unsafe { libc::posix_fadvise(fd, from, 0, libc::POSIX_FADV_DONTNEED) }, 0);
    }
}

fn check_queue_stays_short(runtime: &str) {
    let folder = Folder::new("volume");
    let Some(volume) = mount(&folder, FileSystem::Ext4) else { return };
    let [a, b] = ["a", "b"].map(|name| volume.path().join(name));
    let (mut node, admin) = start(&folder, [&a, &b], &[("corelog.runtime", runtime)]);
    create_topic(&mut node, "large", PARTITIONS);
    create_topic(&mut node, "small", 1);
    let addresses = (node.address(), admin);
    let burst = observe(&volume, addresses, produce_all, || ());

    // A node counts on the page cache for the records that it has just written.
    assert!(node.stop().success());
    node.start();
    node.wait_for_leaders("large", PARTITIONS);
    node.wait_for_leaders("small", 1);
    node.wait_until("the admin listener is open", |_| TcpStream::connect(admin).is_ok());
    evict(&a);
    evict(&b);
    let mut producer = connect(node.address());
    let reads = observe(&volume, addresses, consume_all, || {
        producer.produce("small", 0, &batch(b"v"), &Default::default()).unwrap();
    });
    println!("the queue and the backlog on {runtime}: {burst:?} in the burst, {reads:?} in the reads");
    for (load, (queue_bytes, backlog_bytes)) in [("burst", burst), ("reads", reads)] {
        assert!(queue_bytes <= QUEUE_BYTES_MAX, "the {load} kept {queue_bytes} bytes in the volume's queue");
        assert!(backlog_bytes > 0.0, "the {load} had no backlog");
    }
}

#[test]
fn bursts_and_cold_reads_keep_the_queue_short_on_epoll() {
    check_queue_stays_short("epoll");
}

#[test]
fn bursts_and_cold_reads_keep_the_queue_short_on_ring() {
    check_queue_stays_short("ring");
}

#[test]
fn bursts_and_cold_reads_keep_the_queue_short_on_glommio() {
    check_queue_stays_short("glommio");
}

/// Without the gate, the kernel's flusher meets the error, and a later sync reports it.
fn check_write_back_error(file_system: FileSystem, has_gate: bool) {
    const MARKER: &[u8] = b"<not to be kept>";
    let folder = Folder::new("volume");
    let Some(volume) = mount(&folder, file_system) else { return };
    let failing = volume.path().join("data");
    let healthy = folder.join("healthy");
    let mut settings = vec![
        ("replica.high.watermark.checkpoint.interval.ms", "100"),
        ("log.flush.offset.checkpoint.interval.ms", "100"),
    ];
    if !has_gate {
        settings.extend([GATE_OFF, ("log.flush.interval.messages", "100")]);
    }
    let (mut node, admin) = start(&folder, [&failing, &healthy], &settings);
    create_topic(&mut node, "t", 2);
    let partition = i32::from(failing.join("t-1").exists());
    let dir = failing.join(format!("t-{partition}"));
    let mut connection = connect(node.address());
    let mut produce =
        |partition, value: &[u8]| connection.produce("t", partition, &batch(value), &Default::default());

    // The records after the marker make its write-back due. Their own writes succeed.
    volume.fail_writes(Some(MARKER));
    produce(partition, b"before").unwrap();
    let lost_offset = produce(partition, MARKER).unwrap().base_offset;
    wait_until("the device has failed a write", || {
        let _ = produce(partition, &[b'.'; VALUE_SIZE]);
        if !has_gate {
            volume.flush_after(Duration::ZERO);
        }
        std::thread::sleep(Duration::from_millis(50));
        volume.usage().failed_writes_count > 0
    });
    volume.fail_writes(None);

    let offline =
        |count| Scrape::of(admin).value("kafka_log_logmanager_offlinelogdirectorycount", &[]) == count;
    wait_until("the log dir is offline", || {
        // A checkpoint is written only if an offset has changed.
        let _ = produce(partition, b"after");
        std::thread::sleep(Duration::from_millis(50));
        offline(1.0)
    });
    let rejected = [ErrorCode::KafkaStorageError, ErrorCode::NotLeaderOrFollower].map(|it| Some(it.code()));
    wait_until("produces are rejected", || {
        produce(partition, b"after").is_err_and(|error| rejected.contains(&error.code()))
    });
    produce(1 - partition, b"after").expect("the other log dir is online");
    let probe = volume.path().join("probe");
    fs::write(&probe, MARKER).and_then(|()| File::open(&probe)?.sync_all()).expect("the device works again");

    node.stop();
    assert_eq!(node.log().matches("write-back failed").count(), usize::from(has_gate));
    let names = Vec::from_iter(fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()));
    assert_eq!(names.iter().filter(|path| path.extension().is_some_and(|it| it == "log")).count(), 1);
    let checkpoint = fs::read_to_string(failing.join("recovery-point-offset-checkpoint")).unwrap_or_default();
    let recovery_point = checkpoint.lines().find_map(|line| line.strip_prefix(&format!("t {partition} ")));
    assert!(recovery_point.map_or(0, |it| it.parse::<i64>().unwrap()) <= lost_offset.0, "{checkpoint}");
    assert!(!failing.join(".kafka_cleanshutdown").exists(), "the next start would skip recovery");
}

#[test]
fn write_back_error_takes_the_log_dir_offline_on_ext4() {
    check_write_back_error(FileSystem::Ext4, true);
}

#[test]
fn write_back_error_takes_the_log_dir_offline_on_xfs() {
    check_write_back_error(FileSystem::Xfs, true);
}

#[test]
fn write_error_takes_the_log_dir_offline_with_the_gate_off() {
    check_write_back_error(FileSystem::Ext4, false);
    check_write_back_error(FileSystem::Xfs, false);
}

#[test]
fn power_cut_with_the_gate_off_keeps_every_record_below_the_recovery_point() {
    let folder = Folder::new("volume");
    let cut = folder.join("cut");
    let other = folder.join("other");
    fs::create_dir(&cut).unwrap();
    let Some(disk) = Tmpfs::ext4_under(&cut, 512) else { return it::skipped("ext4 cannot be mounted here") };
    let settings =
        [GATE_OFF, ("log.segment.bytes", "3000000"), ("log.flush.offset.checkpoint.interval.ms", "100")];
    let (mut node, admin) = start(&folder, [&cut, &other], &settings);
    create_topic(&mut node, "large", 2);
    let partition = i32::from(cut.join("large-1").exists());
    produce_all(connect(node.address()), partition);
    // The segment has room for five records.
    let checkpoint = cut.join("recovery-point-offset-checkpoint");
    let has = |offset| {
        fs::read_to_string(&checkpoint).is_ok_and(|it| it.contains(&format!("large {partition} {offset}\n")))
    };
    wait_until("the rolled segment is synced", || has(5));
    assert_eq!(Scrape::of(admin).sum("corelog_log_diskbudget_backgroundbytespersec", &[]), 0.0);

    node.kill();
    disk.cut_power();
    // The node tells a reboot by the boot id in its lock file.
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    let lock = fs::read_to_string(cut.join(".lock")).unwrap_or_default();
    fs::write(cut.join(".lock"), lock.replace(boot.trim(), "00000000-0000-4000-8000-000000000000")).unwrap();
    node.start();
    node.wait_for_leaders("large", 2);
    let mut connection = connect(node.address());
    let end =
        connection.produce("large", partition, &batch(b"after"), &Default::default()).unwrap().base_offset;
    assert!((5..=RECORDS_COUNT).contains(&end.0), "{end:?}");
    for offset in 0..end.0 {
        let fetched = connection.fetch("large", partition, Offset(offset), &FetchOptions::default()).unwrap();
        assert!(fetched.records[0].value == Some(value(partition, offset)), "offset {offset}");
    }
    node.kill();
}
