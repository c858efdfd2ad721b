//! One rule, and the series that it makes of an attribute.
//!
//! A rule's pattern is searched for in `domain<key=value, key=value><composite>attribute: value`.

use super::config::{CACHES, Config, Release};
use super::template::Template;
use super::yaml::{Node, Remark};
use crate::metrics::jar::Version;
use crate::metrics::prometheus::label;
use fancy_regex::{CompileError, Expr, Regex, RegexBuilder};
use metadata::config::java::parse_double;
use security::pattern::from_java;
use std::collections::BTreeMap;

const KEYS: &str = "pattern name value valueFactor help labels cache type attrNameSnakeCase";
/// The types that exporter 0.x accepts.
const TYPES: &str = "GAUGE COUNTER UNTYPED UNKNOWN SUMMARY HISTOGRAM INFO STATE_SET GAUGE_HISTOGRAM";
/// Of a compiled pattern.
const PATTERN_SIZE_MAX: usize = 1 << 20;
/// Of all patterns of a file, by [`weight_of`].
pub const WEIGHT_MAX: usize = 1 << 20;
/// A Unicode class has hundreds of ranges.
const UNICODE_CLASS_WEIGHT: usize = 1_000;
/// Of a rule's name, labels, help and value together, which the cache keeps for each attribute.
const REPLACEMENTS_SIZE_MAX: usize = 4 << 10;
/// For one attribute. Only a pattern that looks around or refers back backtracks.
const BACKTRACKS_COUNT_MAX: usize = 1_000_000;
/// Stands for the value in the text that a rule with `cache: true` sees.
pub const CACHED_VALUE: &str = "<cache>";

/// The default is the rule of a file without rules: every attribute in the default format.
#[derive(Default)]
pub struct Rule {
    pub line: usize,
    /// As the file has it.
    pub pattern: Option<String>,
    regex: Option<Regex>,
    name: Option<Template>,
    value: Option<Template>,
    factor: Option<f64>,
    help: Option<Template>,
    labels: Vec<(Template, Template)>,
    kind: Kind,
    pub has_snake_case: bool,
    /// `cache`
    pub hides_value: bool,
    /// Whether a number's value can decide if the pattern matches.
    pub tests_value: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Kind {
    Counter,
    Gauge,
    #[default]
    Untyped,
}

/// An attribute, or an item of a composite attribute.
pub struct Subject<'a> {
    pub domain: &'a str,
    pub keys: &'a [(&'a str, &'a str)],
    /// `domain<key=value, key=value>`
    pub bean: &'a str,
    /// Empty unless this is an item.
    pub composite: &'a str,
    pub attribute: &'a str,
    pub description: &'a str,
    /// As Java prints it.
    pub value: &'a str,
    /// From `attributesAsLabels`.
    pub labels: &'a [(&'a str, String)],
}

/// The result of a rule whose pattern has matched.
pub enum Outcome {
    Series(Series),
    /// The name is empty, or `value` is not a number.
    Dropped,
    /// A replacement is invalid, or the pattern has backtracked too much.
    Failed {
        line: usize,
    },
}

pub struct Series {
    /// Without the changes that depend on the release.
    pub name: String,
    /// Sorted by name, and escaped.
    pub labels: String,
    pub kind: Kind,
    pub help: Option<String>,
    /// Replaces the attribute's value.
    pub value: Option<f64>,
    pub factor: f64,
    pub has_snake_case: bool,
}

impl Rule {
    /// `budget` is what the earlier rules have left of [`WEIGHT_MAX`].
    pub fn read(
        node: &Node,
        version: Version,
        budget: &mut usize,
        notes: &mut Vec<Remark>,
    ) -> Result<Self, Remark> {
        for (key, value) in node.unknown("a rule", KEYS)? {
            notes.push(value.remark(format!("unknown key {key:.80} in a rule")));
        }
        let pattern = node.text_of("pattern")?;
        let line_of = |key: &str| node.get(key).unwrap_or(node).line;
        let regex = pattern.map(|it| compile(it, budget)).transpose();
        let regex = regex.map_err(|why| (line_of("pattern"), why))?;
        let needs = |key: &str, other: &str| match (node.get(key), node.get(other)) {
            (Some(_), None) => Err(node.remark(format!("a rule with `{key}` needs `{other}`"))),
            _ => Ok(()),
        };
        needs("help", "name").and(needs("labels", "name")).and(needs("name", "pattern"))?;
        let type_name = node.text_of("type")?.unwrap_or("UNTYPED");
        if !TYPES.split(' ').any(|known| known == type_name) {
            let remark = (line_of("type"), "type must be GAUGE, COUNTER or UNTYPED".to_owned());
            if Release::of(version) != Release::From1_0 {
                return Err(remark);
            }
            notes.push(remark);
        }
        let factor = node.text_of("valueFactor")?.map(parse_double);
        if factor == Some(None) {
            notes.push((line_of("valueFactor"), "valueFactor is not a number, and is ignored".to_owned()));
        }
        // The exporter starts with an invalid replacement, and fails only when the rule matches.
        let mut template = |text: &str, line: usize| {
            Template::parse(text, regex.as_ref()).unwrap_or_else(|why| {
                notes.push((line, format!("{why}; the rule gives no series")));
                Template::Invalid
            })
        };
        let mut labels = BTreeMap::new();
        for (name, value) in node.get("labels").map_or(Ok(&[][..]), |it| it.entries("labels"))? {
            let text = if value.is_null() { "" } else { value.text("a label")? };
            labels.insert(name, (template(name, value.line), template(text, value.line)));
        }
        let mut optional =
            |key: &str| Ok::<_, Remark>(node.text_of(key)?.map(|it| template(it, line_of(key))));
        let name = optional("name")?;
        let help = optional("help")?;
        let value = if node.text_of("value")? == Some("") { None } else { optional("value")? };
        let of_labels = labels.values().flat_map(|(name, value)| [name, value]);
        let templates = of_labels.chain(&name).chain(&help).chain(&value);
        if templates.map(Template::size).sum::<usize>() > REPLACEMENTS_SIZE_MAX {
            return Err(node.remark("the rule's name, labels, help and value are too long"));
        }
        let hides_value = node.flag("cache")? && version >= CACHES;
        Ok(Self {
            line: node.line,
            pattern: pattern.map(str::to_owned),
            regex,
            name,
            value,
            factor: factor.flatten(),
            help,
            labels: labels.into_values().collect(),
            kind: match type_name {
                "COUNTER" => Kind::Counter,
                "GAUGE" => Kind::Gauge,
                _ => Kind::Untyped,
            },
            has_snake_case: node.flag("attrNameSnakeCase")?,
            hides_value,
            tests_value: !hides_value && pattern.is_some_and(tests_value),
        })
    }

    /// `None` if the pattern does not match. The flag says that a group has captured part of the value.
    pub fn apply(&self, subject: &Subject<'_>, config: &Config) -> Option<(Outcome, bool)> {
        let mut text = subject.name(self.has_snake_case) + ": ";
        let value_start = text.len();
        text += if self.hides_value { CACHED_VALUE } else { subject.value };
        let failed = Outcome::Failed { line: self.line };
        let groups: Vec<Option<std::ops::Range<usize>>> =
            match self.regex.as_ref().map(|it| it.captures(&*text)) {
                None => Vec::new(),
                Some(Ok(captures)) => captures?.iter().map(|group| group.map(|it| it.range())).collect(),
                Some(Err(_)) => return Some((failed, false)),
            };
        let mut has_value = false;
        let mut expand = |template: &Template| {
            template.expand(|group| {
                let range = groups[group].clone().unwrap_or_default();
                has_value |= range.end > value_start && !self.hides_value;
                &text[range]
            })
        };
        let outcome = self.series(subject, config, &mut expand).unwrap_or(failed);
        Some((outcome, has_value))
    }

    /// `None` if a replacement is invalid.
    fn series(
        &self,
        subject: &Subject<'_>,
        config: &Config,
        expand: &mut dyn FnMut(&Template) -> Option<String>,
    ) -> Option<Outcome> {
        let value = match &self.value {
            Some(template) => match parse_double(&expand(template)?) {
                None => return Some(Outcome::Dropped),
                number => number,
            },
            None => None,
        };
        let mut labels = BTreeMap::new();
        let mut add = |name: &str, value: String| {
            let name = safe_name(name, config.has_lowercase_labels).replace(':', "_");
            if !name.is_empty() && !value.is_empty() {
                labels.entry(name).or_insert(value);
            }
        };
        let name = match &self.name {
            Some(template) => expand(template)?,
            None => {
                subject.keys.iter().skip(1).for_each(|(key, value)| add(key, (*value).to_owned()));
                let first = subject.keys.first().map_or("", |(_, value)| value);
                let attribute = subject.attribute_name(self.has_snake_case);
                format!("{}_{first}_{}_{attribute}", subject.domain, subject.composite)
            }
        };
        for (name, value) in &self.labels {
            add(&expand(name)?, expand(value)?);
        }
        subject.labels.iter().for_each(|(name, value)| add(name, value.clone()));
        let name = safe_name(&name, config.has_lowercase_names);
        if name.is_empty() {
            return Some(Outcome::Dropped);
        }
        let mut text = String::new();
        labels.iter().for_each(|(name, value)| label(&mut text, name, value));
        Some(Outcome::Series(Series {
            kind: if config.infers_counters && name.ends_with("_total") { Kind::Counter } else { self.kind },
            name,
            labels: text,
            help: match &self.help {
                Some(template) => Some(expand(template)?),
                None => None,
            },
            value,
            factor: self.factor.unwrap_or(1.0),
            has_snake_case: self.has_snake_case,
        }))
    }
}

impl Subject<'_> {
    /// The text that patterns see, up to the colon.
    pub fn name(&self, has_snake_case: bool) -> String {
        [self.bean, "<", self.composite, ">", &self.attribute_name(has_snake_case)].concat()
    }

    /// The help text of a rule that has none.
    pub fn help(&self, has_description: bool) -> String {
        let key = |name: &str| self.keys.iter().find(|(key, _)| *key == name).map_or("null", |(_, it)| it);
        let domain = self.domain;
        let attribute = self.attribute;
        let description = if has_description { format!("{} ", self.description) } else { String::new() };
        format!("{description}{domain}:name={},type={},attribute={attribute}", key("name"), key("type"))
    }

    fn attribute_name(&self, has_snake_case: bool) -> std::borrow::Cow<'_, str> {
        if has_snake_case { snake_case(self.attribute).into() } else { self.attribute.into() }
    }
}

/// `OneMinuteRate` becomes `one_minute_rate`. A run of capitals is one word.
pub fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    let mut may_split = false;
    for c in name.chars() {
        snake.extend((may_split && c.is_uppercase()).then_some('_'));
        snake.extend(c.to_lowercase());
        may_split = !c.is_uppercase() && c != '_';
    }
    snake
}

/// Each run of underscores and invalid characters becomes one underscore.
fn safe_name(name: &str, is_lowercase: bool) -> String {
    let mut safe = String::from(if name.starts_with(|c: char| c.is_ascii_digit()) { "_" } else { "" });
    for c in name.chars() {
        if c.is_ascii_alphanumeric() || c == ':' {
            safe.push(if is_lowercase { c.to_ascii_lowercase() } else { c });
        } else if !safe.ends_with('_') {
            safe.push('_');
        }
    }
    safe
}

/// The greedy start is the exporter's, and decides what the groups capture.
fn compile(pattern: &str, budget: &mut usize) -> Result<Regex, String> {
    let malformed = "the pattern is not a valid regular expression";
    let text = from_java(&format!("^.*(?:{pattern}).*$")).ok_or(malformed)?;
    let weight = Expr::parse_tree(&text).map_or(0, |tree| weight_of(&tree.expr));
    *budget = budget.checked_sub(weight).ok_or("the patterns up to this one are too large together")?;
    let mut builder = RegexBuilder::new(&text);
    builder.delegate_size_limit(PATTERN_SIZE_MAX).backtrack_limit(BACKTRACKS_COUNT_MAX);
    builder.build().map_err(|error| match error {
        // The position is that in the translated pattern.
        fancy_regex::Error::ParseError(_, why) => format!("{malformed}: {why}"),
        fancy_regex::Error::CompileError(why) if !matches!(*why, CompileError::InnerError(_)) => {
            format!("the pattern is not supported: {why}")
        }
        _ => "the pattern has an invalid character class, or is too large".to_owned(),
    })
}

/// Roughly the number of states that compiling gives, which decides its time and memory.
fn weight_of(expr: &Expr) -> usize {
    let inner = expr.children_iter().map(weight_of).fold(0, usize::saturating_add);
    match expr {
        Expr::Repeat { lo, hi: usize::MAX, .. } => inner.saturating_mul((*lo).max(1)),
        Expr::Repeat { hi, .. } => inner.saturating_mul((*hi).max(1)),
        Expr::Delegate { inner: class, .. } => {
            let unicode_count = class.matches(r"\p").count() + class.matches(r"\P").count();
            class.len().min(32) + unicode_count * UNICODE_CLASS_WEIGHT
        }
        _ => inner.saturating_add(1),
    }
}

/// Whether the pattern goes on after the colon that precedes the value, or may reach past it by other means.
/// A wrong `true` only costs time.
fn tests_value(pattern: &str) -> bool {
    let pattern = pattern.replace("(?:", "(");
    let may_pass_colon = match pattern.split_once(':') {
        Some((_, rest)) => !["", ".*", ".+"].contains(&rest.trim_start()),
        None => {
            let end = pattern.rsplit('>').next().unwrap_or_default();
            let end = end.rsplit("Percentile").next().unwrap_or_default();
            end.contains(|c: char| c.is_ascii_digit() || " \\".contains(c))
        }
    };
    may_pass_colon || ["$", "(?", r"\z", r"\Z"].iter().any(|it| pattern.contains(it))
}
