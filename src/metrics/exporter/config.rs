//! The options of a rule file, other than `httpServer`.
//!
//! A file that the exporter starts with is accepted. What has no effect here becomes a note.

use super::rule::{Rule, WEIGHT_MAX};
use super::yaml::{Node, Remark};
use crate::metrics::bean::Pattern;
use crate::metrics::jar::Version;

/// The keys that are read, and those of the standalone exporter's connection, which an agent ignores.
const KEYS: &str = "rules lowercaseOutputName lowercaseOutputLabelNames inferCounterTypeFromName \
    includeObjectNames whitelistObjectNames excludeObjectNames blacklistObjectNames excludeJvmMetrics \
    includeObjectNameAttributes excludeObjectNameAttributes autoExcludeObjectNameAttributes \
    metricCustomizers httpServer startDelaySeconds username password ssl";
const RULES_COUNT_MAX: usize = 2_000;
/// The keys that select or name series, each with the first release that reads it.
const NEWER_KEYS: [(&str, Version); 7] = [
    ("includeObjectNames", Version(0, 20)),
    ("excludeObjectNames", Version(0, 20)),
    ("excludeObjectNameAttributes", Version(0, 20)),
    ("includeObjectNameAttributes", Version(1, 1)),
    ("metricCustomizers", Version(1, 2)),
    ("inferCounterTypeFromName", Version(1, 4)),
    ("excludeJvmMetrics", Version(1, 4)),
];
/// The first release that reads `cache` in a rule.
pub const CACHES: Version = Version(0, 14);
/// The first release that exports the attributes of an enum's type.
pub const EXPORTS_ENUMS: Version = Version(0, 19);
/// Stands for a jar whose version is unknown.
pub const NEWEST: Version = Version(1, 6);

/// The releases of the exporter that name series alike.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Release {
    /// Up to 0.14: names are as the rules give them.
    Before0_15,
    /// A counter's `# HELP` and `# TYPE` lines have `_total`, and its series the name that the rule gives.
    From0_15,
    /// Only the name of a counter ends in `_total`, and series with equal labels get `_objectname`.
    From1_0,
}

pub struct Config {
    pub version: Version,
    pub release: Release,
    pub has_lowercase_names: bool,
    pub has_lowercase_labels: bool,
    /// `inferCounterTypeFromName`
    pub infers_counters: bool,
    pub excludes_jvm: bool,
    /// Object name patterns; `None` for all beans.
    pub included: Option<Vec<String>>,
    pub excluded: Vec<String>,
    pub included_attributes: Vec<Attributes>,
    pub excluded_attributes: Vec<Attributes>,
    pub customizers: Vec<Customizer>,
    pub rules: Vec<Rule>,
    pub notes: Vec<Remark>,
}

/// An object name, and attributes of that bean.
pub type Attributes = (String, Vec<String>);

/// An entry of `metricCustomizers`.
pub struct Customizer {
    pub domain: String,
    pub keys: Vec<(String, String)>,
    /// `attributesAsLabels`
    pub labels: Vec<String>,
    /// `extraMetrics`: the name, the value and the description.
    pub extras: Vec<(String, String, String)>,
}

impl Release {
    pub fn of(version: Version) -> Self {
        match version {
            Version(0, ..15) => Self::Before0_15,
            Version(0, _) => Self::From0_15,
            _ => Self::From1_0,
        }
    }
}

impl Config {
    pub fn read(root: &Node, version: Version) -> Result<Self, Remark> {
        let release = Release::of(version);
        let mut notes = Vec::new();
        let mut root = root.clone();
        for (key, first) in NEWER_KEYS.into_iter().filter(|(_, first)| version < *first) {
            let text = format!("{key} has no effect: exporter {version} ignores it, unlike {first}");
            notes.extend(root.get(key).map(|node| node.remark(text)));
            root.remove(key);
        }
        let root = &root;
        for (key, value) in root.unknown("the file", KEYS)? {
            notes.push(value.remark(match &**key {
                "hostPort" | "jmxUrl" => format!("{key} has no effect: the rules apply to this node"),
                "openTelemetry" => "openTelemetry has no effect: metrics are not pushed".to_owned(),
                _ => format!("unknown key {key:.80}"),
            }));
        }
        let rules = match root.get("rules") {
            None => vec![Rule::default()],
            Some(list) if list.items("rules")?.len() > RULES_COUNT_MAX => {
                return Err(list.remark(format!("more than {RULES_COUNT_MAX} rules")));
            }
            Some(list) => {
                let mut budget = WEIGHT_MAX;
                let read = |rule: &Node| Rule::read(rule, version, &mut budget, &mut notes);
                list.items("rules")?.iter().map(read).collect::<Result<_, _>>()?
            }
        };
        let customizers = root.get("metricCustomizers").map(|list| list.items("metricCustomizers"));
        let customizers = customizers.transpose()?.unwrap_or_default().iter().map(Customizer::read);
        Ok(Self {
            version,
            release,
            has_lowercase_names: root.flag("lowercaseOutputName")?,
            has_lowercase_labels: root.flag("lowercaseOutputLabelNames")?,
            infers_counters: root.flag("inferCounterTypeFromName")?,
            excludes_jvm: root.flag("excludeJvmMetrics")?,
            included: object_names(root, ["includeObjectNames", "whitelistObjectNames"])?,
            excluded: object_names(root, ["excludeObjectNames", "blacklistObjectNames"])?.unwrap_or_default(),
            included_attributes: attributes(root, "includeObjectNameAttributes")?,
            excluded_attributes: attributes(root, "excludeObjectNameAttributes")?,
            customizers: customizers.collect::<Result<_, _>>()?,
            rules,
            notes,
        })
    }
}

impl Customizer {
    fn read(node: &Node) -> Result<Self, Remark> {
        let missing = |node: &Node, key: &str| node.remark(format!("{key} is missing"));
        let required = |node: &Node, key: &str| -> Result<String, Remark> {
            node.text_of(key)?.map(str::to_owned).ok_or_else(|| missing(node, key))
        };
        let filter = node.get("mbeanFilter").ok_or_else(|| missing(node, "mbeanFilter"))?;
        let mut customizer =
            Self { domain: required(filter, "domain")?, keys: vec![], labels: vec![], extras: vec![] };
        for (key, value) in filter.get("properties").map_or(Ok(&[][..]), |it| it.entries("properties"))? {
            customizer.keys.push((key.clone(), value.text(key)?.to_owned()));
        }
        if let Some(list) = node.get("attributesAsLabels") {
            customizer.labels = list.texts("attributesAsLabels")?;
        }
        for extra in node.get("extraMetrics").map_or(Ok(&[][..]), |it| it.items("extraMetrics"))? {
            let description = extra.text_of("description")?.unwrap_or_default().to_owned();
            customizer.extras.push((required(extra, "name")?, required(extra, "value")?, description));
        }
        Ok(customizer)
    }
}

/// The list under the current key, or else under the former one.
fn object_names(root: &Node, keys: [&str; 2]) -> Result<Option<Vec<String>>, Remark> {
    let Some((key, list)) = keys.into_iter().find_map(|key| Some((key, root.get(key)?))) else {
        return Ok(None);
    };
    let names = list.items(key)?.iter().map(|item| object_name(item.text("an object name")?, item));
    names.collect::<Result<_, _>>().map(Some)
}

fn object_name(name: &str, node: &Node) -> Result<String, Remark> {
    match name.split_once(':') {
        _ if name.is_empty() => Ok("*:*".to_owned()),
        Some((_, keys)) if keys == "*" || keys.contains('=') => Ok(name.to_owned()),
        _ => Err(node.remark(format!("{name:.200} is not an object name, such as kafka.server:type=Name,*"))),
    }
}

fn attributes(root: &Node, key: &str) -> Result<Vec<Attributes>, Remark> {
    let mut all = Vec::new();
    for (name, list) in root.get(key).map_or(Ok(&[][..]), |it| it.entries(key))? {
        let name = object_name(name, list)?;
        // The exporter looks these names up, so a pattern selects no bean.
        let attributes = if Pattern::of(&name).has_wildcard() { Vec::new() } else { list.texts(key)? };
        all.push((name, attributes));
    }
    Ok(all)
}
