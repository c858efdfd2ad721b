//! Keeps each scenario's longest turn, and what the scenario has made the shard do.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use benches::callgrind::Counter;
use broker::messages::timer::Timer;
use metadata::delta::Delta;
use protocol::ApiKey;

use crate::coverage;

/// After this many turns between scenarios, it pays to switch the instrumentation off.
const INSTRUMENTED_TURNS_COUNT_MAX: u32 = 1_000;
/// A turn's profile includes up to this many instructions of the turns before it. A reset is slow.
const PROFILE_SURPLUS_MAX: u64 = 100_000;
const PROFILE_FUNCTIONS_COUNT: usize = 24;

pub struct Meter {
    /// `None` without callgrind.
    counter: Option<Counter>,
    /// Only the scenarios that it matches are counted. All run, since each builds on those before it.
    filter: String,
    is_profiling: bool,
    current: Option<Measurement>,
    uncounted_turns_count: u32,
    pub measurements: Vec<Measurement>,
}

#[derive(Default)]
pub struct Measurement {
    pub name: &'static str,
    pub is_counted: bool,
    /// In instructions.
    pub longest_turn: u64,
    /// The APIs, timers and fields of a delta that the shard has handled, as `coverage` names them.
    pub subjects: BTreeSet<&'static str>,
    /// That of the longest turn.
    profile: Option<String>,
}

impl Meter {
    pub fn new(counter: Option<Counter>, filter: String, is_profiling: bool) -> Self {
        Self {
            counter,
            filter,
            is_profiling,
            current: None,
            uncounted_turns_count: 0,
            measurements: Vec::new(),
        }
    }

    pub fn begin(&mut self, name: &'static str) {
        assert!(self.measurements.iter().all(|other| other.name != name), "two scenarios are named {name}");
        let is_counted = matches(&self.filter, name);
        self.current = Some(Measurement { name, is_counted, ..Measurement::default() });
        if is_counted && let Some(counter) = &mut self.counter {
            self.uncounted_turns_count = 0;
            counter.set_instrumented(true);
            // This leaves out the turns since the last scenario.
            counter.reset();
        }
    }

    pub fn end(&mut self) {
        let mut measurement = self.current.take().expect("a scenario has begun");
        if let Some(profile) = measurement.profile.take() {
            eprintln!("{}: {}\n{}", measurement.name, measurement.longest_turn, by_function(&profile));
        }
        self.measurements.push(measurement);
    }

    /// Switches the instrumentation off until the next scenario, for a set-up of few but long turns.
    pub fn suspend(&mut self) {
        assert!(self.current.is_none(), "a scenario is being measured");
        if let Some(counter) = &mut self.counter {
            counter.set_instrumented(false);
        }
    }

    /// The counter, if the next turn is counted.
    pub fn counter(&mut self) -> Option<&mut Counter> {
        self.counter.as_mut().filter(|_| self.current.as_ref().is_some_and(|current| current.is_counted))
    }

    pub fn on_turn(&mut self, count: u64, steps: &[Timer]) {
        if let Some(current) = &mut self.current {
            current.subjects.extend(steps.iter().map(|timer| coverage::timer_name(*timer)));
        }
        let Some(counter) = &mut self.counter else { return };
        let Some(current) = self.current.as_mut().filter(|current| current.is_counted) else {
            self.uncounted_turns_count += 1;
            if self.uncounted_turns_count == INSTRUMENTED_TURNS_COUNT_MAX {
                counter.set_instrumented(false);
            }
            return;
        };
        if self.is_profiling && counter.last_read() > PROFILE_SURPLUS_MAX {
            // A turn that is hardly longer has the same profile.
            if count > current.longest_turn + current.longest_turn / 20 {
                current.profile = Some(counter.dump());
            } else {
                counter.reset();
            }
        }
        current.longest_turn = current.longest_turn.max(count);
    }

    pub fn on_request(&mut self, key: ApiKey) {
        if let Some(current) = &mut self.current {
            current.subjects.insert(coverage::api_name(key));
        }
    }

    pub fn on_delta(&mut self, delta: &Delta) {
        if let Some(current) = &mut self.current {
            current.subjects.extend(coverage::changed_fields(delta));
        }
    }
}

/// Whether the name contains one of the filter's words, which commas separate.
pub fn matches(filter: &str, name: &str) -> bool {
    filter.split(',').any(|word| name.contains(word))
}

/// The most expensive functions of a profile: their instructions with those of their callees, and without.
fn by_function(profile: &str) -> String {
    let mut costs: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    let mut function = "";
    let mut is_call = false;
    for line in profile.lines() {
        if let Some(name) = line.strip_prefix("fn=") {
            function = name;
        } else if line.starts_with("calls=") {
            is_call = true;
        } else if let Some(count) = cost(line) {
            let (inclusive, own) = costs.entry(function).or_default();
            *inclusive += count;
            *own += if std::mem::take(&mut is_call) { 0 } else { count };
        }
    }
    let is_harness = |name: &str| name.contains("turns::") || name.contains("benches::");
    let mut costs = Vec::from_iter(costs.into_iter().filter(|(name, _)| !is_harness(name)));
    costs.sort_by_key(|(_, (inclusive, _))| std::cmp::Reverse(*inclusive));
    let mut text = String::new();
    for (name, (inclusive, own)) in costs.into_iter().take(PROFILE_FUNCTIONS_COUNT) {
        writeln!(text, "{inclusive:>12} {own:>12}  {name:.160}").expect("a string takes any text");
    }
    text
}

/// A cost line has a position and a count.
fn cost(line: &str) -> Option<u64> {
    let (position, count) = line.split_once(' ')?;
    position.parse::<u32>().ok().and(count.parse().ok())
}
