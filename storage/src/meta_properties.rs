//! `meta.properties`: the cluster id, node id and directory id of a log directory.
//!
//! Version 1 is written, as by Kafka 4.4. Version 0 (`broker.id`) is also read. Directories of Kafka 3.6 and
//! older have no `directory.id`, and get one at the first start.

use chrono::{DateTime, Datelike, Timelike};
use protocol::{Timestamp, Uuid, properties};
use std::path::Path;

pub const FILE: &str = "meta.properties";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    pub cluster_id: String,
    pub node_id: i32,
    pub directory_id: Option<Uuid>,
}

impl MetaProperties {
    /// Reads the text of a file; the error is a reason without the file's name.
    pub fn decode(text: &[u8]) -> Result<MetaProperties, String> {
        let props = properties::into_props(properties::parse(text).map_err(|e| e.to_string())?);
        let get = |key: &str| props.get(key).map(|v| v.trim().to_string());
        let id_key = match get("version").as_deref() {
            Some("0") | None => "broker.id",
            Some("1") => "node.id",
            Some(other) => return Err(format!("Unknown meta.properties version number {other}")),
        };
        let node_id = get(id_key).ok_or_else(|| format!("Failed to find {id_key}"))?;
        let node_id = node_id.parse().map_err(|_| format!("Unable to read {id_key} as a base-10 number."))?;
        let directory_id = match get("directory.id") {
            None => None,
            Some(text) => {
                Some(Uuid::parse(&text).ok_or_else(|| format!("Unable to read directory.id {text}"))?)
            }
        };
        let cluster_id = get("cluster.id").ok_or("Failed to find cluster.id")?;
        Ok(MetaProperties { cluster_id, node_id, directory_id })
    }

    /// Checks that the directory belongs to this cluster and node. The errors are Kafka's.
    pub fn verify(&self, dir: &Path, cluster_id: &str, node_id: i32) -> Result<(), String> {
        if self.cluster_id != cluster_id {
            return Err(format!(
                "Invalid cluster.id in: {}. Expected {cluster_id}, but read {}",
                dir.join(FILE).display(),
                self.cluster_id
            ));
        }
        if self.node_id != node_id {
            return Err(format!(
                "Stored node id {} doesn't match previous node id {node_id} in {}. If you moved your data, make sure your \
                 configured node id matches. If you intend to create a new node, you should remove all data in your data \
                 directories.",
                self.node_id,
                dir.join(FILE).display()
            ));
        }
        Ok(())
    }

    /// The file's text as Kafka writes it, in the order of Java's hash table.
    pub fn encode(&self, now: Timestamp) -> Vec<u8> {
        let directory = self.directory_id.map_or_default(|id| format!("directory.id={id}\n"));
        format!(
            "#\n#{}\nnode.id={}\n{directory}version=1\n{}",
            java_date(now),
            self.node_id,
            properties::line("cluster.id", &self.cluster_id)
        )
        .into_bytes()
    }

    /// The text that `kafka-storage.sh info` prints.
    pub fn summary(&self) -> String {
        let directory = self.directory_id.map_or_default(|id| format!("directory.id={id}, "));
        format!("{{cluster.id={}, {directory}node.id={}, version=1}}", self.cluster_id, self.node_id)
    }
}

/// `Sun Nov 29 18:23:54 UTC 2026`.
fn java_date(now: Timestamp) -> String {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let time = DateTime::from_timestamp_millis(now.0).unwrap_or_default();
    let weekday = time.weekday();
    let month = MONTHS[time.month0() as usize];
    let day = time.day();
    let hour = time.hour();
    let minute = time.minute();
    let second = time.second();
    format!("{weekday} {month} {day:02} {hour:02}:{minute:02}:{second:02} UTC {}", time.year())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by Kafka 4.4.0.
    const KAFKAS: &str = "#\n#Sun Nov 29 18:23:54 UTC 2026\nnode.id=1\ndirectory.id=xCdxgSl_TaCROhMIr92rxA\nversion=1\n\
                          cluster.id=MkU3OEVBNTcwNTJENDM2Qk\n";

    #[test]
    fn kafkas_meta_properties_round_trips_byte_for_byte() {
        let meta = MetaProperties::decode(KAFKAS.as_bytes()).expect("good");
        assert_eq!((meta.node_id, meta.cluster_id.as_str()), (1, "MkU3OEVBNTcwNTJENDM2Qk"));
        assert_eq!(meta.encode(Timestamp(1_795_976_634_815)), KAFKAS.as_bytes());
        assert_eq!(
            meta.summary(),
            "{cluster.id=MkU3OEVBNTcwNTJENDM2Qk, directory.id=xCdxgSl_TaCROhMIr92rxA, node.id=1, version=1}"
        );
    }

    #[test]
    fn older_meta_properties_without_a_directory_id_are_accepted() {
        let meta = MetaProperties::decode(b"version=1\nnode.id=7\ncluster.id=x\n").expect("good");
        assert_eq!(meta.directory_id, None);
        assert_eq!(MetaProperties::decode(b"broker.id=3\ncluster.id=x\nversion=0").expect("good").node_id, 3);
    }

    #[test]
    fn missing_ids_and_unknown_versions_are_rejected() {
        for text in [
            "",
            "version=1\ncluster.id=x",
            "version=2\nnode.id=1\ncluster.id=x",
            "version=1\nnode.id=1",
            "version=1\nnode.id=x\ncluster.id=y",
        ] {
            MetaProperties::decode(text.as_bytes()).expect_err(text);
        }
    }

    #[test]
    fn java_escapes_and_separators_round_trip() {
        let meta = MetaProperties::decode(b"! note\n version : 1\nnode.id 7 \ncluster.id=a\\=b\\n\\u00e9\n")
            .unwrap();
        assert_eq!((meta.node_id, meta.cluster_id.as_str()), (7, "a=b\n\u{e9}"));
        assert_eq!(MetaProperties::decode(&meta.encode(Timestamp(0))), Ok(meta));
    }

    #[test]
    fn java_dates_handle_leap_years() {
        assert_eq!(java_date(Timestamp(0)), "Thu Jan 01 00:00:00 UTC 1970");
        assert_eq!(java_date(Timestamp(951_782_400_000)), "Tue Feb 29 00:00:00 UTC 2000");
        assert_eq!(java_date(Timestamp(4_107_542_399_999)), "Sun Feb 28 23:59:59 UTC 2100");
    }
}
