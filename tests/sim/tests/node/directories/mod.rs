//! Starts a node on directories written by Apache Kafka, at the time when Kafka's tools described them.
//! Topics, configs, offsets, records, batches, producers, transactions and groups must match that
//! description.
//!
//! `DIRECTORIES=all` opens all of them, as `tests/run --full` does. The expected tables are in `tests/data`
//! under the archives' names, with records and batches as a count and a digest per partition.
//! `DIRECTORIES_FROM=FOLDER` regenerates them from `FOLDER/NAME.expect`.

mod node;
mod packed;
mod seen;
mod tables;
#[path = "../../../../../storage/tests/support/tar.rs"]
mod tar;

use protocol::Timestamp;
use tables::Tables;

/// An allowed difference from Kafka: a table and a row prefix.
type Except = (&'static str, &'static str);

fn check(name: &str, exceptions: &[Except]) {
    let expected = packed::of(name);
    let differ = differences(&node::files(name), &expected, exceptions, &[]);
    assert!(differ.is_empty(), "{name}, - Kafka's, + ours:\n{}", differ.join("\n"));
}

/// Starts a node on these files and returns the table rows that differ. Kafka's rows have a minus sign.
fn differences(files: &node::Files, expected: &Tables, exceptions: &[Except], holes: &[&str]) -> Vec<String> {
    let mut rig = node::on(files, expected);
    // Kafka's state was recorded after its killed broker's session had expired, and its log cleaner had run
    // meanwhile.
    if !files.keys().any(|path| path.ends_with(".kafka_cleanshutdown")) {
        rig.pass(18_000);
    }
    let found = seen::tables(&mut rig, expected, holes);
    let is_known = |table: &str, row: &str| {
        exceptions.iter().any(|(of, begin)| *of == table && row.starts_with(begin))
            || table == "producers" && is_forgotten(row, rig.now().wall, expected)
    };
    let mut differ = Vec::new();
    for (table, rows) in expected.iter() {
        let Some(ours) = found.get(table) else { continue };
        let differs = |of: &[String], than: &[String], sign: char| -> Vec<String> {
            let other = of.iter().filter(|row| !than.contains(row) && !is_known(table, row));
            other.map(|row| format!("{sign} {table}: {row}")).collect()
        };
        differ.extend(differs(rows, ours, '-'));
        differ.extend(differs(ours, rows, '+'));
    }
    differ
}

/// Whether a producer has expired. Kafka drops it when the log opens, and Corelog some minutes later. A
/// producer with an open transaction never expires.
fn is_forgotten(row: &str, now: Timestamp, tables: &Tables) -> bool {
    let settings = tables.get("server.properties").into_iter().flatten();
    let expires = settings.filter_map(|line| line.strip_prefix("producer.id.expiration.ms=")).next();
    let expires: i64 = expires.and_then(|ms| ms.parse().ok()).expect("it is set");
    let columns: Vec<&str> = row.split('\t').collect();
    columns[7] == "-" && now.0 - columns[5].parse::<i64>().expect("a time") >= expires
}

/// Whether to include the slow directories.
fn all() -> bool {
    std::env::var_os("DIRECTORIES").is_some_and(|which| which == "all")
}

#[test]
fn a_cleanly_stopped_kafka_directory_matches_kafkas_description() {
    check("static-clean", &[]);
    if all() {
        check("dynamic-clean", &[]);
        check("kafka-4.0-clean", &[]);
        // Coordinators before 4.0 removed a group without a record. The next offset expiration removes it.
        check("kafka-3.9-clean", &[("group-list", "t.g-removed\t")]);
    }
}

#[test]
fn a_killed_kafka_directory_matches_kafkas_recovery() {
    // Kafka and Corelog both compact this topic right after startup, and end up with the same records.
    let compacted = ("batches", "t.storm-compact\t");
    check("static-killed-2", &[compacted]);
    if all() {
        check("static-killed-1", &[compacted]);
        // Killed after a commit was decided. Kafka has lost the markers and never exposes the records.
        let tables = ["offsets", "times", "producers", "records"];
        let mut exceptions = tables.map(|table| (table, "t.storm-tx\t")).to_vec();
        exceptions.extend([("offsets", "__transaction_state\t2\t"), compacted]);
        check("static-killed-3", &exceptions);
    }
}

/// Directories with a corrupt `meta.properties` are rejected before a node runs: see `tests/it`.
const DAMAGED: [&str; 31] = [
    "damaged-base",
    "damaged-checkpoint-empty-recovery",
    "damaged-checkpoint-garbage-cleaner",
    "damaged-checkpoint-garbage-log",
    "damaged-checkpoint-garbage-recovery",
    "damaged-checkpoint-garbage-replication",
    "damaged-checkpoint-hw-behind",
    "damaged-checkpoints-missing",
    "damaged-dir-future",
    "damaged-dir-lost-found",
    "damaged-dir-unknown-name",
    "damaged-dir-unknown-topic",
    "damaged-dir-unknown-topic-id",
    "damaged-files-marked",
    "damaged-flip-active-marked",
    "damaged-leader-epoch-garbage",
    "damaged-logs-unmarked",
    "damaged-logs-unmarked-recovery-point-kept",
    "damaged-marker-empty",
    "damaged-marker-stale",
    "damaged-metadata-snapshot-part",
    "damaged-metadata-snapshot-torn",
    "damaged-metadata-snapshots-missing",
    "damaged-metadata-tail-torn-unmarked",
    "damaged-old-magic",
    "damaged-partition-metadata-garbage",
    "damaged-partition-metadata-other-id",
    "damaged-quorum-state-garbage",
    "damaged-quorum-state-missing",
    "damaged-tail-zeros-marked",
    "damaged-txnindex-garbage",
];

/// Rows that match neither Kafka's recovery nor the state before the corruption.
const OTHERWISE: [&str; 15] = [
    // A log start offset of 999999 makes Kafka delete the log. Corelog keeps the records.
    "damaged-checkpoint-hw-behind records: t.start\t0\t999999\t74\tc6b7863fca51dc15",
    // The log starts at offset 30, as in Kafka. No table has the 16 deleted records that reappear.
    "damaged-checkpoints-missing records: t.start\t0\t120\t90\t2b5ca40ca2e20308",
    // All records except those of the corrupt batch, at which Kafka's consumers stop.
    "damaged-flip-active-marked records: t.plain\t0\t200\t195\t1e540eda2683af6b",
    // The log start offset checkpoint is lost, so the first segment's base offset applies, as in Kafka
    // without that file.
    "damaged-checkpoint-garbage-log offsets: t.start\t0\t30\t120\t120\t119\t1700012009002",
    "damaged-checkpoint-garbage-log times: t.start\t0\t1700004005000\t45\t1700004005000",
    // The last batch is torn. Kafka truncates to offset 150.
    "damaged-files-marked offsets: t.plain\t10\t0\t195\t195\t194\t1700012008004",
    "damaged-files-marked times: t.plain\t10\t1700008009005\t150\t1700012000000",
    // Kafka truncates at a corrupt batch. Corelog keeps the valid batches after it.
    "damaged-logs-unmarked times: t.plain\t2\t1700012003005\t175\t1700012005000",
    "damaged-logs-unmarked times: t.plain\t3\t1700004003005\t75\t1700004005000",
    "damaged-logs-unmarked times: t.plain\t4\t1700012003005\t175\t1700012005000",
    "damaged-logs-unmarked-recovery-point-kept times: t.plain\t1\t1700012003005\t175\t1700012005000",
    // Kafka's timestamp lookup misses these v1 messages.
    "damaged-old-magic times: t.plain\t0\t1500000000013\t13\t1500000000013",
    "damaged-old-magic times: t.plain\t0\t1500000000017\t17\t1500000000017",
    "damaged-old-magic times: t.plain\t0\t1500000000022\t22\t1500000000022",
    "damaged-old-magic times: t.plain\t0\t750000000010\t9\t1500000000009",
];

/// The partitions with a corrupt batch or a lost segment before valid data.
const HOLES: [(&str, &[&str]); 4] = [
    ("damaged-files-marked", &["t.plain-11"]),
    ("damaged-flip-active-marked", &["t.plain-0"]),
    ("damaged-logs-unmarked", &["t.plain-2", "t.plain-3", "t.plain-4", "t.plain-5"]),
    ("damaged-logs-unmarked-recovery-point-kept", &["t.plain-1"]),
];

/// Kafka does not start on these directories, so their expected tables are incomplete.
const SHORT: [&str; 3] =
    ["damaged-dir-future", "damaged-partition-metadata-garbage", "damaged-quorum-state-garbage"];

#[test]
fn a_corrupt_directory_matches_kafkas_recovery_or_its_earlier_state() {
    let mut tables = packed::of_all("damaged", &DAMAGED);
    let base = tables.remove("damaged-base").expect("it has some");
    let files = node::files("damaged");
    let mut differ = Vec::new();
    for name in DAMAGED[1..].iter().filter(|name| all() || SHORT.contains(name)) {
        let own = files
            .iter()
            .filter_map(|(path, packed)| Some((path.strip_prefix(name).ok()?.to_path_buf(), packed.clone())));
        let kafkas = tables.remove(*name).filter(|tables| tables.get("offsets").is_some());
        let has_started = kafkas.is_some();
        let mut expected = kafkas.unwrap_or_else(|| base.clone());
        expected.take_settings(&base);
        let holes = HOLES.iter().find(|(of, _)| of == name).map_or(&[][..], |(_, holes)| holes);
        for row in differences(&own.collect(), &expected, &[], holes) {
            let (sign, row) = row.split_at(2);
            let (table, columns) = row.split_once(": ").expect("a table and its row");
            let was_there = base.get(table).is_some_and(|rows| rows.iter().any(|row| row == columns));
            // In these tables each of Kafka's rows has a counterpart from Corelog, which is checked instead.
            let on_response = sign == "- "
                && (has_started || was_there)
                && ["offsets", "times", "records"].contains(&table);
            let row = format!("{name} {row}");
            if !(on_response || OTHERWISE.contains(&&*row) || sign == "+ " && was_there) {
                differ.push(format!("{sign}{row}"));
            }
        }
    }
    assert!(differ.is_empty(), "- Kafka's, + ours:\n{}", differ.join("\n"));
}
