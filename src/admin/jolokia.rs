//! Jolokia's protocol, as far as it reads: `read`, `search`, `list` and `version`, by GET and by POST, alone and many at once.
//!
//! For those who speak JMX over HTTP (Telegraf, Metricbeat, Zabbix). Names and attributes are those of Kafka's MBeans. An answer has the
//! name of a bean with its keys in the order of the alphabet, as Jolokia's agent does.
//!
//! What is wrong with a request stands in its answer; the HTTP status is 200 all the same.

use crate::admin::history::{Before, History, QUANTILES, count_of};
use crate::admin::metric::{Kind, Metric, Value as Found, parts_of};
use crate::admin::table::TABLE;
use crate::admin::view::{Parts, View};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Requests in one body at most.
const REQUESTS_MAX: usize = 1_000;
/// Bytes in the name of a bean, and attributes that one request names: every series that the node has is compared with them.
const BEAN_SIZE_MAX: usize = 1_000;
const ATTRIBUTES_MAX: usize = 100;
/// Rates are over minutes: of how many, and the attribute.
const RATES: [(u64, &str); 3] = [(1, "OneMinuteRate"), (5, "FiveMinuteRate"), (15, "FifteenMinuteRate")];

/// What is asked.
#[derive(Clone, PartialEq, Debug)]
pub enum Ask {
    Version,
    List,
    /// Which beans there are.
    Search {
        bean: String,
    },
    /// What these attributes of beans are, or all; `path` leads into a value that has parts.
    Read {
        bean: String,
        attributes: Attributes,
        path: Vec<String>,
    },
}

/// Of a bean.
#[derive(Clone, PartialEq, Debug)]
pub enum Attributes {
    All,
    One(String),
    Some(Vec<String>),
}

/// Why there is no answer: the status, the class of Java's exception, and the words.
pub type Refusal = (u16, &'static str, String);

/// Reads what stands behind `/jolokia/`.
pub fn of_path(path: &str) -> Result<Ask, Refusal> {
    let mut parts = split(path).into_iter().map(|part| percent_decoded(&part));
    let ask = match parts.next().as_deref() {
        None | Some("" | "version") => Ok(Ask::Version),
        Some("list") => Ok(Ask::List),
        Some("search") => Ok(Ask::Search { bean: parts.next().ok_or_else(no_bean)? }),
        Some("read") => {
            let bean = parts.next().ok_or_else(no_bean)?;
            let attributes = match parts.next().as_deref() {
                None | Some("" | "*") => Attributes::All,
                Some(list) if list.contains(',') => {
                    Attributes::Some(list.split(',').map(str::to_owned).collect())
                }
                Some(one) => Attributes::One(one.to_owned()),
            };
            Ok(Ask::Read { bean, attributes, path: parts.collect() })
        }
        Some(other) => Err(unsupported(other)),
    };
    ask.and_then(Ask::bounded)
}

/// Reads a body: one request or a list of them.
pub fn of_body(body: &[u8]) -> Result<(Vec<Result<Ask, Refusal>>, bool), Refusal> {
    let wrong = |why: String| (400, "java.lang.IllegalArgumentException", why);
    match serde_json::from_slice(body) {
        Ok(Value::Array(all)) if all.len() <= REQUESTS_MAX => Ok((all.iter().map(of_json).collect(), true)),
        Ok(Value::Array(_)) => Err(wrong(format!("More than {REQUESTS_MAX} requests"))),
        Ok(one) => Ok((vec![of_json(&one)], false)),
        Err(error) => Err(wrong(format!("Invalid JSON request: {error}"))),
    }
}

fn of_json(request: &Value) -> Result<Ask, Refusal> {
    let text = |key: &str| request[key].as_str().map(str::to_owned);
    let of_type = text("type").unwrap_or_default().to_ascii_lowercase();
    let ask = match of_type.as_str() {
        "version" => Ok(Ask::Version),
        "list" => Ok(Ask::List),
        "search" => Ok(Ask::Search { bean: text("mbean").ok_or_else(no_bean)? }),
        "read" => {
            let attributes = match &request["attribute"] {
                Value::String(one) => Attributes::One(one.clone()),
                Value::Array(some) => {
                    Attributes::Some(some.iter().filter_map(Value::as_str).map(str::to_owned).collect())
                }
                _ => Attributes::All,
            };
            let path = text("path").map_or_else(Vec::new, |path| split(&path));
            Ok(Ask::Read { bean: text("mbean").ok_or_else(no_bean)?, attributes, path })
        }
        other => Err(unsupported(other)),
    };
    ask.and_then(Ask::bounded)
}

impl Ask {
    /// Refuses what would take long to be compared.
    fn bounded(self) -> Result<Ask, Refusal> {
        let (size, count) = match &self {
            Ask::Version | Ask::List => (0, 0),
            Ask::Search { bean } => (bean.len(), 0),
            Ask::Read { bean, attributes: Attributes::Some(some), .. } => (bean.len(), some.len()),
            Ask::Read { bean, .. } => (bean.len(), 1),
        };
        if size > BEAN_SIZE_MAX || count > ATTRIBUTES_MAX {
            let why =
                format!("More than {BEAN_SIZE_MAX} bytes of a name, or than {ATTRIBUTES_MAX} attributes");
            return Err((400, "java.lang.IllegalArgumentException", why));
        }
        Ok(self)
    }

    /// What of the node has to be looked at.
    pub fn parts(&self) -> Parts {
        let bean = match self {
            Ask::Version => return Parts::default(),
            Ask::List => "*:*",
            Ask::Search { bean } | Ask::Read { bean, .. } => bean,
        };
        let pattern = Pattern::of(bean);
        let wanted = TABLE.iter().filter(|metric| pattern.may_match(metric));
        wanted.fold(Parts::default(), |parts, metric| parts.and(metric.parts))
    }

    /// The whole answer.
    pub fn answer(&self, view: &View, history: &History) -> Value {
        let result = match self {
            Ask::Version => Ok(version()),
            Ask::List => Ok(list(view, history)),
            Ask::Search { bean } => Ok(beans(bean, view, history).into_keys().collect()),
            Ask::Read { bean, attributes, path } => read(bean, attributes, path, view, history),
        };
        match result {
            Ok(value) => {
                json!({ "request": self.repeated(), "value": value, "timestamp": now(), "status": 200 })
            }
            Err(refusal) => refused(Some(self), &refusal),
        }
    }

    fn repeated(&self) -> Value {
        match self {
            Ask::Version => json!({ "type": "version" }),
            Ask::List => json!({ "type": "list" }),
            Ask::Search { bean } => json!({ "type": "search", "mbean": canonical(bean) }),
            Ask::Read { bean, attributes, path } => {
                let mut request = json!({ "type": "read", "mbean": canonical(bean) });
                match attributes {
                    Attributes::All => {}
                    Attributes::One(one) => request["attribute"] = json!(one),
                    Attributes::Some(some) => request["attribute"] = json!(some),
                }
                if !path.is_empty() {
                    request["path"] = json!(path.join("/"));
                }
                request
            }
        }
    }
}

/// The answer to what cannot be answered.
pub fn refused(ask: Option<&Ask>, (status, class, why): &Refusal) -> Value {
    let mut answer = json!({ "status": status, "error_type": class, "error": format!("{class} : {why}") });
    answer["timestamp"] = json!(now());
    if let Some(ask) = ask {
        answer["request"] = ask.repeated();
    }
    answer
}

/// How many values there are in one.
pub fn size_of(value: &Value) -> usize {
    match value {
        Value::Object(all) => 1 + all.values().map(size_of).sum::<usize>(),
        Value::Array(all) => 1 + all.iter().map(size_of).sum::<usize>(),
        _ => 1,
    }
}

fn version() -> Value {
    json!({
        "agent": env!("CARGO_PKG_VERSION"),
        "protocol": "7.2",
        "info": { "product": "corelog", "vendor": "Corelog", "version": env!("CARGO_PKG_VERSION") },
        "config": {},
    })
}

fn list(view: &View, history: &History) -> Value {
    let mut domains = Map::new();
    for (name, attributes) in beans("*:*", view, history) {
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
    Value::Object(domains)
}

fn read(
    bean: &str,
    attributes: &Attributes,
    path: &[String],
    view: &View,
    history: &History,
) -> Result<Value, Refusal> {
    let of_one = |all: &Map<String, Value>, name: &str| -> Result<Value, Refusal> {
        let missing =
            || (404, "javax.management.AttributeNotFoundException", format!("No such attribute: {name}"));
        all.get(name).cloned().ok_or_else(missing)
    };
    let found = beans(bean, view, history);
    if !is_pattern(bean) {
        let missing = || (404, "javax.management.InstanceNotFoundException", canonical(bean));
        let all = found.into_values().next().ok_or_else(missing)?;
        let mut value = match attributes {
            Attributes::All => Value::Object(all),
            Attributes::One(one) => of_one(&all, one)?,
            Attributes::Some(some) => {
                let values = some.iter().map(|one| Ok((one.clone(), of_one(&all, one)?)));
                Value::Object(values.collect::<Result<_, Refusal>>()?)
            }
        };
        for part in path {
            let missing = || (404, "java.lang.IllegalArgumentException", format!("Invalid path: {part}"));
            value = value.get_mut(part).map(Value::take).ok_or_else(missing)?;
        }
        return Ok(value);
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
        let why = format!("No MBean with pattern {} found", canonical(bean));
        return Err((404, "javax.management.InstanceNotFoundException", why));
    }
    Ok(Value::Object(all))
}

/// The beans that a pattern means, by their names with sorted keys, and all their attributes.
fn beans(pattern: &str, view: &View, history: &History) -> BTreeMap<String, Map<String, Value>> {
    let mut found = BTreeMap::<String, Map<String, Value>>::new();
    let pattern = Pattern::of(pattern);
    for metric in TABLE.iter().filter(|metric| pattern.may_match(metric)) {
        let window = history.window_of(metric, view);
        let is_meter = matches!(metric.kind, Kind::Meter(_) | Kind::Timer(_));
        let rates = RATES.iter().filter(|_| is_meter).map(|(minutes, name)| {
            (*name, history.values_before(metric, view, Duration::from_secs(60 * minutes)))
        });
        let rates: Vec<(&str, Before)> = rates.collect();
        metric.values(view, &mut |stars, value| {
            let (domain, keys) = parts_of(metric.bean);
            let mut stars_left = stars.iter().copied();
            let keys: Vec<(&str, &str)> = keys
                .map(|(key, value)| (key, if value == "*" { stars_left.next().unwrap_or("") } else { value }))
                .collect();
            if !pattern.matches(domain, &keys) {
                return;
            }
            let attributes = found.entry(joined(domain, keys)).or_default();
            match (metric.kind, value) {
                (Kind::Meter(unit), value) => {
                    meter(attributes, view, &rates, stars, count_of(value), unit);
                }
                (Kind::Ratio, Found::Float(part)) => {
                    for name in ["MeanRate"].into_iter().chain(RATES.map(|(_, name)| name)) {
                        attributes.insert(name.to_owned(), json!(part));
                    }
                }
                (kind, Found::Spread(spread, scale)) => {
                    if let Kind::Timer(unit) = kind {
                        meter(attributes, view, &rates, stars, count_of(value), unit);
                    }
                    let new =
                        window.as_ref().map_or_else(|| spread.clone(), |window| window.new_in(stars, spread));
                    let (mean, deviation) = new.mean_and_deviation();
                    let mut put =
                        |name: &str, value: f64| attributes.insert(name.to_owned(), json!(value * scale));
                    QUANTILES.iter().for_each(|(part, name, _)| drop(put(name, new.quantile(*part))));
                    put("Min", new.quantile(0.0));
                    put("Max", new.quantile(1.0));
                    put("Mean", mean);
                    put("StdDev", deviation);
                    attributes.insert("Count".to_owned(), json!(spread.count()));
                }
                (_, value) => drop(attributes.insert(metric.attribute.to_owned(), plain(value))),
            }
        });
    }
    found
}

fn meter(
    attributes: &mut Map<String, Value>,
    view: &View,
    rates: &[(&str, Before)],
    stars: &[&str],
    count: i64,
    unit: &str,
) {
    for (name, before) in rates {
        attributes.insert((*name).to_owned(), json!(before.rate(stars, count, view.at)));
    }
    let mean = count as f64 / view.uptime().as_secs_f64().max(1e-3);
    attributes.insert("MeanRate".to_owned(), json!(mean));
    attributes.insert("Count".to_owned(), json!(count));
    attributes.insert("EventType".to_owned(), json!(unit));
    attributes.insert("RateUnit".to_owned(), json!("SECONDS"));
}

fn plain(value: Found<'_>) -> Value {
    match value {
        Found::Int(number) | Found::Scaled(number, _) => json!(number),
        Found::Float(number) => json!(number),
        Found::Word(word) => json!(word),
        Found::Usage(used) => json!({ "init": 0, "used": used, "committed": used, "max": -1 }),
        Found::Spread(spread, _) => json!(spread.count()),
    }
}

/// A pattern of JMX, taken apart once: the order of keys does not matter, and a star for a key stands for any others.
struct Pattern<'a> {
    domain: &'a str,
    keys: Vec<(&'a str, &'a str)>,
    /// There may be other keys.
    is_open: bool,
}

impl<'a> Pattern<'a> {
    fn of(bean: &'a str) -> Self {
        let (domain, keys) = parts_of(bean);
        let is_open = keys.clone().any(|(key, value)| key == "*" && value.is_empty());
        Self { domain, keys: keys.filter(|(key, _)| *key != "*").collect(), is_open }
    }

    /// Whether some beans of a metric may be meant.
    fn may_match(&self, metric: &Metric) -> bool {
        let (domain, keys) = parts_of(metric.bean);
        // A star of the metric may be anything, so it is as good as what the pattern has in its place.
        let wanted = |key: &str| self.keys.iter().find(|(other, _)| *other == key).map(|(_, value)| *value);
        let keys = keys.map(|(key, value)| {
            let value = if value == "*" { wanted(key).unwrap_or("") } else { value };
            (key, value)
        });
        self.matches(domain, &keys.collect::<Vec<_>>())
    }

    /// Whether a bean is meant.
    fn matches(&self, domain: &str, keys: &[(&str, &str)]) -> bool {
        let count = self.keys.len();
        let is_there = |(key, like): &(&str, &str)| {
            keys.iter().any(|(other, value)| other == key && is_like(like, value))
        };
        (count == keys.len() || (self.is_open && count < keys.len()))
            && is_like(self.domain, domain)
            && self.keys.iter().all(is_there)
    }
}

/// Whether a text is as a pattern with stars and question marks says.
fn is_like(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
    let (mut p, mut t, mut star) = (0, 0, None);
    while t < text.len() {
        if pattern.get(p) == Some(&b'*') {
            star = Some((p, t));
            p += 1;
        } else if pattern.get(p).is_some_and(|c| *c == b'?' || *c == text[t]) {
            (p, t) = (p + 1, t + 1);
        } else if let Some((at, from)) = star {
            // The last star takes one more.
            star = Some((at, from + 1));
            (p, t) = (at + 1, from + 1);
        } else {
            return false;
        }
    }
    pattern[p..].iter().all(|c| *c == b'*')
}

fn is_pattern(bean: &str) -> bool {
    bean.contains(['*', '?'])
}

/// A name with its keys in the order of the alphabet.
fn canonical(bean: &str) -> String {
    let (domain, keys) = parts_of(bean);
    if bean.contains(':') { joined(domain, keys.collect()) } else { bean.to_owned() }
}

fn joined(domain: &str, mut keys: Vec<(&str, &str)>) -> String {
    // A star for other keys comes last.
    keys.sort_unstable_by_key(|(key, _)| (*key == "*", *key));
    let keys = keys
        .iter()
        .map(|(key, value)| if *key == "*" { (*key).to_owned() } else { format!("{key}={value}") });
    format!("{domain}:{}", keys.collect::<Vec<_>>().join(","))
}

/// Takes a path apart; `!` makes the next character an ordinary one.
fn split(path: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut chars = path.chars();
    while let Some(c) = chars.next() {
        let last = parts.last_mut().expect("there is one from the beginning");
        match c {
            '!' => last.extend(chars.next()),
            '/' => parts.push(String::new()),
            c => last.push(c),
        }
    }
    parts
}

fn percent_decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&first, behind)) = rest.split_first() {
        let code = behind.get(..2).and_then(|code| std::str::from_utf8(code).ok());
        let code = code.filter(|_| first == b'%').and_then(|code| u8::from_str_radix(code, 16).ok());
        bytes.push(code.unwrap_or(first));
        rest = if code.is_some() { &behind[2..] } else { behind };
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn no_bean() -> Refusal {
    (400, "java.lang.IllegalArgumentException", "No MBean name given".to_owned())
}

fn unsupported(what: &str) -> Refusal {
    (400, "java.lang.IllegalArgumentException", format!("No type with name '{what}' exists"))
}

/// In seconds, as Jolokia has it.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_taken_apart_where_it_is_not_escaped() {
        let read = |bean: &str, attributes, path: &[&str]| {
            let path = path.iter().map(|part| (*part).to_owned()).collect();
            Ok(Ask::Read { bean: bean.to_owned(), attributes, path })
        };
        assert_eq!(of_path(""), Ok(Ask::Version));
        assert_eq!(of_path("read/a:b=c"), read("a:b=c", Attributes::All, &[]));
        let one = Attributes::One("HeapMemoryUsage".to_owned());
        assert_eq!(of_path("read/a:b=%63/HeapMemoryUsage/used"), read("a:b=c", one, &["used"]));
        let dir = "kafka.log:type=LogManager,name=LogDirectoryOffline,logDirectory=";
        let value = Attributes::One("Value".to_owned());
        assert_eq!(of_path(&format!("read/{dir}!/tmp!/x/Value")), read(&format!("{dir}/tmp/x"), value, &[]));
        assert!(of_path("exec/a:b=c/gc").is_err(), "it only reads");
    }

    #[test]
    fn a_pattern_means_what_it_means_in_java() {
        let keys = [("type", "BrokerTopicMetrics"), ("name", "BytesInPerSec"), ("topic", "t")];
        for (pattern, is_meant) in [
            ("kafka.server:topic=t,name=BytesInPerSec,type=BrokerTopicMetrics", true),
            ("kafka.server:name=BytesInPerSec,type=BrokerTopicMetrics", false),
            ("kafka.server:name=BytesInPerSec,type=BrokerTopicMetrics,*", true),
            ("kafka.*:type=Broker*Metrics,name=*,topic=?", true),
            ("kafka.server:type=Broker*Metrics,name=*,topic=??", false),
            ("*:*", true),
        ] {
            assert_eq!(Pattern::of(pattern).matches("kafka.server", &keys), is_meant, "{pattern}");
        }
        assert_eq!(canonical("a:type=B,name=C,*"), "a:name=C,type=B,*");
    }

    /// Nobody else is answered while the node's series are compared with them.
    #[test]
    fn what_would_take_long_to_compare_is_refused() {
        let (long, many) = (format!("*:*{}", ",*".repeat(500)), "a,".repeat(101));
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
