//! Searching, ordering and paging of lists, and numbers that may be unknown.

use crate::api::lists;
use crate::call::{Call, Failure};

pub struct Page {
    skip: usize,
    limit: usize,
    /// In lower case.
    search: String,
    /// A search in double quotes, which matches only this name.
    exact: Option<String>,
    is_descending: bool,
}

impl Page {
    pub fn of(call: &Call) -> Result<Self, Failure> {
        let search = call.param("search").unwrap_or_default().trim();
        Ok(Self {
            skip: call.parsed("skip")?.unwrap_or(0),
            limit: call.parsed("limit")?.unwrap_or(100).min(1_000),
            search: search.to_lowercase(),
            exact: search.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).map(str::to_owned),
            is_descending: choice(call, "order", &["asc", "desc"])? == "desc",
        })
    }

    pub fn matches(&self, name: &str) -> bool {
        let contains = || self.search.is_empty() || name.to_lowercase().contains(&self.search);
        self.exact.as_ref().map_or_else(contains, |exact| exact == name)
    }

    /// The page of rows that are in ascending order.
    pub fn select<T>(&self, mut rows: Vec<T>) -> Vec<T> {
        if self.is_descending {
            rows.reverse();
        }
        rows.into_iter().skip(self.skip).take(self.limit).collect()
    }

    /// Like [`Self::select`], with each row as the response has it.
    pub fn rows<T, Row>(&self, rows: Vec<T>, row: impl FnMut(T) -> Row) -> lists::Page<Row> {
        lists::Page { total: rows.len(), rows: self.select(rows).into_iter().map(row).collect() }
    }
}

/// A parameter with a fixed set of values. The first is the default.
pub fn choice<'a>(call: &Call, name: &str, values: &[&'a str]) -> Result<&'a str, Failure> {
    let found = values.iter().find(|value| call.param(name).is_none_or(|given| given == **value));
    found.copied().ok_or_else(|| Failure::invalid(format!("{name} must be one of: {}.", values.join(", "))))
}

/// `None` for Kafka's -1.
pub fn known<T: Default + PartialOrd>(number: T) -> Option<T> {
    (number >= T::default()).then_some(number)
}

/// `None` if any is unknown.
pub fn sum(numbers: impl IntoIterator<Item = Option<i64>>) -> Option<i64> {
    numbers.into_iter().try_fold(0, |sum: i64, number| Some(sum.saturating_add(number?)))
}

/// `1 partition`, `2 partitions`.
pub fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
