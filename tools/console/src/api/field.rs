//! A field of a request's body. A wrong one does not fail the whole body, so its route can say what it must
//! be.

use crate::call::Failure;
use crate::kafka::check_name;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::ops::RangeInclusive;

/// The page sees it as a `T`. A field that the page may leave out is an `Option<Field<T>>`.
pub enum Field<T> {
    /// Also for `null`.
    Missing,
    Mistyped,
    Valid(T),
}

/// Reads a body into a struct of [`Field`]s. A body that is not an object has none of them.
pub fn read<Request: DeserializeOwned>(body: &Value) -> Request {
    let empty = Value::Object(Default::default());
    Request::deserialize(if body.is_object() { body } else { &empty }).expect("a field takes any value")
}

/// The field, or a missing one.
pub fn given<T>(field: Option<Field<T>>) -> Field<T> {
    field.unwrap_or(Field::Missing)
}

impl<T> Field<T> {
    pub fn valid(self) -> Option<T> {
        if let Self::Valid(value) = self { Some(value) } else { None }
    }

    /// `name` and `expected`, such as `a string`, are for the message.
    pub fn optional(self, name: &str, expected: &str) -> Result<Option<T>, Failure> {
        match self {
            Self::Mistyped => Err(Failure::invalid(format!("{name} must be {expected}."))),
            _ => Ok(self.valid()),
        }
    }

    pub fn required(self, name: &str, expected: &str) -> Result<T, Failure> {
        self.optional(name, expected)?.ok_or_else(|| missing(name))
    }
}

impl Field<String> {
    /// A string that fits the protocol.
    pub fn name(self, name: &str) -> Result<String, Failure> {
        let text = self.required(name, "a string")?;
        check_name(name, &text).map(|()| text)
    }

    /// Checks that the user has typed `name`, which is the `what` of the resource.
    pub fn confirm(self, what: &str, name: &str) -> Result<(), Failure> {
        if self.valid().is_some_and(|typed| typed == name) {
            return Ok(());
        }
        Err(Failure::invalid(format!("Type the {what} exactly to confirm this change.")))
    }
}

impl Field<i32> {
    pub fn within(self, name: &str, range: RangeInclusive<i32>) -> Result<Option<i32>, Failure> {
        let expected = format!("an integer from {} to {}", range.start(), range.end());
        match self {
            Self::Valid(number) if !range.contains(&number) => Self::Mistyped.optional(name, &expected),
            _ => self.optional(name, &expected),
        }
    }
}

pub fn missing(name: &str) -> Failure {
    Failure::invalid(format!("The field {name} is missing."))
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Field<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Ok(value) = Option::<Value>::deserialize(deserializer) else { return Ok(Self::Mistyped) };
        Ok(value.map_or(Self::Missing, |value| T::deserialize(value).map_or(Self::Mistyped, Self::Valid)))
    }
}

#[cfg(test)]
impl<T: ts_rs::TS + 'static> ts_rs::TS for Field<T> {
    type WithoutGenerics = Self;
    type OptionInnerType = Self;

    fn name(config: &ts_rs::Config) -> String {
        T::name(config)
    }

    fn inline(config: &ts_rs::Config) -> String {
        T::inline(config)
    }

    fn visit_generics(visitor: &mut impl ts_rs::TypeVisitor) {
        visitor.visit::<T>();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::records::Resend;
    use serde_json::json;

    #[test]
    fn a_wrong_field_is_named_in_its_error() {
        let errors = |body: Value| {
            let Resend { from, partition, .. } = read(&body);
            let errors = [from.name("from").err(), given(partition).within("partition", 0..=9).err()];
            errors.into_iter().flatten().map(|failure| failure.message).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(errors(json!({"from": "t", "partition": null, "other": 1})), "");
        assert_eq!(errors(json!(["t"])), "The field from is missing.");
        for partition in [json!(10), json!("1"), json!(1.5), json!(1_u64 << 40)] {
            let expected = "from must be a string. partition must be an integer from 0 to 9.";
            assert_eq!(errors(json!({"from": 7, "partition": partition})), expected);
        }
    }
}
