//! Applies the rules to the beans of a snapshot. The first rule that matches an attribute decides its series.
//!
//! Finding the groups of a pattern is slow, so each attribute's result is cached. Only the rules that test or
//! capture the value run again, which is why `cache: false` costs nothing here.
//!
//! Bounds: the cache holds the attributes of the last scrape, or of the last few if they have timed out.

use super::config::{Attributes, Config, EXPORTS_ENUMS};
use super::families::Families;
use super::rule::{Outcome, Subject};
use crate::metrics::bean::Pattern;
use crate::metrics::mbeans::{Datum, MBean};
use metadata::config::java::{double_text, parse_double};
use std::collections::{HashMap, hash_map};
use std::time::Instant;

const USAGE_DESCRIPTION: &str = "java.lang.management.MemoryUsage";
/// While scrapes time out, the cache keeps what so many of them have seen.
const PARTIAL_SCRAPES_COUNT_MAX: u64 = 10;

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
        let included = config.included.as_deref().map(patterns);
        let excluded = patterns(&config.excluded);
        for bean in beans {
            let domain = bean.domain();
            let keys = bean.keys();
            let is_in = |patterns: &Vec<Pattern<'_>>| patterns.iter().any(|it| it.matches(domain, &keys));
            let is_excluded = is_in(&excluded) || (config.excludes_jvm && domain == "java.lang");
            if included.as_ref().is_none_or(is_in) && !is_excluded {
                scrape.add_bean(bean, domain, &keys);
            }
            if scrape.error == Some(Error::TimedOut) {
                break;
            }
        }
        let current = scrape.cache.scrapes_count;
        let kept_count = if scrape.error == Some(Error::TimedOut) { PARTIAL_SCRAPES_COUNT_MAX } else { 1 };
        scrape.cache.entries.retain(|_, entry| current - entry.last_scrape < kept_count);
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
            let bean = &*name;
            let value = &*value;
            let labels = &*labels;
            let subject = Subject { domain, keys, bean, composite, attribute, description, value, labels };
            self.error = self.add(&subject, number).err().or(self.error);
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
                Datum::TimeUnit(_) if config.version < EXPORTS_ENUMS => {}
                value => add("", attribute.name, attribute.description, printed(value)),
            }
        }
    }

    /// `number` is `None` for a text.
    fn add(&mut self, subject: &Subject<'_>, number: Option<f64>) -> Result<(), Error> {
        let config = self.config;
        let rules = &self.config.rules;
        let deadline = self.deadline;
        if Instant::now() > deadline {
            return Err(Error::TimedOut);
        }
        // A text seldom changes, so it is part of the key.
        let mut key = subject.name(false);
        for text in
            subject.labels.iter().map(|(_, it)| &**it).chain(number.is_none().then_some(subject.value))
        {
            key.extend(["\0", text]);
        }
        let is_volatile = |index: &usize| rules[*index].tests_value && number.is_some();
        let first_match = |indexes: &mut dyn Iterator<Item = usize>| {
            for at in indexes {
                if Instant::now() > deadline {
                    return Err(Error::TimedOut);
                }
                if let Some((outcome, has_value)) = rules[at].apply(subject, config) {
                    return Ok(Some((at, outcome, has_value)));
                }
            }
            Ok(None)
        };
        let entry = match self.cache.entries.entry(key) {
            hash_map::Entry::Occupied(known) => known.into_mut(),
            hash_map::Entry::Vacant(new) => {
                let (rule, outcome) = match first_match(&mut (0..rules.len()).filter(|at| !is_volatile(at)))?
                {
                    Some((at, outcome, has_value)) => {
                        (at, (!has_value || number.is_none()).then_some(outcome))
                    }
                    None => (rules.len(), None),
                };
                new.insert(Entry { rule, outcome, last_scrape: 0 })
            }
        };
        entry.last_scrape = self.cache.scrapes_count;
        let later = if entry.outcome.is_some() { rules.len() } else { entry.rule };
        let mut uncached = (0..entry.rule).filter(is_volatile).chain(later..rules.len());
        let fresh = first_match(&mut uncached)?.map(|(_, outcome, _)| outcome);
        match fresh.as_ref().or(entry.outcome.as_ref()) {
            Some(Outcome::Series(series)) => {
                if let Some(value) = series.value.or(number) {
                    self.families.add(series, subject, value * series.factor);
                }
            }
            Some(Outcome::Failed { line }) => return Err(Error::Rule { line: *line }),
            Some(Outcome::Dropped) | None => {}
        }
        Ok(())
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
