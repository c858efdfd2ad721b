//! The read-only part of Jolokia's protocol: `read`, `search`, `list` and `version`, by GET and POST, single
//! and bulk.
//!
//! Telegraf, Metricbeat and Zabbix use it. Names and attributes are those of Kafka's MBeans. The processing
//! parameters `ignoreErrors`, `canonicalNaming`, `includeRequest` and, for `list`, `maxDepth` are read from
//! the query and from a request's `config`, over the defaults of the port.
//!
//! A request's error is reported in the response body, with HTTP status 200.

use crate::metrics::bean::{self, KeyOrder, Pattern};
use crate::metrics::history::History;
use crate::metrics::mbeans::filter::Filter;
use crate::metrics::mbeans::{self, Datum};
use crate::metrics::table::TABLE;
use crate::view::{Parts, View};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Bounds a bulk request.
const REQUESTS_MAX: usize = 1_000;
/// A request's bean name and attributes are bounded, because every series is matched against them.
const BEAN_SIZE_MAX: usize = 1_000;
const ATTRIBUTES_MAX: usize = 100;

/// One request with its processing parameters.
#[derive(Clone, PartialEq, Debug)]
pub struct Call {
    pub operation: Operation,
    options: Options,
}

/// Jolokia's processing parameters.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub struct Options {
    /// `ignoreErrors`: a missing attribute among several becomes an error text instead of failing the
    /// request.
    ignores_errors: bool,
    /// `canonicalNaming`
    order: KeyOrder,
    /// `includeRequest=false`
    omits_request: bool,
    /// `maxDepth`: levels of a `list` response; 0 for all.
    depth_max: usize,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Operation {
    Version,
    /// The metadata of beans; `path` selects a domain, then a bean, then a part of its metadata.
    List {
        path: Vec<String>,
    },
    /// Lists the beans that match a pattern.
    Search {
        bean: String,
    },
    /// Reads attributes of beans. `path` selects a part of a composite value.
    Read {
        bean: String,
        attributes: Attributes,
        path: Vec<String>,
    },
}

#[derive(Clone, PartialEq, Debug)]
pub enum Attributes {
    All,
    One(String),
    Some(Vec<String>),
}

/// The status, the Java exception class and the message.
pub type RequestError = (u16, &'static str, String);

/// Parses a GET request: the path after `/jolokia/`, or the query parameter `p` in its place.
pub fn of_get(path: &str, query: &str, defaults: Options) -> Result<Call, RequestError> {
    let operation = match parameters(query).find(|(name, _)| *name == "p") {
        Some((_, path)) => of_parts(split(&path)),
        None => of_path(path),
    };
    Ok(Call { operation: operation?, options: defaults.with(query) })
}

fn of_path(path: &str) -> Result<Operation, RequestError> {
    // URL encoders also encode Jolokia's escape character. An encoded slash does not separate parts.
    of_parts(split(&path.replace("%21", "!")).iter().map(|part| percent_decoded(part)).collect())
}

fn of_parts(parts: Vec<String>) -> Result<Operation, RequestError> {
    let mut parts = parts.into_iter();
    let operation = match parts.next().map(|kind| kind.to_ascii_lowercase()).as_deref() {
        None | Some("" | "version") => Ok(Operation::Version),
        Some("list") => Ok(Operation::List { path: parts.collect() }),
        Some("search") => Ok(Operation::Search { bean: parts.next().ok_or_else(no_bean)? }),
        Some("read") => {
            let bean = parts.next().ok_or_else(no_bean)?;
            let attributes = match parts.next().as_deref() {
                None | Some("*") => Attributes::All,
                Some(text) => Attributes::of_text(text),
            };
            Ok(Operation::Read { bean, attributes, path: parts.collect() })
        }
        Some(other) => Err(unsupported(other)),
    };
    operation.and_then(Operation::bounded)
}

/// Reads a body: one request or a list of them.
pub fn of_body(
    body: &[u8],
    query: &str,
    defaults: Options,
) -> Result<(Vec<Result<Call, RequestError>>, bool), RequestError> {
    let wrong = |why: String| (400, "java.lang.IllegalArgumentException", why);
    let defaults = defaults.with(query);
    let call = |request: &Value| {
        let mut options = defaults;
        for (name, value) in request["config"].as_object().into_iter().flatten() {
            options.set(name, &value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        }
        Ok(Call { operation: of_json(request)?, options })
    };
    match serde_json::from_slice(body) {
        Ok(Value::Array(all)) if all.len() <= REQUESTS_MAX => Ok((all.iter().map(call).collect(), true)),
        Ok(Value::Array(_)) => Err(wrong(format!("More than {REQUESTS_MAX} requests"))),
        Ok(one) => Ok((vec![call(&one)], false)),
        Err(error) => Err(wrong(format!("Invalid JSON request: {error}"))),
    }
}

fn of_json(request: &Value) -> Result<Operation, RequestError> {
    let text = |key: &str| request[key].as_str().map(str::to_owned);
    let of_type = text("type").unwrap_or_default().to_ascii_lowercase();
    let path = text("path").map_or_else(Vec::new, |path| split(&path));
    let operation = match of_type.as_str() {
        "version" => Ok(Operation::Version),
        "list" => Ok(Operation::List { path }),
        "search" => Ok(Operation::Search { bean: text("mbean").ok_or_else(no_bean)? }),
        "read" => {
            let attributes = match &request["attribute"] {
                Value::String(text) => Attributes::of_text(text),
                Value::Array(some) => Attributes::of_list(some.iter().filter_map(Value::as_str)),
                _ => Attributes::All,
            };
            Ok(Operation::Read { bean: text("mbean").ok_or_else(no_bean)?, attributes, path })
        }
        other => Err(unsupported(other)),
    };
    operation.and_then(Operation::bounded)
}

impl Attributes {
    /// One name, or several with commas between them.
    fn of_text(text: &str) -> Self {
        if text.contains(',') || text.trim().is_empty() {
            Self::of_list(text.split(','))
        } else {
            Self::One(text.to_owned())
        }
    }

    fn of_list<'a>(names: impl Iterator<Item = &'a str>) -> Self {
        let names: Vec<String> = names.filter(|name| !name.trim().is_empty()).map(str::to_owned).collect();
        if names.is_empty() { Self::All } else { Self::Some(names) }
    }
}

impl Options {
    fn with(mut self, query: &str) -> Options {
        parameters(query).for_each(|(name, value)| self.set(name, &value));
        self
    }

    /// Ignores the parameters that have no meaning here, such as `serializeException`.
    pub fn set(&mut self, name: &str, value: &str) {
        let is_on = matches!(&*value.to_ascii_lowercase(), "true" | "yes" | "on" | "1");
        match name {
            "ignoreErrors" => self.ignores_errors = is_on,
            "canonicalNaming" => self.order = if is_on { KeyOrder::Canonical } else { KeyOrder::Given },
            "includeRequest" => self.omits_request = !is_on,
            "maxDepth" => self.depth_max = value.parse().unwrap_or(0),
            _ => {}
        }
    }
}

fn parameters(query: &str) -> impl Iterator<Item = (&str, String)> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name, percent_decoded(&value.replace('+', " "))))
}

impl Operation {
    /// Rejects a request that would be expensive to match.
    fn bounded(self) -> Result<Operation, RequestError> {
        let (size, count) = match &self {
            Operation::Version => (0, 0),
            Operation::List { path } => (listed(path).len(), 0),
            Operation::Search { bean } => (bean.len(), 0),
            Operation::Read { bean, attributes: Attributes::Some(some), .. } => (bean.len(), some.len()),
            Operation::Read { bean, .. } => (bean.len(), 1),
        };
        if size > BEAN_SIZE_MAX || count > ATTRIBUTES_MAX {
            let why =
                format!("More than {BEAN_SIZE_MAX} bytes of a name, or than {ATTRIBUTES_MAX} attributes");
            return Err((400, "java.lang.IllegalArgumentException", why));
        }
        Ok(self)
    }

    /// The parts of the view that the request needs.
    pub fn parts(&self) -> Parts {
        let bean = match self {
            Operation::Version => return Parts::default(),
            Operation::List { path } => &listed(path),
            Operation::Search { bean } | Operation::Read { bean, .. } => bean,
        };
        let pattern = Pattern::of(bean);
        let wanted = TABLE.iter().filter(|metric| pattern.may_match(metric));
        wanted.fold(Parts::default(), |parts, metric| parts.and(metric.parts))
    }
}

impl Call {
    /// Builds the response.
    pub fn response(&self, view: &View, history: &History, filter: &Filter) -> Value {
        let find = |pattern: &str| beans(pattern, self.options.order, view, history, filter);
        let result = match &self.operation {
            Operation::Version => Ok(version()),
            Operation::List { path } => list(find(&listed(path)), path, self.options.depth_max),
            Operation::Search { bean } => Ok(find(bean).into_keys().collect()),
            Operation::Read { bean, attributes, path } => {
                read(bean, find(bean), attributes, self.options).and_then(|value| select(value, path))
            }
        };
        match result {
            Ok(value) => {
                let mut response = json!({ "timestamp": now(), "status": 200 });
                response["value"] = value;
                self.repeat_in(&mut response);
                response
            }
            Err(rejection) => error_response(Some(self), &rejection),
        }
    }

    fn repeat_in(&self, response: &mut Value) {
        if self.options.omits_request {
            return;
        }
        let named = |name: &str| bean::reordered(name, self.options.order);
        let (mut request, path) = match &self.operation {
            Operation::Version => (json!({ "type": "version" }), &[][..]),
            Operation::List { path } => (json!({ "type": "list" }), &path[..]),
            Operation::Search { bean } => (json!({ "type": "search", "mbean": named(bean) }), &[][..]),
            Operation::Read { bean, attributes, path } => {
                let mut request = json!({ "type": "read", "mbean": named(bean) });
                match attributes {
                    Attributes::All => {}
                    Attributes::One(one) => request["attribute"] = json!(one),
                    Attributes::Some(some) => request["attribute"] = json!(some),
                }
                (request, &path[..])
            }
        };
        if !path.is_empty() {
            let escaped = path.iter().map(|part| part.replace('!', "!!").replace('/', "!/"));
            request["path"] = json!(escaped.collect::<Vec<_>>().join("/"));
        }
        response["request"] = request;
    }
}

pub fn error_response(call: Option<&Call>, (status, class, why): &RequestError) -> Value {
    let mut response = json!({ "status": status, "error_type": class, "error": format!("{class} : {why}") });
    response["timestamp"] = json!(now());
    if let Some(call) = call {
        call.repeat_in(&mut response);
    }
    response
}

fn version() -> Value {
    json!({
        "agent": env!("CARGO_PKG_VERSION"),
        "protocol": "7.2",
        "info": { "product": "corelog", "vendor": "Corelog", "version": env!("CARGO_PKG_VERSION") },
        "config": {},
    })
}

/// The attributes of beans, by the beans' names.
type Beans = BTreeMap<String, Map<String, Value>>;

/// The pattern of the beans that the path of a `list` selects.
fn listed(path: &[String]) -> String {
    let part = |index: usize| path.get(index).map_or("*", String::as_str);
    format!("{}:{}", part(0), part(1))
}

fn list(found: Beans, path: &[String], depth_max: usize) -> Result<Value, RequestError> {
    // The path may have a bean's keys in another order than the response.
    let mut path = path.to_vec();
    if path.len() > 1 && !Pattern::of(&listed(&path)).has_wildcard() {
        let keys = found.keys().next().and_then(|name| name.split_once(':'));
        keys.into_iter().for_each(|(_, keys)| keys.clone_into(&mut path[1]));
    }
    let mut domains = Map::new();
    for (name, attributes) in found {
        let (domain, keys) = name.split_once(':').unwrap_or((&name, ""));
        let described = attributes.iter().map(|(name, value)| {
            let class = match value {
                Value::String(_) => "java.lang.String",
                Value::Number(number) if number.is_f64() => "double",
                Value::Number(_) => "long",
                _ => "javax.management.openmbean.CompositeData",
            };
            (name.clone(), json!({ "rw": false, "type": class, "desc": name }))
        });
        let bean = json!({ "attr": described.collect::<Map<_, _>>(), "desc": keys });
        let known = domains.entry(domain).or_insert_with(|| json!({}));
        known[keys] = bean;
    }
    let mut value = select(Value::Object(domains), &path)?;
    if depth_max > 0 {
        truncate(&mut value, depth_max);
    }
    Ok(value)
}

/// Replaces the objects below `depth` levels with 1, as Jolokia's `list` does.
fn truncate(value: &mut Value, depth: usize) {
    match value {
        Value::Object(_) if depth == 0 => *value = json!(1),
        Value::Object(all) => all.values_mut().for_each(|value| truncate(value, depth - 1)),
        _ => {}
    }
}

/// Follows an inner path. `*` keeps its level, with the entries in which the rest of the path exists.
fn select(mut value: Value, path: &[String]) -> Result<Value, RequestError> {
    let Some((part, rest)) = path.split_first() else { return Ok(value) };
    let missing = || (404, "java.lang.IllegalArgumentException", format!("Invalid path: {part}"));
    match value {
        Value::Object(all) if part == "*" => {
            let kept = all.into_iter().filter_map(|(name, value)| Some((name, select(value, rest).ok()?)));
            Some(kept.collect::<Map<_, _>>())
                .filter(|kept| !kept.is_empty())
                .map(Value::Object)
                .ok_or_else(missing)
        }
        _ => select(value.get_mut(part).map(Value::take).ok_or_else(missing)?, rest),
    }
}

fn read(bean: &str, found: Beans, attributes: &Attributes, options: Options) -> Result<Value, RequestError> {
    let of_one = |all: &Map<String, Value>, name: &str| -> Result<Value, RequestError> {
        let missing =
            || (404, "javax.management.AttributeNotFoundException", format!("No such attribute: {name}"));
        all.get(name).cloned().ok_or_else(missing)
    };
    let name = || bean::reordered(bean, options.order);
    if !Pattern::of(bean).has_wildcard() {
        let missing = || (404, "javax.management.InstanceNotFoundException", name());
        let all = found.into_values().next().ok_or_else(missing)?;
        return match attributes {
            Attributes::All => Ok(Value::Object(all)),
            Attributes::One(one) => of_one(&all, one),
            Attributes::Some(some) => {
                let values = some.iter().map(|one| match of_one(&all, one) {
                    Err((_, class, why)) if options.ignores_errors => {
                        Ok((one.clone(), json!(format!("ERROR: {why} (class {class})"))))
                    }
                    value => Ok((one.clone(), value?)),
                });
                values.collect::<Result<_, RequestError>>().map(Value::Object)
            }
        };
    }
    let wanted = |name: &String| match attributes {
        Attributes::All => true,
        Attributes::One(one) => one == name,
        Attributes::Some(some) => some.contains(name),
    };
    let mut all = Map::new();
    for (name, attributes) in found {
        let some: Map<_, _> = attributes.into_iter().filter(|(name, _)| wanted(name)).collect();
        if !some.is_empty() {
            all.insert(name, Value::Object(some));
        }
    }
    if all.is_empty() {
        let why = format!("No MBean with pattern {} found", name());
        return Err((404, "javax.management.InstanceNotFoundException", why));
    }
    Ok(Value::Object(all))
}

/// The beans that match a pattern, with all their attributes.
fn beans(pattern: &str, order: KeyOrder, view: &View, history: &History, filter: &Filter) -> Beans {
    let mut found = Beans::new();
    let pattern = Pattern::of(pattern);
    for metric in TABLE.iter().filter(|metric| pattern.may_match(metric)) {
        let is_wanted = |domain: &str, keys: &[(&str, &str)]| {
            pattern.matches(domain, keys) && filter.allows(domain, keys)
        };
        mbeans::read(metric, view, history, is_wanted, &mut |domain, keys, attributes| {
            let attributes = attributes.into_iter().map(|(name, value)| (name.to_owned(), plain(value)));
            found.entry(bean::name(domain, keys, order)).or_default().extend(attributes);
        });
    }
    found
}

fn plain(value: Datum) -> Value {
    match value {
        Datum::Byte(number) => json!(number),
        Datum::Short(number) => json!(number),
        Datum::Int(number) => json!(number),
        Datum::Long(number) => json!(number),
        Datum::Double(number) => json!(number),
        Datum::Text(text) => json!(text),
        Datum::TimeUnit(unit) => json!(unit),
        Datum::Usage(used) => Value::from_iter(Datum::usage_items(used)),
    }
}

/// Splits a path; `!` escapes the next character. Slashes at either end are ignored.
fn split(path: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut chars = path.trim_start_matches('/').chars();
    while let Some(c) = chars.next() {
        let last = parts.last_mut().expect("the list starts with one part");
        match c {
            '!' => last.extend(chars.next()),
            '/' => parts.push(String::new()),
            c => last.push(c),
        }
    }
    while parts.pop_if(|part| part.is_empty()).is_some() {}
    parts
}

fn percent_decoded(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn no_bean() -> RequestError {
    (400, "java.lang.IllegalArgumentException", "No MBean name given".to_owned())
}

fn unsupported(what: &str) -> RequestError {
    (400, "java.lang.IllegalArgumentException", format!("No type with name '{what}' exists"))
}

/// The Unix time in seconds, Jolokia's unit.
fn now() -> i64 {
    crate::os::wall_clock().0 / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_is_split_at_unescaped_slashes() {
        let read = |bean: &str, attributes, path: &[&str]| {
            let path = path.iter().map(|part| (*part).to_owned()).collect();
            Ok(Operation::Read { bean: bean.to_owned(), attributes, path })
        };
        assert_eq!(of_path(""), Ok(Operation::Version));
        assert_eq!(of_path("read/a:b=c"), read("a:b=c", Attributes::All, &[]));
        let one = Attributes::One("HeapMemoryUsage".to_owned());
        assert_eq!(of_path("read/a:b=%63/HeapMemoryUsage/used"), read("a:b=c", one, &["used"]));
        let dir = "kafka.log:type=LogManager,name=LogDirectoryOffline,logDirectory=";
        let value = Attributes::One("Value".to_owned());
        assert_eq!(of_path(&format!("read/{dir}!/tmp!/x/Value")), read(&format!("{dir}/tmp/x"), value, &[]));
        assert!(of_path("exec/a:b=c/gc").is_err(), "exec is unsupported");
    }

    #[test]
    fn get_requests_may_be_url_encoded_or_in_the_query() {
        let expected = of_path("read/a:dir=!\"!/x!\"/Value");
        assert!(matches!(&expected, Ok(Operation::Read { bean, .. }) if bean == "a:dir=\"/x\""));
        for (path, query) in [
            ("read/a:dir=%21%22%21/x%21%22/Value/", ""),
            ("read/a:dir=%22%2Fx%22/Value", "ignoreErrors=true"),
            ("", "maxDepth=2&p=%2Fread%2Fa%3Adir%3D%22!%2Fx%22%2FValue"),
        ] {
            assert_eq!(
                of_get(path, query, Options::default()).map(|call| call.operation),
                expected,
                "{path}?{query}"
            );
        }
    }

    #[test]
    fn attribute_of_a_post_may_be_empty_or_have_commas() {
        let both = Attributes::Some(vec!["Count".to_owned(), "MeanRate".to_owned()]);
        for (attribute, attributes) in [
            (json!(""), Attributes::All),
            (json!([" "]), Attributes::All),
            (json!("Count,MeanRate"), both.clone()),
            (json!(["Count", "", "MeanRate"]), both),
        ] {
            let read = of_json(&json!({ "type": "read", "mbean": "a:b=c", "attribute": attribute }));
            assert_eq!(read, Ok(Operation::Read { bean: "a:b=c".to_owned(), attributes, path: Vec::new() }));
        }
    }

    fn example() -> Beans {
        let attributes = |value: Value| value.as_object().expect("an object").clone();
        Beans::from([
            ("a:name=x,type=T".to_owned(), attributes(json!({ "Value": 1, "Usage": { "used": 5 } }))),
            ("b:name=y,type=T".to_owned(), attributes(json!({ "Value": 2 }))),
        ])
    }

    #[test]
    fn ignore_errors_keeps_the_attributes_that_exist() {
        let body = r#"[{"type":"read","mbean":"a:name=x,type=T","attribute":["Value","Absent"]},
            {"type":"read","mbean":"a:name=x,type=T","attribute":["Value","Absent"],"config":{"ignoreErrors":false}}]"#;
        let (calls, _) =
            of_body(body.as_bytes(), "ignoreErrors=true", Options::default()).expect("valid JSON");
        let result = |index: usize| {
            let Ok(Call { operation: Operation::Read { bean, attributes, .. }, options }) = &calls[index]
            else {
                panic!()
            };
            read(bean, example(), attributes, *options)
        };
        let absent = "ERROR: No such attribute: Absent (class javax.management.AttributeNotFoundException)";
        assert_eq!(result(0), Ok(json!({ "Value": 1, "Absent": absent })));
        assert!(result(1).is_err_and(|(status, ..)| status == 404));
    }

    #[test]
    fn list_is_narrowed_by_its_path_and_by_max_depth() {
        let listed = |path: &str, depth| list(example(), &split(path), depth).map_err(|(status, ..)| status);
        assert_eq!(listed("", 1), Ok(json!({ "a": 1, "b": 1 })));
        assert_eq!(listed("", 2), Ok(json!({ "a": { "name=x,type=T": 1 }, "b": { "name=y,type=T": 1 } })));
        assert_eq!(listed("b", 1), Ok(json!({ "name=y,type=T": 1 })));
        assert_eq!(listed("a/type=T,name=x/attr/Value/type", 0), Ok(json!("long")));
        assert_eq!(listed("c", 0), Err(404));
    }

    #[test]
    fn a_wildcard_in_a_jolokia_inner_path_keeps_its_nesting_level_in_the_result() {
        let all = read("*:*", example(), &Attributes::All, Options::default()).expect("two beans");
        assert_eq!(select(all, &split("*/*/used")), Ok(json!({ "a:name=x,type=T": { "Usage": 5 } })));
    }

    /// Pattern matching blocks all other HTTP requests, so its input must be bounded.
    #[test]
    fn oversized_patterns_and_attribute_lists_are_rejected() {
        let long = format!("*:*{}", ",*".repeat(500));
        let many = "a,".repeat(101);
        let all: Vec<&str> = many.split(',').collect();
        for request in [
            json!({ "type": "read", "mbean": long }),
            json!({ "type": "search", "mbean": long }),
            json!({ "type": "read", "mbean": "*:*", "attribute": all }),
        ] {
            assert!(of_json(&request).is_err_and(|(status, ..)| status == 400));
        }
        assert!(of_path(&format!("search/{long}")).is_err());
        assert!(of_path(&format!("read/*:*/{many}")).is_err());
        assert!(of_json(&json!({ "type": "read", "mbean": "*:*", "attribute": ["Count", "Value"] })).is_ok());
    }
}
