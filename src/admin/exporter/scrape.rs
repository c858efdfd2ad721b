//! Applies the rules to the beans of a snapshot. The first rule that matches an attribute decides its series.
//!
//! Finding the groups of a pattern is slow, so each attribute's result is cached. Only the rules that test or
//! capture the value run again, which is why `cache: false` costs nothing here.
//!
//! Bounds: the cache holds the attributes of the last complete scrape and those seen since.

use super::config::{Attributes, Config};
use super::families::Families;
use super::rule::{Outcome, Subject};
use crate::admin::bean::Pattern;
use crate::admin::mbeans::{Datum, MBean};
use metadata::config::java::{double_text, parse_double};
use std::collections::HashMap;
use std::time::Instant;

const USAGE_DESCRIPTION: &str = "java.lang.management.MemoryUsage";

#[derive(Default)]
pub struct Cache {
    entries: HashMap<String, Entry>,
    scrapes_count: u64,
}

struct Entry {
    /// The first rule that matches whatever the value is, or the number of rules.
    rule: usize,
    /// `None` if that rule captures the value, or if there is no such rule.
    outcome: Option<Outcome>,
    last_scrape: u64,
}

pub struct Scrape<'a> {
    config: &'a Config,
    cache: &'a mut Cache,
    deadline: Instant,
    pub families: Families,
    /// Why series are missing.
    pub error: Option<Error>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Error {
    Rule { line: usize },
    TimedOut,
}

impl Cache {
    pub fn count(&self) -> usize {
        self.entries.len()
    }
}

impl<'a> Scrape<'a> {
    /// A scrape that times out leaves its results in the cache, so the next one gets further.
    pub fn run(config: &'a Config, cache: &'a mut Cache, beans: &[MBean], deadline: Instant) -> Self {
        cache.scrapes_count += 1;
        let mut scrape =
            Self { config, cache, deadline, families: Families::new(config.release), error: None };
        let patterns = |names: &'a [String]| names.iter().map(|name| Pattern::of(name)).collect::<Vec<_>>();
        let (included, excluded) = (config.included.as_deref().map(patterns), patterns(&config.excluded));
        for bean in beans {
            let (domain, keys) = (bean.domain(), bean.keys());
            let is_in = |patterns: &Vec<Pattern<'_>>| patterns.iter().any(|it| it.matches(domain, &keys));
            let is_excluded = is_in(&excluded) || (config.excludes_jvm && domain == "java.lang");
            if included.as_ref().is_none_or(is_in) && !is_excluded {
                scrape.add_bean(bean, domain, &keys);
            }
            if scrape.error == Some(Error::TimedOut) {
                return scrape;
            }
        }
        let current = scrape.cache.scrapes_count;
        scrape.cache.entries.retain(|_, entry| entry.last_scrape == current);
        scrape
    }

    fn add_bean(&mut self, bean: &MBean, domain: &str, keys: &[(&str, &str)]) {
        let config = self.config;
        let lists = |all: &[Attributes], attribute: &str| {
            let mut all = all.iter().filter(|(_, names)| names.iter().any(|it| it == attribute));
            all.any(|(name, _)| Pattern::of(name).matches(domain, keys))
        };
        let attributes: Vec<_> = (bean.attributes.iter())
            .filter(|it| config.included_attributes.is_empty() || lists(&config.included_attributes, it.name))
            .filter(|it| !lists(&config.excluded_attributes, it.name))
            .collect();
        let customizer = config.customizers.iter().filter(|_| !attributes.is_empty()).find(|it| {
            it.domain == domain && it.keys.iter().all(|(key, value)| keys.contains(&(key, value)))
        });
        let labels: Vec<(&str, String)> = (attributes.iter())
            .filter(|attribute| customizer.is_some_and(|it| it.labels.iter().any(|it| it == attribute.name)))
            .map(|attribute| (attribute.name, printed(&attribute.value).0))
            .collect();
        let pairs: Vec<String> = keys.iter().map(|(key, value)| [key, "=", value].concat()).collect();
        let name = format!("{domain}<{}>", pairs.join(", "));
        let mut add = |composite: &str, attribute: &str, description: &str, (value, number): (String, _)| {
            let (bean, value, labels) = (&*name, &*value, &*labels);
            self.add(
                &Subject { domain, keys, bean, composite, attribute, description, value, labels },
                number,
            );
        };
        for (name, value, description) in customizer.iter().flat_map(|it| &it.extras) {
            let number = parse_double(value).or(value.parse::<bool>().ok().map(f64::from));
            add("", name, description, (value.clone(), number));
        }
        for attribute in attributes {
            match &attribute.value {
                Datum::Usage(used) => {
                    for (item, bytes) in Datum::usage_items(*used) {
                        add(attribute.name, item, USAGE_DESCRIPTION, (bytes.to_string(), Some(bytes as f64)));
                    }
                }
                value => add("", attribute.name, attribute.description, printed(value)),
            }
        }
    }

    /// `number` is `None` for a text.
    fn add(&mut self, subject: &Subject<'_>, number: Option<f64>) {
        if Instant::now() > self.deadline {
            self.error = Some(Error::TimedOut);
            return;
        }
        let (config, rules) = (self.config, &self.config.rules);
        // A text seldom changes, so it is part of the key.
        let mut key = subject.name(false);
        for text in
            subject.labels.iter().map(|(_, it)| &**it).chain(number.is_none().then_some(subject.value))
        {
            key.extend(["\0", text]);
        }
        let is_volatile = |index: &usize| rules[*index].tests_value && number.is_some();
        let entry = self.cache.entries.entry(key).or_insert_with(|| {
            let mut stable = (0..rules.len()).filter(|index| !is_volatile(index));
            let (rule, outcome) = match stable.find_map(|at| Some((at, rules[at].apply(subject, config)?))) {
                Some((at, (outcome, has_value))) => (at, (!has_value || number.is_none()).then_some(outcome)),
                None => (rules.len(), None),
            };
            Entry { rule, outcome, last_scrape: 0 }
        });
        entry.last_scrape = self.cache.scrapes_count;
        let later = if entry.outcome.is_some() { rules.len() } else { entry.rule };
        let mut uncached = (0..entry.rule).filter(is_volatile).chain(later..rules.len());
        let fresh = uncached.find_map(|at| rules[at].apply(subject, config)).map(|(outcome, _)| outcome);
        match fresh.as_ref().or(entry.outcome.as_ref()) {
            Some(Outcome::Series(series)) => {
                if let Some(value) = series.value.or(number) {
                    self.families.add(series, subject, value * series.factor);
                }
            }
            Some(Outcome::Failed { line }) => self.error = Some(Error::Rule { line: *line }),
            Some(Outcome::Dropped) | None => {}
        }
    }
}

/// A value as Java prints it, and as a number.
pub fn printed(value: &Datum) -> (String, Option<f64>) {
    let integer = |number: i64| (number.to_string(), Some(number as f64));
    match value {
        Datum::Byte(number) => integer((*number).into()),
        Datum::Short(number) => integer((*number).into()),
        Datum::Int(number) => integer((*number).into()),
        Datum::Long(number) => integer(*number),
        Datum::Usage(used) => (used.to_string(), Some(*used as f64)),
        Datum::Double(number) => (double_text(*number), Some(*number)),
        Datum::Text(text) => (text.to_string(), None),
        Datum::TimeUnit(unit) => ((*unit).to_owned(), None),
    }
}
