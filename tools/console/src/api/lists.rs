//! What the responses about the cluster share: pages of rows, warnings, and offsets.

use super::field::Field;
use serde::Serializer;
use serde::{Deserialize, Serialize};

/// A 64-bit integer in decimal. It is a string, because a JavaScript number cannot hold every one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(ts_rs::TS), ts(type = "string"))]
pub struct Int64(pub i64);

#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Page<Row> {
    pub rows: Vec<Row>,
    /// How many rows match, on all pages.
    pub total: usize,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(optional_fields)]
pub struct PageQuery {
    /// Rows to skip; 0 by default.
    pub skip: Option<usize>,
    /// 100 by default, 1,000 at most.
    pub limit: Option<usize>,
    /// Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name.
    pub search: Option<String>,
    pub order: Option<Order>,
}

#[cfg(test)]
#[derive(ts_rs::TS)]
#[ts(rename_all = "snake_case")]
pub enum Order {
    Asc,
    Desc,
}

/// Why a part of a response is missing.
#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Warning {
    pub kind: WarningKind,
    /// A whole sentence.
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum WarningKind {
    Denied,
    Unavailable,
    Unsupported,
    NotFound,
    Invalid,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct TopicPartitions {
    pub topic: String,
    pub partitions: Vec<i32>,
}

/// A response that says only that the change was made, or a request without parameters.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Empty {}

/// `confirm` is the name as the user typed it. The change is rejected if it differs.
#[derive(Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct ConfirmedName {
    pub name: Field<String>,
    pub confirm: Field<String>,
}

impl Serialize for Int64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}
