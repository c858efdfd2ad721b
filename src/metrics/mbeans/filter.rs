//! Kafka's filter of MBeans (KIP-544): a bean exists if its whole name matches `metrics.jmx.include` and does
//! not match `metrics.jmx.exclude`. Both keys are dynamic. `/metrics` is not filtered.

use crate::log;
use crate::metrics::bean::{self, KeyOrder};
use crate::view::View;
use fancy_regex::{Regex, RegexBuilder};
use metadata::config::Props;
use protocol::BrokerId;
use security::pattern::from_java;
use std::rc::Rc;

pub const KEYS: [&str; 2] = ["metrics.jmx.include", "metrics.jmx.exclude"];
const TEXT_SIZE_MAX: usize = i16::MAX as usize;
const COMPILED_SIZE_MAX: usize = 2 << 20;
/// For one bean. Only a pattern that looks around or refers back backtracks.
const BACKTRACKS_COUNT_MAX: usize = 10_000;

/// A pattern for each of [`KEYS`] that is set and valid.
#[derive(Default)]
pub struct Filter([Option<Regex>; 2]);

/// The values of [`KEYS`].
type Texts = [Option<String>; 2];

/// Compiles the filter again when its configs change.
pub struct Source {
    of_file: Texts,
    current: Texts,
    filter: Rc<Filter>,
}

impl Filter {
    /// `keys` has unquoted values, in the order of their registration.
    pub fn allows(&self, domain: &str, keys: &[(&str, &str)]) -> bool {
        let [included, excluded] = &self.0;
        // In a JVM, these do not pass through Kafka's reporters.
        let is_exempt = || {
            ["java.lang", "corelog.process"].contains(&domain)
                || matches!(keys, [("type", "app-info"), ("id", _)])
        };
        if (included.is_none() && excluded.is_none()) || is_exempt() {
            return true;
        }
        let name = bean::name(domain, keys, KeyOrder::Given);
        let matches = |pattern: &Regex| pattern.is_match(&*name).unwrap_or(false);
        included.as_ref().is_none_or(matches) && !excluded.as_ref().is_some_and(matches)
    }
}

impl Source {
    pub fn new(props: &Props) -> Self {
        let of_file = KEYS.map(|key| props.get(key).cloned());
        Self { of_file, current: Texts::default(), filter: Rc::default() }
    }

    pub fn filter(&mut self, view: &View) -> Rc<Filter> {
        self.of_layers([view.image.broker_config(BrokerId(view.facts.node_id)), view.image.cluster_config()])
    }

    fn of_layers(&mut self, layers: [Option<&Props>; 2]) -> Rc<Filter> {
        let texts = [0, 1].map(|index| {
            let dynamic = layers.into_iter().flatten().find_map(|layer| layer.get(KEYS[index]));
            dynamic.or(self.of_file[index].as_ref()).cloned()
        });
        if texts != self.current {
            self.filter = Rc::new(Filter([0, 1].map(|index| {
                let pattern = compile(texts[index].as_ref()?);
                if pattern.is_none() {
                    log::warn("invalid filter of MBeans; ignoring it", &[("key", &KEYS[index])]);
                }
                pattern
            })));
            self.current = texts;
        }
        Rc::clone(&self.filter)
    }
}

/// Why the value of one of [`KEYS`] is ignored.
pub fn warning(key: &str, value: &str) -> Option<&'static str> {
    (KEYS.contains(&key) && compile(value).is_none())
        .then_some("no effect: not a valid regular expression, or too large")
}

fn compile(text: &str) -> Option<Regex> {
    let pattern = Some(text).filter(|it| it.len() <= TEXT_SIZE_MAX).and_then(from_java)?;
    let mut builder = RegexBuilder::new(&format!("^(?:{pattern})$"));
    builder.delegate_size_limit(COMPILED_SIZE_MAX).backtrack_limit(BACKTRACKS_COUNT_MAX).build().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bean_filter_matches_whole_names_and_follows_dynamic_configs() {
        let props = |index: usize, text: &str| Props::from([(KEYS[index].to_owned(), text.to_owned())]);
        let mut source = Source::new(&props(1, "kafka.log:type=Log,.*|kafka.server"));
        let mut allowed = |layers: [Option<&Props>; 2]| {
            let filter = source.of_layers(layers);
            [("kafka.log", "Log"), ("kafka.server", "ReplicaManager"), ("java.lang", "Memory")]
                .map(|(domain, kind)| filter.allows(domain, &[("type", kind), ("name", "A")]))
        };
        assert_eq!(allowed([None, None]), [false, true, true]);
        let own = props(1, "");
        let shared = props(1, r"(?!kafka\.log).*");
        assert_eq!(allowed([None, Some(&shared)]), [true, false, true]);
        assert_eq!(allowed([Some(&own), Some(&shared)]), [true; 3]);
        assert_eq!(allowed([Some(&props(0, ".*Log.*")), None]), [false, false, true]);
        assert_eq!(allowed([Some(&props(1, "(")), None]), [true; 3]);
    }
}
