//! The JSON format of a reassignment plan: the brokers and log directories of each partition's replicas.

use super::offsets::{PartitionName, shown};
use crate::failure::{ErrorKind, Exception};
use crate::json::{self, quoted};
use serde_json::Value;
use std::collections::BTreeMap;

/// The brokers of each partition.
pub type Assignment = BTreeMap<PartitionName, Vec<i32>>;

/// A broker id, a topic and a partition index.
pub type Replica = (i32, String, i32);

/// Log directories of replicas, where one is named.
pub type Dirs = BTreeMap<Replica, String>;

/// An unvalidated plan in file order. It may list a partition twice.
pub type Raw = (Vec<(PartitionName, Vec<i32>)>, Dirs);

pub const FIELDS: [&str; 5] = ["partitions", "topic", "partition", "replicas", "log_dirs"];

/// Lets the broker choose the log directory.
const ANY: &str = "any";

pub fn decode(file: &Value) -> Result<Raw, Exception> {
    json::check_version(file)?;
    let mut partitions = Vec::new();
    let mut dirs = Dirs::new();
    let none = Value::Array(Vec::new());
    for row in json::elements(file.get("partitions").unwrap_or(&none))? {
        let name = (json::text(row, "topic")?, json::int(row, "partition")?);
        let replicas = json::ints(row, "replicas")?;
        let paths = match row.get("log_dirs") {
            None => vec![ANY.to_owned(); replicas.len()],
            Some(_) => json::texts(row, "log_dirs")?,
        };
        if replicas.len() != paths.len() {
            return Err(Exception::new(
                ErrorKind::CommandFailed,
                format!(
                    "Size of replicas list {replicas:?} is different from size of log dirs list [{}] for partition {}",
                    paths.join(", "),
                    shown(&name)
                ),
            ));
        }
        for (id, path) in replicas.iter().zip(paths).filter(|(_, path)| path != ANY) {
            dirs.insert((*id, name.0.clone(), name.1), path);
        }
        partitions.push((name, replicas));
    }
    Ok((partitions, dirs))
}

pub fn write(partitions: &Assignment, dirs: &Dirs) -> String {
    let row = |((topic, index), replicas): (&PartitionName, &Vec<i32>)| {
        let dir = |id: &i32| {
            let dir = dirs.get(&(*id, topic.clone(), *index));
            quoted(dir.map_or(ANY, String::as_str))
        };
        format!(
            "{{\"topic\":{},\"partition\":{index},\"replicas\":[{}],\"log_dirs\":[{}]}}",
            quoted(topic),
            joined(replicas),
            joined(replicas.iter().map(dir))
        )
    };
    format!("{{\"version\":1,\"partitions\":[{}]}}", joined(partitions.iter().map(row)))
}

pub fn joined<T: ToString>(parts: impl IntoIterator<Item = T>) -> String {
    parts.into_iter().map(|part| part.to_string()).collect::<Vec<_>>().join(",")
}
