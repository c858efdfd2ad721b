//! Finds the rules that can match no attribute of the table of metrics, without a running node.
//!
//! Topics, listeners and values are not known then. So each pattern's automaton runs over the fixed text of
//! an attribute's name, and over every word in place of each unknown part. A pattern that looks around or
//! refers back has no automaton, and is never reported.

use super::config::Config;
use super::rule::{CACHED_VALUE, Rule, snake_case};
use super::yaml::Remark;
use crate::metrics::bean::Pattern;
use crate::metrics::history::QUANTILES;
use crate::metrics::mbeans::Datum;
use crate::metrics::table::TABLE;
use crate::view::metric::{Kind, Metric, parts_of};
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::util::start;
use regex_automata::{Anchored, MatchKind};
use security::pattern::from_java;
use std::collections::HashMap;

/// Stands for an unknown part in a name.
const ANY: u8 = b'*';
/// What such a part may have besides letters and digits.
const PUNCTUATION: &[u8] = b"-_.%/\"";
const METER: &str = "Count MeanRate OneMinuteRate FiveMinuteRate FifteenMinuteRate EventType RateUnit";
const HISTOGRAM: &str = "Count Min Max Mean StdDev";

/// The states that the automaton can be in, sorted.
type States = Vec<LazyStateID>;

struct Search {
    automaton: DFA,
    cache: Cache,
    /// The states that each state leads to by an unknown part.
    closures: HashMap<LazyStateID, States>,
}

/// A bean's name as patterns see it, and its composite and attribute names.
struct Bean {
    name: String,
    attributes: Vec<(String, String)>,
}

pub fn find(config: &Config) -> Vec<Remark> {
    let beans: Vec<Bean> = TABLE.iter().flat_map(|metric| beans_of(metric, config)).collect();
    let remark = |rule: &Rule| {
        let pattern = rule.pattern.as_ref()?;
        let matches = Search::new(pattern)?.matches_any(rule, &beans)?;
        (!matches).then(|| (rule.line, format!("the rule will match nothing: {pattern:.200}")))
    };
    config.rules.iter().filter_map(remark).collect()
}

fn beans_of(metric: &Metric, config: &Config) -> Vec<Bean> {
    let (domain, keys) = parts_of(metric.bean);
    let keys: Vec<(&str, &str)> = keys.collect();
    let is_included =
        config.included.as_ref().is_none_or(|all| all.iter().any(|name| Pattern::of(name).may_match(metric)));
    if !is_included || config.excluded.iter().any(|name| Pattern::of(name).matches(domain, &keys)) {
        return Vec::new();
    }
    let quantiles = || QUANTILES.iter().map(|(_, name, _)| *name).chain(HISTOGRAM.split(' '));
    let mut attributes: Vec<(&str, &str)> = match metric.kind {
        Kind::Meter(_) | Kind::Ratio => METER.split(' ').map(|name| ("", name)).collect(),
        Kind::Buckets => return Vec::new(),
        Kind::Histogram => quantiles().map(|name| ("", name)).collect(),
        Kind::Timer(_) => {
            quantiles().chain(METER.split(' ')).chain(["LatencyUnit"]).map(|it| ("", it)).collect()
        }
        _ if metric.attribute.ends_with("MemoryUsage") => {
            Datum::usage_items(0).map(|(item, _)| (metric.attribute, item)).into()
        }
        _ => vec![("", metric.attribute)],
    };
    let customizers = config.customizers.iter().filter(|it| it.domain == domain);
    attributes.extend(customizers.flat_map(|it| &it.extras).map(|(name, ..)| ("", &**name)));
    // A bean of a quota lacks the user or the client id.
    let omitted: &[&str] = if metric.omits_empty_keys() { &["", "user", "client-id"] } else { &[""] };
    let bean = |omitted: &&str| {
        let keys = keys.iter().filter(|(key, _)| key != omitted).map(|(key, value)| format!("{key}={value}"));
        let name = format!("{domain}<{}>", keys.collect::<Vec<_>>().join(", "));
        Bean { name, attributes: attributes.iter().map(|&(of, name)| (of.into(), name.into())).collect() }
    };
    omitted.iter().map(bean).collect()
}

/// A method returns `None` if the automaton has grown too large.
impl Search {
    fn new(pattern: &str) -> Option<Self> {
        let config = DFA::config().match_kind(MatchKind::All).minimum_cache_clear_count(Some(0));
        let automaton =
            DFA::builder().configure(config).build(&from_java(&format!("(?:{pattern}).*$"))?).ok()?;
        Some(Self { cache: automaton.create_cache(), automaton, closures: HashMap::new() })
    }

    fn matches_any(&mut self, rule: &Rule, beans: &[Bean]) -> Option<bool> {
        let first = vec![self.start(None)?];
        let value = if rule.hides_value { CACHED_VALUE } else { "*" };
        for bean in beans {
            let after_name = self.read(first.clone(), &bean.name)?;
            for (composite, name) in &bean.attributes {
                let name = if rule.has_snake_case { &snake_case(name) } else { name };
                for state in self.read(after_name.clone(), &format!("<{composite}>{name}: {value}"))? {
                    if self.automaton.next_eoi_state(&mut self.cache, state).ok()?.is_match() {
                        return Some(true);
                    }
                }
            }
        }
        Some(false)
    }

    /// A match may start anywhere but in an unknown part, or `java.nio.*` would match a topic of that name.
    fn read(&mut self, mut states: States, text: &str) -> Option<States> {
        let start = self.start(Some(b' '))?;
        for byte in text.bytes() {
            if byte == ANY {
                let before = states.into_iter().filter(|state| *state != start);
                states = before.map(|state| self.closure(state)).collect::<Option<Vec<_>>>()?.concat();
                states.sort_unstable();
                states.dedup();
            } else {
                for state in &mut states {
                    *state = self.automaton.next_state(&mut self.cache, *state, byte).ok()?;
                }
                states.retain(|state| !state.is_dead());
                states.dedup();
            }
            states.push(start);
        }
        Some(states)
    }

    fn closure(&mut self, from: LazyStateID) -> Option<States> {
        if let Some(known) = self.closures.get(&from) {
            return Some(known.clone());
        }
        let mut reached = States::new();
        let mut pending = vec![from];
        while let Some(state) = pending.pop() {
            for byte in (0..128).filter(|it: &u8| it.is_ascii_alphanumeric() || PUNCTUATION.contains(it)) {
                let next = self.automaton.next_state(&mut self.cache, state, byte).ok()?;
                if let (Err(at), false) = (reached.binary_search(&next), next.is_dead()) {
                    reached.insert(at, next);
                    pending.push(next);
                }
            }
        }
        self.closures.insert(from, reached.clone());
        Some(reached)
    }

    fn start(&mut self, after: Option<u8>) -> Option<LazyStateID> {
        let config = start::Config::new().anchored(Anchored::Yes).look_behind(after);
        self.automaton.start_state(&mut self.cache, &config).ok()
    }
}
