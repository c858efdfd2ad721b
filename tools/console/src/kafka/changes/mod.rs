//! The routes that change the cluster, and the fields of their JSON bodies.
//!
//! Invariant: a destructive change is rejected unless the request body has the resource's name, which the
//! user typed as confirmation.

pub mod acls;
mod configs;
pub mod dead_letter;
pub mod groups;
pub mod maintenance;
pub mod produce;
pub mod quotas;
pub mod replication;
pub mod resend;
pub mod reset;
pub mod schemas;
pub mod topics;
pub mod users;

use super::context::check_name;
use crate::call::{Failure, Kind};
use kafka_client::admin::offsets::{PartitionName, shown};
use kafka_client::failure::Exception;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// `None` for a field that is missing or null.
fn optional<'a, T>(
    body: &'a Value,
    field: &str,
    expected: &str,
    read: impl FnOnce(&'a Value) -> Option<T>,
) -> Result<Option<T>, Failure> {
    let value = body.get(field).filter(|value| !value.is_null());
    value
        .map(|value| read(value).ok_or_else(|| Failure::invalid(format!("{field} must be {expected}."))))
        .transpose()
}

fn required<T>(field: &str, value: Option<T>) -> Result<T, Failure> {
    value.ok_or_else(|| Failure::invalid(format!("The field {field} is missing.")))
}

fn name<'a>(body: &'a Value, field: &str) -> Result<&'a str, Failure> {
    let name = required(field, optional(body, field, "a string", Value::as_str)?)?;
    check_name(field, name).map(|()| name)
}

/// Rejects a name to be stored that has a paste's padding, since no client would have that name. The page
/// trims the same characters, in `web/app/lib/text.js`.
fn check_unpadded(name: &str) -> Result<(), Failure> {
    let marks = "\u{61c}\u{200b}\u{200e}\u{200f}\u{2060}\u{2066}\u{2067}\u{2068}\u{2069}\u{feff}";
    let is_padding = |c: char| {
        matches!(c, '\u{202a}'..='\u{202e}') || marks.contains(c) || c.is_whitespace() || c.is_control()
    };
    if name.starts_with(is_padding) || name.ends_with(is_padding) {
        return Err(Failure::invalid(format!("Remove the space at the start or end of \"{name:.300}\".")));
    }
    Ok(())
}

/// Numbers with commas or spaces between them.
fn partitions(list: &str) -> Result<BTreeSet<i32>, Failure> {
    let words = list.split(',').flat_map(str::split_whitespace);
    let indexes = words.map(str::parse).collect::<Result<BTreeSet<_>, _>>().ok().filter(|it| !it.is_empty());
    indexes.ok_or_else(|| Failure::invalid("Partitions must be numbers, separated by commas or spaces."))
}

/// The one of `allowed` that `value` names.
fn one_of<T: Copy>(
    what: &str,
    value: &Value,
    allowed: &[T],
    name_of: fn(T) -> &'static str,
) -> Result<T, Failure> {
    allowed.iter().copied().find(|one| value.as_str() == Some(name_of(*one))).ok_or_else(|| {
        let names: Vec<&str> = allowed.iter().copied().map(name_of).collect();
        Failure::invalid(format!("{what} must be one of: {}.", names.join(", ")))
    })
}

/// An integer from `min` to `max`.
fn integer<T: TryFrom<i64> + Into<i64>>(
    body: &Value,
    field: &str,
    min: T,
    max: T,
) -> Result<Option<T>, Failure> {
    let min = min.into();
    let max = max.into();
    optional(body, field, &format!("an integer from {min} to {max}"), |value| {
        value.as_i64().filter(|number| (min..=max).contains(number))?.try_into().ok()
    })
}

fn confirm(body: &Value, what: &str, name: &str) -> Result<(), Failure> {
    if body.get("confirm").and_then(Value::as_str) == Some(name) {
        return Ok(());
    }
    Err(Failure::invalid(format!("Type the {what} exactly to confirm this change.")))
}

/// The result of a request for `count` partitions, each of which is accepted or rejected on its own.
fn all_applied(count: usize, mut errors: BTreeMap<PartitionName, Exception>) -> Result<(), Failure> {
    let failed = errors.len();
    let Some((name, exception)) = errors.pop_first() else { return Ok(()) };
    let failure = Failure::from(exception);
    if failed == count {
        return Err(failure);
    }
    let name = shown(&name);
    Err(failure
        .noting(&format!("{failed} of {count} partitions failed, such as {name}. The others changed.")))
}

/// Waits briefly until this node's metadata has the change, so that the next page shows it. The change holds
/// either way.
fn wait_until(mut is_visible: impl FnMut() -> Result<bool, Failure>) {
    let deadline = Instant::now() + Duration::from_secs(2);
    while !is_visible().unwrap_or_else(|failure| failure.kind != Kind::NotFound) && Instant::now() < deadline
    {
        std::thread::sleep(Duration::from_millis(20));
    }
}
