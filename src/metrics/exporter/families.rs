//! Groups the series of a scrape by name, as the exporter's release does, and writes Prometheus's text
//! format.
//!
//! Invariants:
//! - a name has one `# TYPE` line, its series are contiguous, and no two of them have equal labels;
//! - every line of a text that the series are added to is kept.

use super::config::Release;
use super::rule::{Kind, Series, Subject};
use crate::metrics::prometheus::label;
use metadata::config::java::double_text;
use std::collections::{BTreeMap, HashSet};
use std::fmt::Write;

/// Exporter 1.x removes these from the end of a name.
const RESERVED_SUFFIXES: [&str; 4] = ["_total", "_created", "_bucket", "_info"];

pub struct Families {
    release: Release,
    /// From release 1.0 on, the names lack the reserved suffixes.
    by_name: BTreeMap<String, Family>,
}

struct Family {
    kind: Kind,
    help: String,
    samples: Vec<Sample>,
}

struct Sample {
    labels: String,
    value: f64,
    /// The value of `_objectname`.
    origin: String,
}

impl Families {
    pub fn new(release: Release) -> Self {
        Self { release, by_name: BTreeMap::new() }
    }

    pub fn add(&mut self, series: &Series, subject: &Subject<'_>, value: f64) {
        let mut name = &*series.name;
        let mut origin = String::new();
        if self.release == Release::From1_0 {
            while let Some(stem) = RESERVED_SUFFIXES.iter().find_map(|suffix| name.strip_suffix(suffix)) {
                name = if stem.is_empty() { &name[1..] } else { stem };
            }
            origin = subject.name(series.has_snake_case);
        }
        let family = self.by_name.entry(name.to_owned()).or_insert_with(|| {
            let has_description = ![subject.attribute, ""].contains(&subject.description);
            let help = series.help.clone().unwrap_or_else(|| subject.help(has_description));
            Family { kind: series.kind, help, samples: Vec::new() }
        });
        if family.kind != series.kind && self.release == Release::From1_0 {
            family.kind = Kind::Untyped;
        }
        family.samples.push(Sample { labels: series.labels.clone(), value, origin });
    }

    /// `own` in the text format, with the series that it lacks.
    pub fn text(self, own: &str) -> String {
        let release = self.release;
        let mut families = self.finished();
        let mut text = String::with_capacity(own.len());
        let mut rest = own;
        let mut own_names = HashSet::new();
        while !rest.is_empty() {
            let (block, after) = rest.split_at(rest.find("\n# HELP ").map_or(rest.len(), |at| at + 1));
            rest = after;
            text += block;
            for name in names_of(block) {
                own_names.insert(name.clone());
                let Some(family) = families.remove(&name) else { continue };
                let lines = block.lines().filter_map(|line| line.strip_prefix(&name));
                let present: HashSet<_> = lines.filter_map(labels_of_line).map(identity).collect();
                let is_new = |sample: &&Sample| !present.contains(&identity(&sample.labels));
                family.samples.iter().filter(is_new).for_each(|sample| sample.write(&name, &mut text));
            }
        }
        for (name, Family { kind, help, samples }) in &families {
            let mut declared = name.clone();
            let mut kind = *kind;
            if kind == Kind::Counter && release == Release::From0_15 && !name.ends_with("_total") {
                declared += "_total";
                if families.contains_key(&declared) || own_names.contains(&declared) {
                    declared = name.clone();
                    kind = Kind::Untyped;
                }
            }
            let kind = match kind {
                Kind::Counter => "counter",
                Kind::Gauge => "gauge",
                Kind::Untyped => "untyped",
            };
            if !help.is_empty() {
                let _ =
                    writeln!(text, "# HELP {declared} {}", help.replace('\\', r"\\").replace('\n', r"\n"));
            }
            let _ = writeln!(text, "# TYPE {declared} {kind}");
            samples.iter().for_each(|sample| sample.write(name, &mut text));
        }
        text
    }

    /// The families under their final names, without duplicates.
    fn finished(self) -> BTreeMap<String, Family> {
        let mut finished: BTreeMap<String, Family> = BTreeMap::new();
        for (mut name, mut family) in self.by_name {
            if family.kind == Kind::Counter && self.release == Release::From1_0 {
                name += "_total";
            }
            let mut seen = HashSet::new();
            if self.release == Release::From1_0 && !family.samples.iter().all(|it| seen.insert(&*it.labels)) {
                for sample in &mut family.samples {
                    let mut labels = String::new();
                    label(&mut labels, "_objectname", &sample.origin);
                    let mut pairs = pairs(&sample.labels);
                    pairs.retain(|pair| !pair.starts_with("_objectname="));
                    pairs.insert(pairs.partition_point(|pair| **pair < *labels), &labels);
                    sample.labels = pairs.join(",");
                }
            }
            match finished.get_mut(&name) {
                Some(first) => first.samples.append(&mut family.samples),
                None => drop(finished.insert(name, family)),
            }
        }
        for Family { samples, .. } in finished.values_mut() {
            samples.sort_by(|one, other| one.labels.cmp(&other.labels));
            samples.dedup_by(|later, first| later.labels == first.labels);
        }
        finished
    }
}

impl Sample {
    fn write(&self, name: &str, text: &mut String) {
        let value = match self.value {
            f64::INFINITY => "+Inf".to_owned(),
            f64::NEG_INFINITY => "-Inf".to_owned(),
            value => double_text(value),
        };
        let _ = match &*self.labels {
            "" => writeln!(text, "{name} {value}"),
            labels => writeln!(text, "{name}{{{labels}}} {value}"),
        };
    }
}

/// The names that belong to the family of a block, which starts with its `# HELP` and `# TYPE` lines.
fn names_of(block: &str) -> Vec<String> {
    let declared = block.lines().take(2).find_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    let Some((name, kind)) = declared else { return Vec::new() };
    let suffixes: &[&str] = match kind {
        "summary" => &["", "_count", "_sum"],
        "histogram" => &["", "_count", "_sum", "_bucket"],
        _ => &[""],
    };
    suffixes.iter().map(|suffix| format!("{name}{suffix}")).collect()
}

/// The labels of a sample, from what follows its name. `None` if the name goes on.
fn labels_of_line(rest: &str) -> Option<&str> {
    if rest.starts_with(' ') { Some("") } else { Some(rest.strip_prefix('{')?.rsplit_once('}')?.0) }
}

/// What Prometheus tells series apart by: it ignores the order, empty values and how a quantile is written.
fn identity(labels: &str) -> Vec<String> {
    let is_set = |pair: &&str| pair.split_once('=').is_some_and(|(_, value)| value != "\"\"");
    let normal = |pair: &str| {
        let quantile = pair.strip_prefix("quantile=").and_then(|it| it.trim_matches('"').parse::<f64>().ok());
        quantile.map_or_else(|| pair.to_owned(), |quantile| format!("quantile={quantile}"))
    };
    let mut all: Vec<String> = pairs(labels).into_iter().filter(is_set).map(normal).collect();
    all.sort_unstable();
    all
}

/// Splits labels at the commas outside quotes.
fn pairs(labels: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let is_separator = |c| {
        is_quoted ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        c == ',' && !is_quoted
    };
    labels.split(is_separator).filter(|pair| !pair.is_empty()).collect()
}
