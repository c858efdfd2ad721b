//! The highest rate at which Corelog and Kafka keep a p99.9 of 10 ms, by the search of `corelog bench
//! capacity`.
//!
//! Invariants:
//! - the result is saved after each step, and a later run continues from it, with the same binary;
//! - in one run, a subject is started and warmed once, whatever its budgets;
//! - a subject that fails does not keep the others from being measured.

mod flusher;
pub(crate) mod saved;

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Instant;

use bench::capacity::{Curve, Search};
use kafka_client::signals;

use super::cluster::Cluster;
use crate::rig::baseline::{self, Baseline, REMOVAL, WarmUp};
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, binary, machine, repository};
use crate::sys::Cpus;
use flusher::Flusher;
use saved::{Entry, Saved};

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub subjects: Vec<Subject>,
    /// Numbers of nodes, from [`SIZES`].
    pub sizes: Vec<usize>,
    /// In place of `workload.yaml`.
    pub workload: Option<PathBuf>,
    /// The length of a long step. By default it just meets the flusher.
    pub long_s: Option<u64>,
    pub short_s: u64,
    pub rate_min: u64,
    /// A subject starts no further step after this long, and stays unfinished.
    pub search_seconds_max: f64,
    pub warm_seconds_max: f64,
    pub is_tuned: bool,
    /// Discards the saved searches of the chosen subjects and sizes.
    pub is_fresh: bool,
    pub is_quick: bool,
    pub folder: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    KafkaZgc,
    KafkaG1,
    Corelog,
}

/// Kafka comes first, since its result decides whether the wide budget is needed.
pub const SUBJECTS: [Subject; 3] = [Subject::KafkaZgc, Subject::KafkaG1, Subject::Corelog];
pub const SIZES: [usize; 2] = [1, 3];
const BUDGET_MS: f64 = 10.0;
/// Added if Kafka keeps the first budget at no rate.
const WIDE_BUDGET_MS: f64 = 50.0;
/// Records a second over all replicas, and the length of one load.
const WARM_RATE: u64 = 9000;
const WARM_SECONDS: u64 = 15;
/// Without these, each step would wait 3 s for its group, and the flusher would visit idle partitions.
const SETTINGS: [(&str, &str); 2] =
    [("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.num.partitions", "3")];

impl Subject {
    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::KafkaZgc => "kafka-zgc",
            Self::KafkaG1 => "kafka-g1",
            Self::Corelog => "corelog",
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::KafkaZgc => "Kafka (ZGC)",
            Self::KafkaG1 => "Kafka (G1)",
            Self::Corelog => "Corelog",
        }
    }
}

/// Runs the searches that are not finished yet, and returns the verdicts.
pub fn measure(run: &Run) -> io::Result<Vec<String>> {
    let mut saved = Saved::read(&run.folder)?;
    let is_chosen = |entry: &Entry| run.subjects.contains(&entry.subject) && run.sizes.contains(&entry.nodes);
    saved.searches.retain(|entry| !(run.is_fresh && is_chosen(entry)));
    if let Some(other) = saved.searches.iter().find(|entry| is_chosen(entry) && entry.method != run.method())
    {
        let cause =
            format!("a saved search has another method; --fresh replaces it. It was: {}", other.method);
        return Err(io::Error::other(cause));
    }
    if run.subjects.contains(&Subject::Corelog) {
        saved.set_binary(binary::version(&run.setup.corelog)?, binary::is_development(&run.setup.corelog))?;
    }
    saved.is_quick = run.is_quick || (saved.is_quick && !saved.searches.is_empty());
    fs::create_dir_all(&run.setup.dir)?;
    signals::watch();
    let mut failures = Vec::new();
    for &nodes in &run.sizes {
        for &subject in &run.subjects {
            if next_budget(&saved, subject, nodes).is_some() {
                saved.environment = machine::environment(&run.setup.dir);
                if !run.setup.note.is_empty() {
                    saved.note.clone_from(&run.setup.note);
                }
                println!("{}, nodes: {nodes}", subject.label());
                match run.start_and_search(subject, nodes, &mut saved) {
                    Err(error) if !signals::is_stopped() => {
                        println!("FAILED: {error}");
                        failures.push(format!("--only {} --nodes {nodes}", subject.name()));
                    }
                    result => result?,
                }
                // The folder does not exist if the start has failed early.
                let _ = fs::remove_dir_all(run.dir_of(subject, nodes));
            }
        }
    }
    saved.write(&run.folder)?;
    if failures.is_empty() {
        return Ok(saved.verdicts());
    }
    println!("\n{}", saved.verdicts().join("\n"));
    Err(io::Error::other(format!("some searches failed; continue them with\n  {}", failures.join("\n  "))))
}

/// The first budget whose search is needed and not finished.
fn next_budget(saved: &Saved, subject: Subject, nodes: usize) -> Option<f64> {
    let needed = [BUDGET_MS].into_iter().chain(saved.needs_wide_budget(nodes).then_some(WIDE_BUDGET_MS));
    needed
        .into_iter()
        .find(|ms| saved.get(subject, nodes, *ms).is_none_or(|entry| !entry.curve.is_finished()))
}

/// The compiler's highest share: at the end of the warm-up, during the searches, or in an `earlier` run.
fn compiler_percent(warm_up: Option<WarmUp>, earlier: Option<f64>) -> Option<f64> {
    let own = warm_up.map(|it| it.compiler_percent.max(it.measured_compiler_percent));
    own.into_iter().chain(earlier).reduce(f64::max)
}

impl Run {
    fn dir_of(&self, subject: Subject, nodes: usize) -> PathBuf {
        self.setup.dir.join(format!("{}-{nodes}", subject.name()))
    }

    fn start_and_search(&self, subject: Subject, nodes: usize, saved: &mut Saved) -> io::Result<()> {
        let dir = self.dir_of(subject, nodes);
        let setup = Setup { dir: dir.clone(), has_zgc: subject == Subject::KafkaZgc, ..self.setup.clone() };
        let server = if subject == Subject::Corelog { Server::Corelog } else { Server::Kafka };
        let tuning = if nodes == 1 { baseline::ONE_CORE } else { baseline::ALL_CORES };
        let baseline = Baseline {
            warm_seconds_max: self.warm_seconds_max,
            tuning: if self.is_tuned { tuning } else { &[] },
        };
        let configure = |plan: &mut Plan| {
            baseline.tune(plan);
            plan.set(SETTINGS);
        };
        let _flusher = flusher::is_needed().then(|| Flusher::start(dir));
        if nodes == 1 {
            let mut plan = setup.plan(server.name(), Some(SERVER_CPU))?;
            configure(&mut plan);
            let node = server.start(&plan)?;
            let own = Cpus::current()?;
            Cpus::one(GENERATOR_CPU).enter()?;
            let result = self.warm_and_search(subject, &[&node], baseline, saved);
            result.and(own.enter()).and(node.kill())
        } else {
            let cluster = Cluster::start_with(&setup, server, configure)?;
            cluster.wait_for_brokers()?;
            self.warm_and_search(subject, &cluster.running().collect::<Vec<_>>(), baseline, saved)
        }
    }

    fn warm_and_search(
        &self,
        subject: Subject,
        running: &[&RunningServer],
        baseline: Baseline,
        saved: &mut Saved,
    ) -> io::Result<()> {
        let nodes = running.len();
        let mut warmer = self.search(subject, running, BUDGET_MS)?;
        let mut warm = |seconds: u64| {
            let result = warmer.warm(WARM_RATE / nodes as u64, seconds);
            let kind = if signals::is_stopped() { io::ErrorKind::Interrupted } else { io::ErrorKind::Other };
            result.map_err(|error| io::Error::new(kind, error))
        };
        // Both brokers create their internal topics in this first load.
        warm(1)?;
        let mut warmed =
            baseline.warm_on(running, || warm(WARM_SECONDS.min(self.warm_seconds_max.ceil() as u64)))?;
        std::thread::sleep(REMOVAL);

        let began = Instant::now();
        let has_time = || began.elapsed().as_secs_f64() < self.search_seconds_max;
        while let Some(budget_ms) = next_budget(saved, subject, nodes).filter(|_| has_time()) {
            let earlier = saved.get(subject, nodes, budget_ms).or(saved.get(subject, nodes, BUDGET_MS));
            // Steps that are reused keep the flaw of their run.
            let earlier_percent = earlier.and_then(|entry| entry.compiler_percent);
            let earlier = earlier.map(|entry| entry.curve.clone());
            let mut save = |curve: &Curve, warm_up: Option<WarmUp>| {
                let compiler_percent = compiler_percent(warm_up, earlier_percent);
                saved.put(Entry {
                    subject,
                    nodes,
                    method: self.method(),
                    compiler_percent,
                    curve: curve.clone(),
                });
                saved.write(&self.folder)
            };
            let mut search = self.search(subject, running, budget_ms)?;
            let before = warmed.warm_up();
            let mut last_saved = None;
            let curve = warmed.during(|| {
                search.run(earlier.as_ref(), &mut |curve| {
                    // The removal of a long step's files must not disturb the next step.
                    if curve.steps.last().is_some_and(|step| step.is_long) {
                        std::thread::sleep(REMOVAL);
                    }
                    last_saved = Some(curve.clone());
                    save(curve, before).is_ok() && has_time()
                })
            });
            println!("{}: {}", subject.label(), curve.answer());
            // The step that failed is not saved, so the next run repeats it.
            if let Some(failure) = curve.failure() {
                if let Some(curve) = last_saved {
                    save(&curve, warmed.warm_up())?;
                }
                return Err(io::Error::other(format!("{}: {failure}", subject.label())));
            }
            save(&curve, warmed.warm_up())?;
        }
        Ok(())
    }

    fn search(&self, subject: Subject, running: &[&RunningServer], budget_ms: f64) -> io::Result<Search> {
        let own = repository().join("perf/src/measurements/capacity/workload.yaml");
        let args = [
            self.workload.as_ref().unwrap_or(&own).display().to_string(),
            format!("--bootstrap-server={}", running[0].at),
            format!("--budget=p99.9={budget_ms}ms"),
            format!("--label={}", subject.label()),
            format!("--replication-factor={}", running.len()),
            format!("--duration={}s", self.long_s()),
            format!("--step-duration={}s", self.short_s),
            format!("--min-rate={}", self.rate_min),
            "--warmup=0".to_owned(),
        ];
        let mut search = Search::from_args(&args).map_err(io::Error::other)?;
        search.set_delete_delay(REMOVAL);
        Ok(search)
    }

    /// A step has a warm-up of a sixth of its length. The kernel's own flusher comes up to 5 s later than the
    /// imitation.
    fn long_s(&self) -> u64 {
        self.long_s.unwrap_or(if flusher::is_needed() { 30 } else { 35 })
    }

    fn method(&self) -> String {
        let workload = match self.workload.as_ref().and_then(|file| file.file_name()) {
            Some(name) => format!("The workload {}", name.display()),
            None => "Records of 1 KiB from 16 producers with acks=all and linger.ms=0 to 12 partitions, and one consumer".into(),
        };
        format!(
            "{workload}. Short steps of {} s and long ones of {} s, from {} records/s up. Linux's default flusher is {}. \
             Threads and socket buffers are {} on both brokers.",
            self.short_s,
            self.long_s(),
            self.rate_min,
            if flusher::is_needed() { "imitated" } else { "on" },
            if self.is_tuned { "tuned" } else { "Kafka's defaults" }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_compiler_counts_during_the_search_too() {
        let warm_up =
            WarmUp { seconds: 60.0, passes: 4, compiler_percent: 2.0, measured_compiler_percent: 9.0 };
        assert_eq!(compiler_percent(Some(warm_up), Some(3.0)), Some(9.0));
        assert_eq!(compiler_percent(Some(warm_up), Some(20.0)), Some(20.0));
        assert_eq!(compiler_percent(None, None), None);
    }
}
