//! The routes that change the cluster, and the fields of their JSON bodies.
//!
//! Invariant: a destructive change is rejected unless the request body has the resource's name, which the
//! user typed as confirmation.

mod dead_letter;
pub mod maintenance;
pub mod produce;
pub mod resend;
pub mod reset;
pub mod topics;

use super::context::check_name;
use crate::call::Failure;
use serde_json::Value;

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

/// An integer from `min` to `max`.
fn integer<T: TryFrom<i64> + Into<i64>>(
    body: &Value,
    field: &str,
    min: T,
    max: T,
) -> Result<Option<T>, Failure> {
    let (min, max) = (min.into(), max.into());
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
