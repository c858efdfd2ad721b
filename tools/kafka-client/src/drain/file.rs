//! The file of a drain: a reassignment plan with the original replica order, the cluster id and the drained
//! brokers.
//!
//! A file of an earlier release is only the plan, and is accepted for any cluster.

use crate::admin::reassignment_plan::{self as plan, Assignment, Dirs};
use crate::failure::Exception;
use crate::json;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use storage::Disk;
use storage::jobs::disk::StdDisk;

#[derive(Debug, Default)]
pub struct DrainFile {
    pub orders: Assignment,
    pub cluster_id: Option<String>,
    /// More than one if several drains were given the same `--file`.
    pub brokers: BTreeSet<i32>,
    /// Whether all of `orders` was also saved in the cluster's dynamic configs when the file was written.
    pub is_recorded: bool,
}

impl DrainFile {
    pub fn read(path: &str) -> Result<Self, Exception> {
        json::load(path, &[&plan::FIELDS[..], &["cluster_id", "brokers", "recorded"]].concat(), |file| {
            let brokers = file.get("brokers").map(|_| json::ints(file, "brokers")).transpose()?;
            Ok(Self {
                orders: plan::decode(file)?.0.into_iter().collect(),
                cluster_id: file.get("cluster_id").map(|_| json::text(file, "cluster_id")).transpose()?,
                brokers: brokers.into_iter().flatten().collect(),
                is_recorded: file["recorded"] == true,
            })
        })
    }

    pub fn write(&self, path: &str) -> Result<(), Exception> {
        let mut file: Value =
            serde_json::from_str(&plan::write(&self.orders, &Dirs::new())).expect("a plan is JSON");
        if let Some(id) = &self.cluster_id {
            file["cluster_id"] = id.as_str().into();
        }
        file["brokers"] = self.brokers.iter().copied().collect();
        file["recorded"] = self.is_recorded.into();
        let written = StdDisk.write_atomic(&Path::new(".").join(path), file.to_string().as_bytes());
        written.map_err(|error| Exception::terse(format!("{path}: {error}")))
    }

    /// The id of the file's cluster, if that is not this one.
    pub fn other_cluster(&self, cluster_id: &str) -> Option<&str> {
        self.cluster_id.as_deref().filter(|id| *id != cluster_id)
    }
}
