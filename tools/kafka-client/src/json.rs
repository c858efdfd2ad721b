//! Reads JSON input files. Invalid input fails with the exceptions of Kafka's scripts.

use crate::failure::{ErrorKind, Exception};
use crate::files;
use crate::warning::{did_you_mean, warn};
use serde_json::Value;
use std::collections::BTreeSet;

/// Reads the object in a file and hands it to `decode`. Errors in its syntax or its types name the file.
///
/// Kafka skips text after the object, and fields other than those in `known`. Both get a warning here.
pub fn load<T>(
    path: &str,
    known: &[&str],
    decode: impl FnOnce(&Value) -> Result<T, Exception>,
) -> Result<T, Exception> {
    let unreadable =
        |cause| Exception::new(ErrorKind::Io, format!("Unable to read file {path}")).because(cause);
    let text = files::text(path).map_err(unreadable)?;
    let invalid = |why: String| {
        Exception::new(
            ErrorKind::OperationFailed,
            format!("The input string is not a valid JSON: {path}: {why}"),
        )
    };
    let mut values = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
    let root = values.next().ok_or_else(|| invalid("the file is empty".to_owned()))?;
    let root = root.map_err(|error| invalid(error.to_string()))?;
    let located = |exception: Exception| match exception.kind {
        ErrorKind::JsonMapping => {
            Exception::new(ErrorKind::JsonMapping, format!("{path}: {}", exception.message()))
        }
        _ => exception,
    };
    if !root.is_object() {
        return Err(located(Exception::new(
            ErrorKind::JsonMapping,
            format!("Expected JSON object, received {}", excerpt(&root)),
        )));
    }
    let decoded = decode(&root).map_err(located)?;
    let rest = text[values.byte_offset()..].trim_start();
    if !rest.is_empty() {
        let line = 1 + text[..text.len() - rest.len()].matches('\n').count();
        warn(&format!("{path}, line {line}: ignoring the text after the first JSON object."));
    }
    let rows =
        root.as_object().into_iter().flat_map(|root| root.values()).filter_map(Value::as_array).flatten();
    let names: BTreeSet<&String> =
        rows.chain([&root]).filter_map(Value::as_object).flat_map(|row| row.keys()).collect();
    for name in names.into_iter().filter(|name| *name != "version" && !known.contains(&name.as_str())) {
        warn(&format!("{path}: ignoring the field {name:?}.{}", did_you_mean(name, known.iter().copied())));
    }
    Ok(decoded)
}

/// Checks that a file's `version` is 1, or absent.
pub fn check_version(file: &Value) -> Result<(), Exception> {
    match if file.get("version").is_some() { int(file, "version")? } else { 1 } {
        1 => Ok(()),
        version => Err(Exception::new(
            ErrorKind::OperationFailed,
            format!("Not supported version field value {version}"),
        )),
    }
}

/// Enough of a value to find it in its file.
fn excerpt(value: &Value) -> String {
    value.to_string().chars().take(200).collect()
}

fn mismatch(what: &str, value: &Value) -> Exception {
    Exception::new(ErrorKind::JsonMapping, format!("Expected `{what}` value, received {}", excerpt(value)))
}

fn typed<T>(
    object: &Value,
    name: &str,
    what: &str,
    convert: fn(&Value) -> Option<T>,
) -> Result<T, Exception> {
    let value = field(object, name)?;
    convert(value).ok_or_else(|| {
        let why = format!(
            "Expected `{what}` value, received {} for `{name}` in {}",
            excerpt(value),
            excerpt(object)
        );
        Exception::new(ErrorKind::JsonMapping, why)
    })
}

fn as_int(value: &Value) -> Option<i32> {
    value.as_i64()?.try_into().ok()
}

fn as_text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

/// Returns a required field.
pub fn field<'a>(object: &'a Value, name: &str) -> Result<&'a Value, Exception> {
    let absent = || {
        Exception::new(
            ErrorKind::JsonMapping,
            format!("No such field exists: `{name}` in {}", excerpt(object)),
        )
    };
    object.get(name).ok_or_else(absent)
}

pub fn text(object: &Value, name: &str) -> Result<String, Exception> {
    typed(object, name, "String", as_text)
}

pub fn texts(object: &Value, name: &str) -> Result<Vec<String>, Exception> {
    typed(object, name, "List<String>", |list| list.as_array()?.iter().map(as_text).collect())
}

pub fn int(object: &Value, name: &str) -> Result<i32, Exception> {
    typed(object, name, "Integer", as_int)
}

pub fn ints(object: &Value, name: &str) -> Result<Vec<i32>, Exception> {
    typed(object, name, "List<Integer>", |list| list.as_array()?.iter().map(as_int).collect())
}

pub fn long(object: &Value, name: &str) -> Result<i64, Exception> {
    typed(object, name, "Long", Value::as_i64)
}

/// Returns the elements of an array. Any other value is an error.
pub fn elements(value: &Value) -> Result<&[Value], Exception> {
    value.as_array().map(Vec::as_slice).ok_or_else(|| mismatch("array", value))
}

/// Encodes text as a JSON string.
#[must_use]
pub fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::TempFile;
    use crate::warning;

    /// The field `a`, or the error, with the warnings.
    fn check(text: &str) -> String {
        let file = TempFile::new(text);
        let read = load(&file.path, &["a", "log_dirs"], |root| int(root, "a"));
        let read = read.map_or_else(|error| error.message().to_owned(), |a| a.to_string());
        format!("{read} {}", warning::take()).trim_end().replace(&file.path, "f")
    }

    #[test]
    fn unknown_fields_and_trailing_text_get_a_warning() {
        assert_eq!(check("\u{feff}{\"a\":1,\"version\":1}\r\n"), "1");
        assert_eq!(check("{\"a\":1}\n\n}"), "1 f, line 3: ignoring the text after the first JSON object.");
        assert_eq!(
            check("{\"a\":1,\"logdirs\":2}"),
            "1 f: ignoring the field \"logdirs\". Did you mean log_dirs?"
        );
    }

    #[test]
    fn json_errors_name_the_file_and_position() {
        assert!(check("{\"a\":[\n1,\n]}").ends_with("f: trailing comma at line 3 column 1"));
        assert!(check(" \n").ends_with("f: the file is empty"));
        assert_eq!(check("[{\"a\":1}]"), "f: Expected JSON object, received [{\"a\":1}]");
        assert_eq!(
            check("{\"a\":\"1\"}"),
            "f: Expected `Integer` value, received \"1\" for `a` in {\"a\":\"1\"}"
        );
    }
}
