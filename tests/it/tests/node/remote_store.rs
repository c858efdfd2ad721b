//! Operating the remote store: development mode, its metrics and quota, and `corelog inspect --remote`.

use std::fs;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use client::{Connection, FetchOptions, ProduceOptions};
use it::binary;
use it::cluster::{corelog, eventually};
use it::folder::Folder;
use it::node::free_ports;
use it::process::Process;
use it::scrape::Scrape;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

const EARLIEST_LOCAL: Timestamp = Timestamp(-4);
const CLASS: &str = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";

#[test]
fn rsm_config_dir_enables_tiered_storage_in_development_mode_and_inspect_audits_the_store() {
    let folder = Folder::new("remote-store");
    let [broker, controller, admin] = free_ports().map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let settings = [
        format!("listeners=PLAINTEXT://{broker},CONTROLLER://{controller}"),
        format!("controller.quorum.bootstrap.servers={controller}"),
        format!("corelog.admin.listener={admin}"),
        format!("rsm.config.dir={}", folder.join("store").display()),
    ];
    let mut command = Command::new(binary());
    command.args(settings.iter().flat_map(|setting| ["--override", setting])).current_dir(folder.path());
    let _node = Process::start(command.stdout(Stdio::null()).stderr(Stdio::null()));

    // The last segment stays local, so nothing is being copied when the store is inspected.
    let configs = [
        ("remote.storage.enable", "true"),
        ("internal.segment.bytes", "16384"),
        ("local.retention.bytes", "5000"),
        ("retention.ms", "-1"),
    ];
    let mut connection = eventually("the node serves", || {
        let mut connection = Connection::connect(broker, "test", Duration::from_mins(1)).ok()?;
        let is_registered = !connection.metadata(Some(&[])).ok()?.brokers.is_empty();
        is_registered.then_some(connection)
    });
    connection.create_topic("t", 1, 1, &configs).unwrap();
    eventually("the partition has a leader", || connection.list_offset("t", 0, EARLIEST_LOCAL).ok());
    for number in 0..4 {
        let mut batch = BatchBuilder::new(Offset::ZERO);
        batch.append(Timestamp(1), None, Some(&[number; 10_000]), []);
        connection.produce("t", 0, &batch.finish(), &ProduceOptions::default()).unwrap();
    }
    eventually("three segments are only remote", || {
        connection.list_offset("t", 0, EARLIEST_LOCAL).ok().filter(|(offset, _)| *offset == Offset(3))
    });
    let mut fetch =
        || connection.fetch("t", 0, Offset(1), &FetchOptions::default()).ok()?.records.into_iter().next();
    assert_eq!(eventually("a remote record is fetched", &mut fetch).value, Some(vec![1; 10_000]));
    let scrape = Scrape::of(admin);
    assert!(scrape.value("corelog_remote_store_bytes_total", &[("operation", "put")]) > 30_000.0);
    assert_eq!(scrape.sum("corelog_remote_store_errors_total", &[]), 0.0);

    let quota = "--entity-default --add-config remote.log.manager.fetch.max.bytes.per.second=1";
    corelog(&format!("configs --bootstrap-server {broker} --alter --entity-type brokers {quota}")).unwrap();
    eventually("the fetch quota holds", || {
        fetch();
        (Scrape::of(admin).value("corelog_remote_store_throttled_reads_total", &[]) > 0.0).then_some(())
    });

    let node = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER";
    let tiering =
        format!("remote.log.storage.system.enable=true\nremote.log.storage.manager.class.name={CLASS}");
    let file = folder.file("server.properties", &format!("{node}\n{tiering}\n{}\n", settings.join("\n")));
    let inspect = || {
        let mut command = Command::new(binary());
        command.args(["inspect", "--bootstrap-server", &broker.to_string(), "--remote"]).arg(&file);
        let output = command.output().unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let (code, text) = inspect();
    let row: Vec<&str> = text.lines().nth(1).unwrap_or_default().split_whitespace().take(4).collect();
    assert_eq!((code, &row[..]), (Some(0), &["t-0", "0", "3", "3"][..]), "{text}");
    assert!(
        text.contains("15 objects") && text.ends_with("0 missing, 0 of the wrong size, 0 orphaned\n"),
        "{text}"
    );

    let partition =
        fs::read_dir(folder.join("store/kafka-tiered-storage")).unwrap().next().unwrap().unwrap().path();
    let mut files = fs::read_dir(&partition).unwrap().map(|entry| entry.unwrap().path());
    let log = files.find(|path| path.extension().is_some_and(|extension| extension == "log")).unwrap();
    fs::rename(&log, partition.join("stray.log")).unwrap();
    let (code, text) = inspect();
    let has =
        |start: &str, name: &str| text.lines().any(|line| line.starts_with(start) && line.contains(name));
    assert_eq!(code, Some(2), "{text}");
    assert!(
        has("missing: t-0-", log.file_name().unwrap().to_str().unwrap()) && has("orphaned: ", "stray.log"),
        "{text}"
    );
}
