//! Starts the binary on log dirs of Apache Kafka 4.4, 4.0 and 3.9. It must serve every topic and record, and
//! write only metadata records that the finalized features allow.
//!
//! Kafka wrote the archives. The tables beside them hold what Kafka's clients reported.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Connection, FetchOptions, FetchedRecord};
use it::archive::{data, unpacked};
use it::node::Node;
use protocol::records::{BatchBuilder, Batches};
use protocol::wire::Reader;
use protocol::{Map, Offset, Timestamp, Uuid};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "directories", Duration::from_secs(20)).expect("the node serves")
}

/// Topics with their ids and numbers of partitions.
fn topics(node: &Node) -> BTreeMap<String, (String, usize)> {
    let mut connection = connect(node);
    let response = connection.metadata(None).expect("a response");
    let topic = |topic: &protocol::client::metadata::MetadataResponseTopic<'_>| {
        assert_eq!(topic.error_code, 0);
        assert!(topic.partitions.iter().all(|partition| partition.leader_id == 1), "{:?}", topic.name);
        let name = topic.name.as_deref().expect("all topics are named").to_owned();
        (name, (topic.topic_id.to_string(), topic.partitions.len()))
    };
    response.topics.iter().map(topic).collect()
}

fn expected_topics(name: &str) -> BTreeMap<String, (String, usize)> {
    let text = std::fs::read_to_string(data(&format!("{name}.topics.tsv"))).expect("part of the repository");
    text.lines()
        .skip(1)
        .map(|line| {
            let [name, id, partitions] =
                line.split('\t').collect::<Vec<_>>().try_into().expect("three columns");
            (name.to_owned(), (id.to_owned(), partitions.parse().expect("a number")))
        })
        .collect()
}

/// Formats bytes as in the tables. Long values show only their length.
fn shown(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "-".to_owned(),
        Some(bytes) if bytes.len() > 48 => format!("long:{}", bytes.len()),
        Some(bytes) => format!("={}", STANDARD.encode(bytes)),
    }
}

fn row(record: &FetchedRecord) -> String {
    let headers: Vec<String> = record
        .headers
        .iter()
        .map(|(name, value)| format!("{}:{}", shown(Some(name)), shown(value.as_deref())))
        .collect();
    let headers = if headers.is_empty() { "-".to_owned() } else { headers.join(";") };
    let key = shown(record.key.as_deref());
    let value = shown(record.value.as_deref());
    format!("{}\t{}\t{key}\t{value}\t{headers}", record.offset, record.timestamp.0)
}

/// All records of a partition, each as a line.
fn records(connection: &mut Connection, topic: &str, partition: i32) -> Vec<String> {
    let mut at = connection.list_offset(topic, partition, protocol::Timestamp(-2)).expect("a response").0;
    let mut rows = Vec::new();
    let options = FetchOptions { max_wait_ms: 0, ..FetchOptions::default() };
    loop {
        let fetched = connection.fetch(topic, partition, at, &options).expect("a response");
        rows.extend(fetched.records.iter().map(row));
        if fetched.next_offset == at {
            assert_eq!(at, fetched.high_watermark, "{topic}-{partition}");
            return rows;
        }
        at = fetched.next_offset;
    }
}

/// Returns the expected record lines by partition.
fn expected_records(name: &str) -> BTreeMap<(String, i32), Vec<String>> {
    let packed =
        std::fs::read(data(&format!("{name}.records.tsv.zst"))).expect("it is part of the repository");
    let text = String::from_utf8(zstd::decode_all(&packed[..]).expect("a whole file")).expect("text");
    let mut all: BTreeMap<(String, i32), Vec<String>> = BTreeMap::new();
    for line in text.lines().skip(1) {
        let [topic, partition, offset, timestamp, key, value, headers] =
            line.split('\t').collect::<Vec<_>>().try_into().expect("seven columns");
        let short = |bytes: &str| match bytes.strip_prefix("sha256:") {
            Some(long) => format!("long:{}", long.split_once(':').expect("hash and length").1),
            None => bytes.to_owned(),
        };
        let row = format!("{offset}\t{timestamp}\t{}\t{}\t{headers}", short(key), short(value));
        all.entry((topic.to_owned(), partition.parse().expect("a number"))).or_default().push(row);
    }
    all
}

/// Returns the highest version of each record type from offset `from` on.
fn versions_after(log: &[u8], from: Offset) -> Map<u32, u32> {
    let mut versions = Map::default();
    for batch in Batches::new(log).map_while(Result::ok) {
        if batch.base_offset() < from || batch.is_control() {
            continue;
        }
        for record in batch.records().expect("nothing is compressed") {
            let value = record.expect("a whole record").value.expect("a value");
            let mut reader = Reader::new(value);
            let frame = reader.uvarint().expect("a frame");
            let kind = reader.uvarint().expect("a kind");
            let version = reader.uvarint().expect("a version");
            assert_eq!(frame, 1);
            let known = versions.entry(kind).or_insert(0);
            *known = version.max(*known);
        }
    }
    versions
}

/// Concatenates all metadata log segments, since startup may roll a segment depending on the archive's age.
fn metadata_log(node: &Node, dir: &str) -> Vec<u8> {
    let entries = std::fs::read_dir(node.folder().join(dir).join("__cluster_metadata-0")).expect("its dir");
    let files = entries.map(|entry| entry.expect("an entry").path());
    let mut segments: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|ending| ending == "log")).collect();
    segments.sort();
    segments.iter().flat_map(|path| std::fs::read(path).expect("a segment")).collect()
}

fn end(log: &[u8]) -> Offset {
    Batches::new(log).map_while(Result::ok).last().expect("it has batches").next_offset()
}

/// Compares an archived log dir with its tables, before and after a clean shutdown and a kill. `versions_max`
/// pairs metadata record types with the highest version that the node may write.
fn check(name: &str, metadata_dir: &str, versions_max: [(u32, u32); 3]) {
    let mut node = unpacked(name);
    let before = end(&metadata_log(&node, metadata_dir));
    node.start();
    node.wait_until_it_serves();
    assert_eq!(topics(&node), expected_topics(name), "{name}");
    let expected = expected_records(name);
    let mut connection = connect(&node);
    for ((topic, partition), rows) in &expected {
        let ours = records(&mut connection, topic, *partition);
        let first = ours.iter().zip(rows).find(|(ours, theirs)| ours != theirs);
        assert_eq!(first, None, "{name} {topic}-{partition}");
        assert_eq!(ours.len(), rows.len(), "{name} {topic}-{partition}");
    }
    drop(connection);
    assert!(node.stop().success(), "{}", node.log());
    let log = metadata_log(&node, metadata_dir);
    let versions = versions_after(&log, before);
    for (kind, max) in versions_max {
        let version = versions.get(&kind).copied();
        assert!(version.is_some_and(|version| version <= max), "record {kind}: {version:?}, at most {max}");
    }
    node.start();
    node.wait_until_it_serves();
    node.kill();
    node.start();
    node.wait_until_it_serves();
    let mut connection = connect(&node);
    let ((topic, partition), rows) = expected.iter().max_by_key(|(_, rows)| rows.len()).expect("records");
    assert_eq!(records(&mut connection, topic, *partition), *rows);
    assert_eq!(topics(&node), expected_topics(name), "{name}");
}

const REGISTER_BROKER: u32 = 27;
const PARTITION_CHANGE: u32 = 5;
const REGISTRATION_CHANGE: u32 = 17;

#[test]
fn a_kafka_log_dir_of_a_static_quorum_opens_with_all_its_data() {
    let versions = [(REGISTER_BROKER, 4), (PARTITION_CHANGE, 2), (REGISTRATION_CHANGE, 3)];
    check("static-clean", "data", versions);
}

#[test]
fn two_kafka_log_dirs_of_a_dynamic_quorum_open_with_all_their_data() {
    let versions = [(REGISTER_BROKER, 4), (PARTITION_CHANGE, 2), (REGISTRATION_CHANGE, 3)];
    check("dynamic-clean", "data1", versions);
}

#[test]
fn a_kafka_4_0_log_dir_opens_and_keeps_its_metadata_record_versions() {
    let versions = [(REGISTER_BROKER, 3), (PARTITION_CHANGE, 2), (REGISTRATION_CHANGE, 2)];
    check("kafka-4.0-clean", "data", versions);
}

#[test]
fn a_kafka_3_9_log_dir_opens_and_keeps_its_metadata_record_versions() {
    let versions = [(REGISTER_BROKER, 3), (PARTITION_CHANGE, 1), (REGISTRATION_CHANGE, 2)];
    check("kafka-3.9-clean", "data", versions);
}

/// Kafka was killed in PrepareCommit, before any marker was written. On restart, Kafka mistakes the
/// leaderless topic for a deleted one and completes the transaction without markers, so its records stay
/// invisible.
#[test]
fn a_transaction_in_prepare_commit_at_a_kill_is_committed_in_every_partition() {
    let mut node = unpacked("static-killed-3");
    for _ in 0..2 {
        node.start();
        node.wait_until_it_serves();
        let mut connection = connect(&node);
        let options = FetchOptions { read_committed: true, ..FetchOptions::default() };
        let mut seen = [0, 0];
        for (partition, seen) in (0..).zip(&mut seen) {
            for _ in 0..60 {
                let fetched =
                    connection.fetch("t.storm-tx", partition, Offset(0), &options).expect("a response");
                *seen = fetched.records.len();
                if fetched.last_stable_offset == fetched.high_watermark {
                    break;
                }
            }
        }
        assert_eq!(seen, [1, 4], "{}", node.log());
        node.kill();
    }
}

#[test]
fn the_metadata_topic_id_is_formatted_as_in_kafka() {
    assert_eq!(Uuid::METADATA_TOPIC.to_string(), "AAAAAAAAAAAAAAAAAAAAAQ");
}

/// Everything below a folder, with sizes and times.
fn listing(dir: &Path) -> BTreeMap<PathBuf, (u64, std::time::SystemTime)> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).expect("a folder").flatten() {
        let path = entry.path();
        let metadata = entry.metadata().expect("it is there");
        found.insert(path.clone(), (metadata.len(), metadata.modified().expect("a time")));
        if metadata.is_dir() {
            found.extend(listing(&path));
        }
    }
    found
}

/// The exit code of `corelog inspect`, and its output.
fn inspect(args: &[&Path]) -> (i32, String) {
    let output = Command::new(it::binary()).arg("inspect").args(args).output().expect("it runs");
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output.status.code().expect("no signal"), text)
}

#[test]
fn inspect_reports_corrupt_quorum_files_and_rejects_a_path_that_is_not_a_log_dir() {
    let node = unpacked("static-clean");
    let data = node.folder().join("data");
    let names = ["quorum-state", "00000000000000000001-0000000001.checkpoint"];
    for name in names {
        std::fs::write(data.join("__cluster_metadata-0").join(name), "garbage").expect("it can be written");
    }
    let (code, text) = inspect(&[&data]);
    assert!(code == 2 && names.iter().all(|name| text.contains(name)), "{text}");
    assert_eq!(inspect(&[node.folder().path()]).0, 1);
}

/// Startup would fail too, since it replays the records after the newest snapshot.
#[test]
fn inspect_takeover_rejects_an_invalid_metadata_record() {
    let node = unpacked("static-clean");
    let data = node.folder().join("data");
    let metadata = std::fs::read_dir(data.join("__cluster_metadata-0")).expect("a folder").flatten();
    let segments = metadata.map(|entry| entry.path()).filter(|path| path.extension() == Some("log".as_ref()));
    let newest = segments.max().expect("a segment");
    let mut log = std::fs::read(&newest).expect("a segment");
    let last = Batches::new(&log).map_while(Result::ok).last().expect("it has batches");
    let mut batch = BatchBuilder::new(last.next_offset()).leader_epoch(last.leader_epoch());
    // An EndTransactionRecord without a BeginTransactionRecord.
    batch.append(Timestamp(0), None, Some(&[1, 24, 0, 0]), []);
    log.extend(batch.finish());
    std::fs::write(&newest, log).expect("it can be written");
    let (code, text) = inspect(&[Path::new("--takeover"), &data]);
    assert!(code == 1 && text.contains("a transaction ends that did not begin"), "{text}");
}

/// A killed Kafka leaves its indexes at full size, and startup rebuilds them.
#[test]
fn inspect_accepts_untrimmed_indexes_after_a_crash() {
    let node = unpacked("static-killed-3");
    let (_, text) = inspect(&[&node.folder().join("data")]);
    assert!(text.contains("no clean stop") && !text.contains("invalid indexes"), "{text}");
}

#[test]
fn inspect_reports_a_kafka_log_dir_without_changing_it() {
    let node = unpacked("static-clean");
    let data = node.folder().join("data");
    let before = listing(&data);
    let takeover = Path::new("--takeover");
    let (code, text) = inspect(&[&data]);
    assert_eq!(code, 0, "{text}");
    let ends = text.lines().filter_map(|line| {
        let [name, _, end, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else { return None };
        Some((name.to_owned(), end.parse::<i64>().ok()?))
    });
    let ends: BTreeMap<String, i64> = ends.collect();
    for ((topic, partition), rows) in &expected_records("static-clean") {
        let last =
            rows.last().and_then(|row| row.split('\t').next()?.parse::<i64>().ok()).expect("an offset");
        assert!(ends[&format!("{topic}-{partition}")] > last, "{topic}-{partition}\n{text}");
    }
    let (code, text) = inspect(&[takeover, &data]);
    assert_eq!(code, 0, "{text}");
    assert!(
        text.contains("A node may start here") && text.contains("66 partitions keep every record"),
        "{text}"
    );
    assert!(!text.contains("access control entries"), "{text}");
    assert_eq!(listing(&data), before, "nothing is changed");

    let log = data.join("t.only-none-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&log).expect("a segment");
    bytes[100] ^= 1;
    std::fs::write(&log, bytes).expect("it can be written");
    let (code, text) = inspect(&[&data.join("t.only-none-0")]);
    assert!(code == 2 && text.contains("cannot be read: bytes 0 to"), "{text}");

    std::fs::rename(data.join("__cluster_metadata-0"), node.folder().join("away")).expect("it can be moved");
    let (code, text) = inspect(&[takeover, &data]);
    assert!(code == 1 && text.contains("The metadata log in"), "{text}");
}

#[test]
fn inspect_takeover_warns_of_records_that_a_start_would_truncate() {
    let node = unpacked("static-clean");
    let data = node.folder().join("data");
    let warnings = || {
        let (code, text) = inspect(&[Path::new("--takeover"), &data]);
        assert!(code == 0 && text.contains("A node may start here"), "{text}");
        text.split_once("Warning: a start would truncate records").map(|(_, rest)| rest.to_owned())
    };
    assert_eq!(warnings(), None);
    for name in ["t.only-none-0", "__cluster_metadata-0"] {
        let files = std::fs::read_dir(data.join(name)).expect("a folder").flatten().map(|entry| entry.path());
        let newest = files.filter(|path| path.extension() == Some("log".as_ref())).max().expect("a segment");
        let mut bytes = std::fs::read(&newest).expect("a segment");
        bytes.pop();
        std::fs::write(&newest, bytes).expect("it can be written");
        let text = warnings().expect("a warning");
        assert!(text.lines().any(|line| line.contains(name) && line.contains("bytes from offset")), "{text}");
    }
}

#[test]
fn invalid_meta_properties_fails_startup() {
    for (name, words) in [
        ("damaged-meta-properties-missing", "No readable meta.properties files found."),
        ("damaged-meta-properties-node-id", "Stored node id 7 doesn't match previous node id 1"),
    ] {
        let mut node = unpacked(name);
        node.start();
        assert_eq!(node.wait().code(), Some(1));
        assert!(node.log().contains(words), "{}", node.log());
        assert!(node.data().join(".kafka_cleanshutdown").exists());
    }
}
