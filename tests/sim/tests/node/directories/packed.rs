//! The tables that Kafka's tools produced for its directories, stored in `tests/data/NAME.zst`.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use super::tables::{Digest, Tables};

/// The compared tables, each with the indexes of its compared columns.
const KEPT: [(&str, &[usize]); 11] = [
    ("topics", &[0, 1, 2, 3, 4]),
    ("partitions", &[0, 1, 2, 3, 4]),
    ("offsets", &[0, 1, 2, 3, 4, 5, 6]),
    ("times", &[0, 1, 2, 3, 4]),
    ("producers", &[0, 1, 2, 3, 4, 5, 6, 7]),
    ("transactions", &[0, 1, 2, 3, 4, 5, 6]),
    ("group-list", &[0, 1, 2, 3]),
    ("groups", &[0, 2, 3, 4, 5, 6]),
    ("members", &[0, 1, 2, 3, 4, 5, 6, 7, 8]),
    ("dynamic-configs", &[0, 1, 2, 3, 4]),
    ("quotas", &[0, 1, 2]),
];

fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(format!("{name}.zst"))
}

/// Regenerates the packed tables on request, from one folder per directory.
fn record(name: &str, directories: &[&str]) {
    let Some(folder) = std::env::var_os("DIRECTORIES_FROM") else { return };
    let text = |directory: &&str| {
        let tables = read(&Path::new(&folder).join(format!("{directory}.expect")));
        format!("## {directory}\n{}", tables.text())
    };
    let text: String = directories.iter().map(text).collect();
    std::fs::write(data(name), zstd::encode_all(text.as_bytes(), 19).expect("it is text"))
        .expect("the folder of the data can be written to");
}

/// The tables of several directories, by their names.
pub fn of_all(name: &str, directories: &[&str]) -> BTreeMap<String, Tables> {
    record(name, directories);
    let packed = std::fs::read(data(name)).expect("part of the repository");
    let text = String::from_utf8(zstd::decode_all(&packed[..]).expect("a whole file")).expect("text");
    let mut all: BTreeMap<String, Tables> = BTreeMap::new();
    let mut directory = "";
    let mut table = "";
    for line in text.lines() {
        if let Some(name) = line.strip_prefix("### ") {
            table = name;
        } else if let Some(name) = line.strip_prefix("## ") {
            directory = name;
        } else {
            all.entry(directory.to_owned()).or_default().add(table, line.to_owned());
        }
    }
    all
}

/// The tables of one directory.
pub fn of(name: &str) -> Tables {
    of_all(name, &[name]).remove(name).expect("it has some")
}

/// Reads a folder of tables as they were written beside the golden directories.
fn read(folder: &Path) -> Tables {
    let rows = |name: &str| -> Vec<Vec<String>> {
        let plain = folder.join(format!("{name}.tsv"));
        let packed = folder.join(format!("{name}.tsv.gz"));
        let text = std::fs::read_to_string(plain).unwrap_or_else(|_| {
            let (mut text, Ok(file)) = (String::new(), std::fs::File::open(packed)) else {
                return String::new();
            };
            flate2::read::GzDecoder::new(file).read_to_string(&mut text).expect("text");
            text
        });
        text.lines().skip(1).map(|line| line.split('\t').map(str::to_owned).collect()).collect()
    };
    let mut tables = Tables::default();
    // All corrupted directories have the same properties.
    let properties = std::fs::read_to_string(folder.join("server.properties")).unwrap_or_default();
    properties.lines().for_each(|line| tables.add("server.properties", line.to_owned()));
    for (name, columns) in KEPT {
        for mut row in rows(name) {
            // A share-partition has no commit metadata; its lag is compared instead.
            if name == "groups" && row[1] == "Share" {
                row.swap(6, 7);
            }
            let row: Vec<String> = columns.iter().map(|column| short(&row[*column])).collect();
            tables.add(name, row.join("\t"));
        }
    }
    // The batch listing of a deliberately corrupted directory is of no use.
    let is_damaged = folder.to_string_lossy().contains("damaged-");
    // A partition is compared over the records that existed both when it was archived and when it was
    // described.
    let mut ends: BTreeMap<(String, String), i64> = BTreeMap::new();
    let mut starts = ends.clone();
    let mut batches: BTreeMap<(String, String), Vec<(i64, String)>> = BTreeMap::new();
    for row in rows("offsets") {
        let key = (row[0].clone(), row[1].clone());
        ends.insert(key.clone(), row[3].parse().unwrap_or(0));
        starts.insert(key, row[2].parse().unwrap_or(0));
    }
    for row in rows("batches") {
        let mut path = row[0].split('/').skip(1);
        let (Some(dir), Some(file)) = (path.next(), path.next()) else { continue };
        let Some((topic, partition)) = dir.rsplit_once('-').filter(|_| file.ends_with(".log")) else {
            continue;
        };
        let last: i64 = row[2].parse().expect("an offset");
        let columns = [1, 2, 3, 4, 5, 6, 7, 9, 10, 15, 16, 18].map(|column| &*row[column]);
        let of = batches.entry((topic.to_owned(), partition.to_owned())).or_default();
        of.push((last, columns.join(" ")));
    }
    for (key, start) in starts.iter().filter(|_| !is_damaged) {
        let mut of = batches.remove(key).unwrap_or_default();
        of.sort();
        let end = ends[key].min(of.last().map_or(0, |(last, _)| last + 1));
        ends.insert(key.clone(), end);
        let mut digest = Digest::default();
        of.iter().filter(|(last, _)| last >= start && *last < end).for_each(|(_, line)| digest.add(line));
        tables.add("batches", format!("{}\t{}\t{end}\t{}", key.0, key.1, digest.text()));
    }
    let mut records: BTreeMap<(String, String), Digest> = BTreeMap::new();
    // Without a dump from after the corruption, the earlier records between Kafka's offsets are expected.
    let is_unread = is_damaged && !folder.join("records.tsv.gz").exists();
    for row in rows(if is_unread { "../damaged-base.expect/records" } else { "records" }) {
        let key = (row[0].clone(), row[1].clone());
        let offset: i64 = row[2].parse().expect("an offset");
        if ends.get(&key).is_some_and(|end| (starts[&key]..*end).contains(&offset)) {
            let columns = [2, 5, 6, 7, 8, 9].map(|column| short(&row[column]));
            records.entry(key).or_default().add(&columns.join(" "));
        }
    }
    for (key, end) in &ends {
        let digest = records.get(key).copied().unwrap_or_default();
        tables.add("records", format!("{}\t{}\t{end}\t{}", key.0, key.1, digest.text()));
    }
    tables
}

/// The tables represent a long value by its hash and length. This keeps only the length.
fn short(text: &str) -> String {
    let parts = text.split(';').map(|part| {
        let (name, value) = part.split_once("sha256:").unwrap_or((part, ""));
        match value.split_once(':') {
            Some((_, len)) => format!("{name}long:{len}"),
            None => part.to_owned(),
        }
    });
    parts.collect::<Vec<_>>().join(";")
}
