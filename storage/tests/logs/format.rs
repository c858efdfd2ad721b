//! Checks `FORMAT.md` against directories that Apache Kafka 4.4, 4.0 and 3.9 wrote. Every file name must be
//! documented, and every small file and coordinator record must round-trip byte for byte.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::support::archive::Archive;
use protocol::records::Batches;
use protocol::{Offset, Timestamp, Uuid, group, share, transaction};
use storage::checkpoint;
use storage::epochs::Epochs;
use storage::meta_properties::MetaProperties;
use storage::names::{self, DirKind, DirName};
use storage::producers::Producers;
use storage::{snapshot, txn_index};

const PAGE: &str = include_str!("../../FORMAT.md");

/// Directories after a clean shutdown or a kill, and two that were corrupted afterwards.
const NODES: [&str; 8] = [
    "static-clean",
    "dynamic-clean",
    "kafka-4.0-clean",
    "kafka-3.9-clean",
    "static-killed-1",
    "static-killed-3",
    "damaged-files-marked",
    "damaged-logs-unmarked",
];

/// The archives that only Kafka has written.
fn untouched() -> impl Iterator<Item = (&'static str, Archive)> {
    NODES[..6].iter().map(|name| (*name, Archive::open(name)))
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).expect("names are text")
}

/// A name as `FORMAT.md` writes it: `B` for an offset, `E` for an epoch.
fn form(name: &str) -> String {
    let is_number = |text: &str, len: usize| text.len() == len && text.bytes().all(|b| b.is_ascii_digit());
    let Some((offset, rest)) = name.split_at_checked(20).filter(|(offset, _)| is_number(offset, 20)) else {
        return name.to_owned();
    };
    assert!(offset.parse::<i64>().is_ok(), "{name}");
    match rest.strip_prefix('-').and_then(|rest| rest.split_at_checked(10)) {
        Some((epoch, rest)) if is_number(epoch, 10) => format!("B-E{rest}"),
        _ => format!("B{rest}"),
    }
}

#[test]
fn every_kafka_file_name_is_documented() {
    let mut forms = BTreeSet::new();
    for name in NODES {
        for (path, _) in Archive::open(name).files() {
            // These files were added by hand, to test that unknown files are ignored.
            if matches!(path.extension().and_then(|ending| ending.to_str()), Some("txt" | "bak")) {
                continue;
            }
            forms.insert(form(file_name(path)));
            let parent = path.parent().expect("the file is in a log dir");
            if parent.components().count() == 2 {
                let kind = DirName::parse(file_name(parent)).expect("a partition's directory").kind;
                forms.insert(match kind {
                    DirKind::Current => "topic-partition".to_owned(),
                    DirKind::Delete => "topic-partition.H-delete".to_owned(),
                    DirKind::Future => "topic-partition.H-future".to_owned(),
                    DirKind::Stray => "topic-partition.H-stray".to_owned(),
                });
            }
        }
    }
    assert!(forms.len() > 25, "{forms:?}");
    forms.retain(|form| !PAGE.contains(&format!("`{form}`")));
    assert_eq!(forms, BTreeSet::new(), "FORMAT.md does not name them");
}

#[test]
fn small_text_files_round_trip_byte_for_byte() {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    for (node, archive) in untouched() {
        for (path, packed) in archive.files() {
            let name = file_name(path);
            let text = packed.bytes();
            let written = match name {
                names::META_PROPERTIES => {
                    let meta = MetaProperties::decode(&text).expect("Kafka wrote valid data");
                    // The comment line has a date, which decoding discards.
                    let is_date = |line: &&[u8]| !line.starts_with(b"#");
                    let lines = |text: &[u8]| -> Vec<Vec<u8>> {
                        text.split(|&b| b == b'\n').filter(is_date).map(<[u8]>::to_vec).collect()
                    };
                    assert_eq!(lines(&meta.encode(Timestamp(0))), lines(&text), "{node} {}", path.display());
                    text.clone()
                }
                names::CLEAN_SHUTDOWN => {
                    let epoch = checkpoint::decode_clean_shutdown(&text).expect("Kafka wrote valid data");
                    checkpoint::encode_clean_shutdown(epoch)
                }
                names::PARTITION_METADATA => {
                    let id = checkpoint::decode_partition_metadata(&text).expect("Kafka wrote valid data");
                    checkpoint::encode_partition_metadata(id)
                }
                names::LEADER_EPOCHS if text.is_empty() => Vec::new(),
                names::LEADER_EPOCHS => Epochs::decode(&text).expect("Kafka wrote valid data").encode(),
                names::RECOVERY_POINTS | names::LOG_STARTS | names::HIGH_WATERMARKS | names::CLEANER => {
                    let all = checkpoint::decode_offsets(&text).expect("Kafka wrote valid data");
                    let entries = all.iter().map(|entry| (&*entry.topic, entry.partition, entry.offset));
                    checkpoint::encode_offsets(entries)
                }
                _ => continue,
            };
            assert_eq!(written, text, "{node} {}", path.display());
            *seen.entry(name.to_owned()).or_default() += 1;
        }
    }
    assert_eq!(seen.len(), 8, "{seen:?}");
}

#[test]
fn producer_snapshots_round_trip_byte_for_byte() {
    let mut count = 0;
    let mut producers_max = 0;
    for (node, archive) in untouched() {
        for (path, packed) in archive.files().filter(|(path, _)| file_name(path).ends_with(names::SNAPSHOT)) {
            let bytes = packed.bytes();
            let entries = snapshot::decode(&bytes).unwrap_or_else(|| panic!("{node} {}", path.display()));
            let mut producers = Producers::new(Offset(0), usize::MAX);
            entries.iter().for_each(|(id, entry)| producers.load(*id, *entry));
            // Kafka writes the entries in hash map order, so they are sorted for the comparison.
            let sorted = |bytes: &[u8]| {
                let mut entries: Vec<Vec<u8>> = bytes[10..].chunks(46).map(<[u8]>::to_vec).collect();
                entries.sort();
                entries
            };
            let written = snapshot::encode(&producers);
            assert_eq!(sorted(&written), sorted(&bytes), "{node} {}", path.display());
            assert!(entries.len() > 1 || written == bytes, "{node} {}", path.display());
            count += 1;
            producers_max = producers_max.max(entries.len());
        }
    }
    assert!(count > 300 && producers_max > 1, "{count} {producers_max}");
}

#[test]
fn txn_indexes_round_trip_byte_for_byte() {
    let mut count = 0;
    for (node, archive) in untouched() {
        for (path, packed) in archive.files().filter(|(path, _)| file_name(path).ends_with(names::TXNINDEX)) {
            let bytes = packed.bytes();
            let base = names::offset_of(file_name(path), names::TXNINDEX).expect("its segment's base");
            let entries = txn_index::decode(&bytes, base, Offset(i64::MAX));
            let entries = entries.unwrap_or_else(|| panic!("{node} {}", path.display()));
            let written: Vec<u8> = entries.iter().flat_map(txn_index::AbortedTxn::encode).collect();
            assert_eq!(written, bytes, "{node} {}", path.display());
            count += entries.len();
        }
    }
    assert!(count > 50, "{count}");
}

/// A record's type, the version of its value if it has one, and its re-encoded key and value.
type Again = (i16, Option<i16>, Vec<u8>, Option<Vec<u8>>);

macro_rules! again {
    ($family:ident, $key:expr, $value:expr) => {{
        let read = $family::Key::decode_framed($key).expect("Kafka wrote valid data");
        let kind = read.type_id();
        let mut key = Vec::new();
        read.encode_framed(&mut key).expect("a decoded record encodes");
        let Some(bytes) = $value else { return (kind, None, key, None) };
        let (read, version) = $family::Value::decode_framed(kind, bytes).expect("Kafka wrote valid data");
        let mut value = Vec::new();
        read.encode_framed(&mut value, version).expect("a decoded record encodes");
        (kind, Some(version), key, Some(value))
    }};
}

fn again(topic: &str, key: &[u8], value: Option<&[u8]>) -> Again {
    match topic {
        "__consumer_offsets" => again!(group, key, value),
        "__transaction_state" => again!(transaction, key, value),
        _ => again!(share, key, value),
    }
}

/// How many partitions a topic has, all on the one node.
fn count(archive: &Archive, topic: &str) -> i32 {
    let is_of = |dir: &&str| {
        DirName::parse(dir).is_some_and(|dir| dir.topic == topic && dir.kind == DirKind::Current)
    };
    let dirs = archive.files().filter_map(|(path, _)| path.parent()).map(file_name);
    dirs.filter(is_of).collect::<BTreeSet<_>>().len() as i32
}

/// The partition that a coordinator's record belongs to, by its key.
fn partition_of(key: &[u8], count: i32) -> i32 {
    let name_end = 4 + usize::from(u16::from_be_bytes([key[2], key[3]]));
    let mut name = String::from_utf8(key[4..name_end].to_vec()).expect("names are text");
    // Only share group state keys continue with a topic id, of sixteen bytes, and a partition.
    if let Some((id, partition)) = key[name_end..].split_at_checked(16).filter(|(_, rest)| rest.len() == 4) {
        let partition = i32::from_be_bytes(partition.try_into().expect("four bytes"));
        name += &format!(":{}:{partition}", Uuid(id.try_into().expect("sixteen bytes")));
    }
    let hash = name.encode_utf16().fold(0i32, |hash, c| hash.wrapping_mul(31).wrapping_add(i32::from(c)));
    hash.checked_abs().unwrap_or(0) % count
}

#[test]
fn coordinator_records_round_trip_byte_for_byte() {
    let mut seen: BTreeMap<(String, i16), BTreeSet<i16>> = BTreeMap::new();
    for (node, archive) in untouched() {
        for (path, packed) in archive.files().filter(|(path, _)| file_name(path).ends_with(names::LOG)) {
            let name = DirName::parse(file_name(path.parent().expect("a partition"))).expect("a partition");
            if !["__consumer_offsets", "__transaction_state", "__share_group_state"].contains(&&*name.topic) {
                continue;
            }
            for batch in
                Batches::new(&packed.bytes()).map_while(Result::ok).filter(|batch| !batch.is_control())
            {
                for record in batch.records().expect("coordinators do not compress") {
                    let record = record.expect("a whole record");
                    let key = record.key.expect("every record of a compacted topic has one");
                    let (kind, version, key_again, value_again) = again(&name.topic, key, record.value);
                    assert_eq!(
                        (&*key_again, value_again.as_deref()),
                        (key, record.value),
                        "{node} type {kind}"
                    );
                    seen.entry((name.topic.clone(), kind)).or_default().extend(version);
                    assert_eq!(name.partition.0, partition_of(key, count(&archive, &name.topic)), "{node}");
                }
            }
        }
    }
    // A row of the table in `FORMAT.md`: the topic, the record type and the value versions seen.
    let rows: Vec<String> = seen
        .iter()
        .map(|((topic, kind), versions)| {
            let versions: Vec<String> = versions.iter().map(ToString::to_string).collect();
            format!("| `{topic}` | {kind} | {} |", versions.join(", "))
        })
        .collect();
    let missing: Vec<&String> = rows.iter().filter(|row| !PAGE.contains(&***row)).collect();
    assert!(missing.is_empty(), "FORMAT.md lacks them:\n{missing:#?}");
    assert!(rows.len() > 20, "{rows:?}");
}

/// Every partition's first segment, the offsets of its snapshots, and the end of its log.
fn logs(archive: &Archive) -> BTreeMap<String, (i64, BTreeSet<i64>, i64)> {
    let mut logs: BTreeMap<String, (i64, BTreeSet<i64>, i64)> = BTreeMap::new();
    for (path, packed) in archive.files() {
        let dir = file_name(path.parent().expect("the file is in a log dir"));
        let name = file_name(path);
        if DirName::parse(dir).is_none_or(|dir| dir.kind != DirKind::Current) {
            continue;
        }
        let (first, snapshots, end) = logs.entry(dir.to_owned()).or_insert((i64::MAX, BTreeSet::new(), 0));
        if let Some(base) = names::offset_of(name, names::LOG) {
            let bytes = packed.bytes();
            let last = Batches::new(&bytes).map_while(Result::ok).last();
            *first = base.0.min(*first);
            *end = (*end).max(last.map_or(base.0, |batch| batch.next_offset().0));
        } else if let Some(at) = names::offset_of(name, names::SNAPSHOT) {
            snapshots.insert(at.0);
        }
    }
    logs
}

#[test]
fn a_clean_shutdown_checkpoints_and_snapshots_each_log_end_offset() {
    for (node, archive) in untouched().take(4) {
        let logs = logs(&archive);
        let checkpoint = |file: &str| -> BTreeMap<String, i64> {
            let of = archive.files().filter(|(path, _)| file_name(path) == file);
            of.flat_map(|(_, packed)| {
                checkpoint::decode_offsets(&packed.bytes()).expect("Kafka wrote valid data")
            })
            .map(|entry| (DirName::current(&entry.topic, entry.partition), entry.offset.0))
            .collect()
        };
        let points = checkpoint(names::RECOVERY_POINTS);
        let marks = checkpoint(names::HIGH_WATERMARKS);
        let starts = checkpoint(names::LOG_STARTS);
        for (partition, (first, snapshots, end)) in &logs {
            let what = format!("{node} {partition}: {first} {snapshots:?} {end}");
            assert!(*end == 0 || snapshots.contains(end), "{what}");
            assert!(starts.get(partition).is_none_or(|start| start > first), "{what}");
            if !partition.starts_with(names::METADATA_TOPIC) {
                assert_eq!((points.get(partition), marks.get(partition)), (Some(end), Some(end)), "{what}");
            }
        }
        assert!(logs.len() > 50, "{node}");
    }
}
