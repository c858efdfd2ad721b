//! The searches of `perf capacity` so far, their verdicts, and their files: `capacity.json`, `capacity.html`
//! and `capacity.svg`.

use std::fs;
use std::io;
use std::path::Path;

use bench::capacity::{self, Curve, Limit, Section};
use serde_json::{Value, json};

use super::{BUDGET_MS, SUBJECTS, Subject, WIDE_BUDGET_MS};
use crate::rig::baseline::COMPILER_PERCENT_MAX;
use crate::rig::{binary, machine};

const GOAL_RATIO: f64 = 4.0;

#[derive(Default)]
pub struct Saved {
    pub environment: Value,
    pub note: String,
    /// What Corelog's binary prints for `--version`.
    pub version: String,
    pub is_development: bool,
    /// A search is of a `--quick` run.
    pub is_quick: bool,
    pub searches: Vec<Entry>,
}

pub struct Entry {
    pub subject: Subject,
    pub nodes: usize,
    /// The workload and the lengths of the steps. A search continues only with the same.
    pub method: String,
    /// For Kafka: its compiler's share of a core, in percent, at the end of the warm-up or during the
    /// search, whichever is higher.
    pub compiler_percent: Option<f64>,
    pub curve: Curve,
}

impl Saved {
    /// Empty if nothing is saved in the folder.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let file = folder.join("capacity.json");
        if !file.exists() {
            return Ok(Self::default());
        }
        let invalid = || io::Error::other(format!("{} is not a result of `perf capacity`", file.display()));
        let json: Value = serde_json::from_slice(&fs::read(&file)?).map_err(|_| invalid())?;
        let entry = |json: &Value| {
            Some(Entry {
                subject: SUBJECTS.into_iter().find(|subject| json["subject"] == subject.name())?,
                nodes: json["nodes"].as_u64()? as usize,
                method: json["method"].as_str()?.to_owned(),
                compiler_percent: json["compiler_percent"].as_f64(),
                curve: serde_json::from_value(json["curve"].clone()).ok()?,
            })
        };
        let searches = json["searches"].as_array().and_then(|all| all.iter().map(entry).collect());
        Ok(Self {
            environment: json["environment"].clone(),
            note: json["note"].as_str().unwrap_or_default().to_owned(),
            version: json["corelog"].as_str().unwrap_or_default().to_owned(),
            is_development: json[binary::IS_DEVELOPMENT] == true,
            is_quick: json["quick"] == true,
            searches: searches.ok_or_else(invalid)?,
        })
    }

    pub fn write(&self, folder: &Path) -> io::Result<()> {
        let entry = |entry: &Entry| {
            json!({
                "subject": entry.subject.name(),
                "nodes": entry.nodes,
                "method": entry.method,
                "compiler_percent": entry.compiler_percent,
                "curve": entry.curve,
            })
        };
        let mut json = self.origin();
        json["note"] = json!(self.note);
        json["quick"] = json!(self.is_quick);
        json["verdicts"] = json!(self.verdicts());
        json["searches"] = self.searches.iter().map(entry).collect();
        fs::create_dir_all(folder)?;
        // A run that is killed must leave the earlier searches.
        let partial = folder.join("capacity.json.tmp");
        fs::write(&partial, format!("{json}\n"))?;
        fs::rename(partial, folder.join("capacity.json"))?;

        let mut notes = self.verdicts();
        let mut methods: Vec<String> = self.searches.iter().map(|entry| entry.method.clone()).collect();
        methods.sort();
        methods.dedup();
        notes.extend(methods);
        notes.extend(machine::cpus(&self.environment).map(|cpus| {
            format!("On {cpus}. One node has one CPU and the generator another; three nodes and the generator share all.")
        }));
        if !self.version.is_empty() && !self.note.contains(&self.version) {
            notes.push(format!("Binary: {}.", self.version));
        }
        notes.extend(Some(self.note.clone()).filter(|note| !note.is_empty()));
        let sections = self.sections();
        fs::write(
            folder.join("capacity.html"),
            capacity::html("Capacity at a latency budget", &notes, &sections),
        )?;
        fs::write(folder.join("capacity.svg"), capacity::sheet(&sections))
    }

    /// The binary and the machine, in the fields that a report has for them.
    pub fn origin(&self) -> Value {
        json!({
            "corelog": self.version,
            binary::IS_DEVELOPMENT: self.is_development,
            "environment": self.environment,
        })
    }

    /// Fails if a search is of another binary.
    pub fn set_binary(&mut self, version: String, is_development: bool) -> io::Result<()> {
        if !self.searches.iter().any(|entry| entry.subject == Subject::Corelog) {
            self.version = version;
            self.is_development = is_development;
        } else if self.version != version {
            let cause = "a saved search is of another binary; --fresh --only corelog replaces it";
            return Err(io::Error::other(format!("{cause}. It was: {}", self.version)));
        }
        Ok(())
    }

    pub fn get(&self, subject: Subject, nodes: usize, budget_ms: f64) -> Option<&Entry> {
        self.searches
            .iter()
            .find(|one| (one.subject, one.nodes, one.curve.budget.ms) == (subject, nodes, budget_ms))
    }

    pub fn put(&mut self, entry: Entry) {
        let key = |one: &Entry| (one.subject, one.nodes, one.curve.budget.ms);
        self.searches.retain(|one| key(one) != key(&entry));
        self.searches.push(entry);
    }

    /// Whether a Kafka keeps the first budget at no rate, and no other is known to keep it.
    pub fn needs_wide_budget(&self, nodes: usize) -> bool {
        self.kafkas(nodes, BUDGET_MS).any(|one| one.curve.keeps_no_rate())
            && self.kafkas(nodes, BUDGET_MS).all(|one| one.curve.capacity.records_per_second.is_none())
    }

    /// A paragraph for each size of cluster and each budget.
    pub fn verdicts(&self) -> Vec<String> {
        self.cases().map(|(nodes, budget_ms)| self.verdict(nodes, budget_ms)).collect()
    }

    fn verdict(&self, nodes: usize, budget_ms: f64) -> String {
        let figures = SUBJECTS.map(|subject| {
            let figure =
                self.get(subject, nodes, budget_ms).map_or("not measured".into(), |one| one.curve.figure());
            format!("{} {figure}", subject.label())
        });
        let cold = self.kafkas(nodes, budget_ms).filter_map(|one| {
            let percent = one.compiler_percent.filter(|_| one.was_compiling())?;
            Some(format!(
                " {} was still compiling after its warm-up ({percent:.0} % of a core), which favours Corelog.",
                one.subject.label()
            ))
        });
        format!(
            "{}, records/s with a p99.9 within {budget_ms} ms: {}. {}{}",
            title(nodes),
            figures.join("; "),
            self.comparison(nodes, budget_ms),
            cold.collect::<String>()
        )
    }

    /// The searches in the order of [`SUBJECTS`], or why they have no verdict.
    pub fn comparable(&self, nodes: usize, budget_ms: f64) -> Result<[&Entry; 3], &'static str> {
        let finished = |subject| self.get(subject, nodes, budget_ms).filter(|one| one.curve.is_finished());
        let [Some(zgc), Some(g1), Some(corelog)] = SUBJECTS.map(finished) else {
            return Err("There is no verdict until all three searches have finished.");
        };
        let entries = [zgc, g1, corelog];
        if entries.iter().any(|one| rate(one).is_none() && one.curve.capacity.limit == Limit::Generator) {
            return Err("The generator was the limit even at the lowest rate, so there is no verdict.");
        }
        Ok(entries)
    }

    fn comparison(&self, nodes: usize, budget_ms: f64) -> String {
        let [zgc, g1, corelog] = match self.comparable(nodes, budget_ms) {
            Ok(entries) => entries,
            Err(why) => return why.into(),
        };
        let best = better(zgc, g1);
        let (ours, theirs) = match (rate(corelog), rate(best)) {
            (None, None) => return "Neither Kafka nor Corelog keeps this budget at any rate.".into(),
            (Some(_), None) => return "Kafka keeps this budget at no rate.".into(),
            (None, Some(_)) => return "Corelog keeps this budget at no rate: the goal is missed.".into(),
            (Some(ours), Some(theirs)) => (ours, theirs),
        };
        let ratio = ours as f64 / theirs as f64;
        let is_ours_open = corelog.curve.capacity.at_least;
        let is_theirs_open = zgc.curve.capacity.at_least || g1.curve.capacity.at_least;
        let bound = match (is_ours_open, is_theirs_open) {
            (true, true) => {
                return format!(
                    "Both figures are lower bounds, so their ratio of {ratio:.2} proves nothing."
                );
            }
            (true, false) => "at least ",
            (false, true) => "at most ",
            (false, false) => "",
        };
        let goal = match ratio >= GOAL_RATIO {
            true if !is_theirs_open => "met",
            false if !is_ours_open => "missed",
            _ => "not shown",
        };
        format!(
            "Corelog has {bound}{ratio:.2} times the rate of {}, the better Kafka: the goal of {GOAL_RATIO} times is {goal}.",
            best.subject.label()
        )
    }

    fn sections(&self) -> Vec<Section<'_>> {
        let section = |(nodes, budget_ms): (usize, f64)| {
            let entries = SUBJECTS.into_iter().filter_map(|subject| self.get(subject, nodes, budget_ms));
            let wide =
                if budget_ms == BUDGET_MS { String::new() } else { format!(", budget of {budget_ms} ms") };
            Section {
                title: format!("{}{wide}", title(nodes)),
                curves: entries.map(|one| &one.curve).collect(),
            }
        };
        self.cases().map(section).collect()
    }

    /// The sizes and budgets that have a search and count.
    pub fn cases(&self) -> impl Iterator<Item = (usize, f64)> {
        let all =
            [BUDGET_MS, WIDE_BUDGET_MS].into_iter().flat_map(|ms| super::SIZES.map(|nodes| (nodes, ms)));
        all.filter(|&(nodes, ms)| ms == BUDGET_MS || self.needs_wide_budget(nodes))
            .filter(|&(nodes, ms)| SUBJECTS.iter().any(|subject| self.get(*subject, nodes, ms).is_some()))
    }

    fn kafkas(&self, nodes: usize, budget_ms: f64) -> impl Iterator<Item = &Entry> {
        [Subject::KafkaZgc, Subject::KafkaG1]
            .into_iter()
            .filter_map(move |one| self.get(one, nodes, budget_ms))
    }
}

impl Entry {
    pub fn was_compiling(&self) -> bool {
        self.compiler_percent.is_some_and(|percent| percent >= COMPILER_PERCENT_MAX)
    }
}

/// The search with the higher capacity.
pub fn better<'a>(one: &'a Entry, other: &'a Entry) -> &'a Entry {
    if rate(other) > rate(one) { other } else { one }
}

fn rate(entry: &Entry) -> Option<u64> {
    entry.curve.capacity.records_per_second
}

pub fn title(nodes: usize) -> &'static str {
    if nodes == 1 { "One node" } else { "Three nodes" }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Entry {
        /// A search on one node.
        pub fn sample(subject: Subject, rate: Option<u64>, limit: Limit) -> Self {
            let mut curve: Curve =
                serde_json::from_str(include_str!("../../../bench/snapshots/capacity.json")).unwrap();
            curve.capacity.records_per_second = rate;
            curve.capacity.limit = limit;
            curve.capacity.at_least = rate.is_some() && limit != Limit::Cluster;
            Self { subject, nodes: 1, method: "The method.".into(), compiler_percent: None, curve }
        }
    }

    /// Searches on one node, in the order of `SUBJECTS`.
    fn saved(results: [(Option<u64>, Limit); 3]) -> Saved {
        let mut saved = Saved::default();
        for (subject, (rate, limit)) in SUBJECTS.into_iter().zip(results) {
            saved.put(Entry::sample(subject, rate, limit));
        }
        saved
    }

    #[test]
    fn the_better_kafka_counts_and_a_lower_bound_proves_only_one_direction() {
        let exact = |rate| (Some(rate), Limit::Cluster);
        let open = |rate| (Some(rate), Limit::Generator);
        let none = (None, Limit::Cluster);
        for (results, expected) in [
            (
                [exact(1000), exact(2000), exact(8000)],
                "4.00 times the rate of Kafka (G1), the better Kafka: the goal of 4 times is met.",
            ),
            (
                [exact(3000), none, exact(9000)],
                "3.00 times the rate of Kafka (ZGC), the better Kafka: the goal of 4 times is missed.",
            ),
            ([exact(3000), none, open(9000)], "is not shown."),
            ([open(1000), none, exact(9000)], "is not shown."),
            ([open(1000), none, open(9000)], "their ratio of 9.00 proves nothing."),
            ([none, none, exact(9000)], "Kafka keeps this budget at no rate."),
            ([exact(1000), (None, Limit::Generator), exact(9000)], "so there is no verdict."),
            ([exact(1000), none, none], "the goal is missed."),
            (
                [exact(1000), (None, Limit::Unfinished), exact(9000)],
                "until all three searches have finished.",
            ),
        ] {
            let saved = saved(results);
            assert!(saved.verdicts()[0].ends_with(expected), "{:?}", saved.verdicts());
            assert_eq!(saved.needs_wide_budget(1), results[..2] == [none, none]);
        }
    }

    #[test]
    fn searches_of_corelog_are_of_one_binary() {
        let mut saved = Saved { version: "old".into(), ..saved([(Some(1000), Limit::Cluster); 3]) };
        saved.set_binary("old".into(), false).unwrap();
        assert!(saved.set_binary("new".into(), false).unwrap_err().to_string().ends_with("It was: old"));
        saved.searches.retain(|entry| entry.subject != Subject::Corelog);
        saved.set_binary("new".into(), false).unwrap();
        assert_eq!(saved.origin()["corelog"], "new");
    }

    #[test]
    fn saved_searches_are_read_back() {
        let folder = std::env::temp_dir().join(format!("corelog-capacity-{}", std::process::id()));
        let mut written = saved([(Some(1000), Limit::Cluster); 3]);
        written.searches[0].compiler_percent = Some(20.0);
        written.write(&folder).unwrap();
        let read = Saved::read(&folder).unwrap();
        let svg = fs::read_to_string(folder.join("capacity.svg")).unwrap();
        fs::remove_dir_all(&folder).unwrap();
        assert_eq!(read.verdicts(), written.verdicts());
        assert!(read.verdicts()[0].contains("Kafka (ZGC) was still compiling"));
        assert!(read.searches.iter().all(|entry| entry.curve.steps.len() == 2));
        assert!(svg.starts_with("<svg xmlns=") && svg.contains("One node") && svg.contains("budget, 10 ms"));
    }
}
