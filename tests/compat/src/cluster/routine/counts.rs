//! Counts what the applications of one run have seen, and compares Corelog's run with Kafka's.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::applications::{Application, Role};

/// Longer than the libraries' backoffs, and shorter than their request timeouts of 30 s.
pub const STALL: Duration = Duration::from_secs(20);
/// Longer than a group's session timeout of 45 s. A hang also counts as a stall.
pub const HANG: Duration = Duration::from_mins(1);

/// The library, the role, and the kind of error or the length of a gap in the progress.
type Key = (&'static str, Role, String);

#[derive(Debug, Default)]
struct Occurrences {
    /// Errors are counted one by one. Stalls and hangs count once for each application.
    count: usize,
    steps: BTreeSet<&'static str>,
    first: String,
}

#[derive(Debug, Default)]
pub struct Counts(BTreeMap<Key, Occurrences>);

impl Counts {
    /// `steps` has the start of each step. Errors before the first step do not count.
    pub fn of(applications: &[Application], steps: &[(Instant, &'static str)], now: Instant) -> Self {
        let mut counts = Self::default();
        let step_at = |at| steps.iter().rfind(|(start, _)| *start <= at).map(|(_, step)| *step);
        for application in applications.iter().filter(|it| !it.is_left_out) {
            let mut add = |kind: String, step, text: String| {
                let it = counts.0.entry((application.library, application.role, kind)).or_default();
                if it.count == 0 {
                    it.first = text;
                }
                it.count += 1;
                it.steps.insert(step);
            };
            for error in &application.errors {
                step_at(error.at)
                    .into_iter()
                    .for_each(|step| add(error.kind.clone(), step, error.text.clone()));
            }
            for limit in [STALL, HANG] {
                let mut gaps = application.gaps(now).filter(|(_, length)| *length >= limit);
                // The step that caused a gap may have begun just after the last progress.
                let first = gaps.find_map(|(start, length)| Some((step_at(start + STALL / 10)?, length)));
                if let Some((step, length)) = first {
                    add(gap_kind(limit), step, format!("for {length:.0?}"));
                }
            }
        }
        counts
    }
}

/// Describes the hangs of librdkafka, which no run of Kafka excuses: a stop's grace period prevents them.
pub fn hangs(run: &Counts) -> Vec<String> {
    let is_hang = |(library, _, kind): &Key| *library == "librdkafka" && *kind == gap_kind(HANG);
    run.0.iter().filter(|(key, _)| is_hang(key)).map(describe).collect()
}

/// Describes each kind that at least `runs_min` of our runs have, and none of Kafka's.
pub fn missing(ours: &[Counts], kafka: &[Counts], runs_min: usize) -> Vec<String> {
    let count = |runs: &[Counts], key: &Key| runs.iter().filter(|run| run.0.contains_key(key)).count();
    let kinds = BTreeMap::from_iter(ours.iter().flat_map(|run| &run.0)).into_iter();
    kinds.filter(|(key, _)| count(ours, key) >= runs_min && count(kafka, key) == 0).map(describe).collect()
}

/// Has a row for each kind, with a count for each run.
pub fn table(ours: &[Counts], kafka: &[Counts]) -> String {
    let mut rows =
        vec![format!("{:<13} {:<12} {:>12} {:>12}  kind\n", "library", "role", "Corelog", "Kafka")];
    let keys = BTreeSet::from_iter(ours.iter().chain(kafka).flat_map(|run| run.0.keys()));
    for key @ (library, role, kind) in keys {
        let count = |run: &Counts| run.0.get(key).map_or(0, |it| it.count).to_string();
        let [left, right] = [ours, kafka].map(|runs| Vec::from_iter(runs.iter().map(count)).join(", "));
        rows.push(format!("{library:<13} {:<12} {left:>12} {right:>12}  {kind}\n", format!("{role:?}")));
    }
    rows.concat()
}

fn describe(((library, role, kind), it): (&Key, &Occurrences)) -> String {
    format!("{library} {role:?}: {kind}, {} times in {:?}, first: {}", it.count, it.steps, it.first)
}

fn gap_kind(limit: Duration) -> String {
    format!("no progress for {limit:?}")
}

#[cfg(test)]
mod tests {
    use super::super::applications::Error;
    use super::*;

    /// A run of 100 s whose first step begins at 30 s.
    fn run(role: Role, progress_s: &[u64], errors: &[(u64, &str)]) -> Counts {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut application = Application::new("librdkafka", role, at(if role.is_new() { 30 } else { 0 }));
        application.progress.extend(progress_s.iter().map(|seconds| at(*seconds)));
        for (seconds, kind) in errors {
            application.errors.push(Error {
                at: at(*seconds),
                kind: (*kind).to_owned(),
                text: String::new(),
            });
        }
        Counts::of(&[application], &[(at(30), "step")], at(100))
    }

    const STEADY: [u64; 5] = [29, 45, 60, 75, 90];

    fn kinds(counts: &Counts) -> Vec<&str> {
        counts.0.keys().map(|(.., kind)| kind.as_str()).collect()
    }

    #[test]
    fn errors_and_gaps_count_from_the_first_step() {
        assert_eq!(kinds(&run(Role::Copier, &STEADY, &[(5, "early"), (40, "late")])), ["late"]);
        assert_eq!(kinds(&run(Role::Copier, &[29, 55, 70, 85], &[])), ["no progress for 20s"]);
        assert_eq!(kinds(&run(Role::Copier, &[29, 35], &[])), ["no progress for 20s", "no progress for 60s"]);
    }

    #[test]
    fn an_application_that_is_left_out_does_not_count() {
        let start = Instant::now();
        let mut application = Application::new("platformatic", Role::Copier, start);
        application.errors.push(Error { at: start, kind: "PRODUCER_FENCED".to_owned(), text: String::new() });
        application.is_left_out = true;
        assert!(kinds(&Counts::of(&[application], &[(start, "step")], start + HANG)).is_empty());
    }

    #[test]
    fn a_new_client_needs_only_its_first_progress() {
        assert!(kinds(&run(Role::NewProducer, &[31], &[])).is_empty());
        assert_eq!(kinds(&run(Role::NewProducer, &[60], &[])), ["no progress for 20s"]);
    }

    #[test]
    fn a_kind_is_excused_only_by_the_same_kind_in_the_same_role() {
        let ours = [run(Role::Copier, &STEADY, &[(40, "a"), (50, "a")])];
        let mut kafka =
            vec![run(Role::Copier, &STEADY, &[(40, "b")]), run(Role::Producer, &STEADY, &[(40, "a")])];
        assert_eq!(missing(&ours, &kafka, 1).len(), 1);
        kafka.push(run(Role::Copier, &STEADY, &[(90, "a")]));
        assert!(missing(&ours, &kafka, 1).is_empty());
    }

    #[test]
    fn a_kind_counts_if_any_two_runs_of_ours_have_it() {
        let with = |errors| run(Role::Copier, &STEADY, errors);
        let ours = [with(&[(40, "a")]), with(&[(40, "b"), (40, "c")]), with(&[(40, "b")])];
        let found = missing(&ours, &[run(Role::Copier, &[29, 35], &[])], 2);
        assert!(matches!(&found[..], [only] if only.starts_with("librdkafka Copier: b,")), "{found:?}");
    }

    #[test]
    fn one_hang_of_librdkafka_counts_and_a_stall_does_not() {
        assert_eq!(hangs(&run(Role::Copier, &[29, 35], &[])).len(), 1);
        assert!(hangs(&run(Role::Copier, &[29, 55, 70, 85], &[])).is_empty());
    }
}
