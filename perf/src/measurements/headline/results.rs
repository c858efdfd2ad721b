//! The file of `perf headline` and `perf keyed`. Beside its series, each row has its state, its machine and
//! its notes, so that it can be retaken alone.
//!
//! Invariant: the file is replaced as a whole after every change, so a run that dies keeps all that it has
//! measured.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::zgc::TunedKafka;
use super::{Row, Run};
use crate::clock;
use crate::rig::baseline::{Baseline, Warmed};
use crate::rig::binary::{self, IS_DEVELOPMENT};
use crate::rig::pairing::ZGC_IN_DATA_FOLDER;
use crate::rig::results::{Figures, Results, push};
use crate::rig::servers::{KAFKA_HEAP, KAFKA_VERSION, KAFKA_ZGC, Server};
use crate::rig::{Setup, machine, repository};

/// Saves a stage's measurements to the result file.
pub(super) struct Recorder {
    results: Results,
    file: PathBuf,
    /// The data folder, which an error's text may name.
    dir: PathBuf,
    is_quick: bool,
    /// One entry for each attempt that failed.
    errors: Vec<(Row, &'static str)>,
    /// Set while the Kafka with ZGC is measured. It goes first, so it ends no row.
    pub has_zgc: bool,
}

/// After this many failed attempts, a server is left out of the rest of a row.
const ERRORS_COUNT_MAX: usize = 2;

impl Results {
    pub fn read(file: &Path) -> io::Result<Self> {
        let read = || {
            let value: Value = serde_json::from_slice(&fs::read(file)?)?;
            let is_row = |row: &Value| row["series"].is_object() && row["notes"].is_array();
            match value["rows"].as_object().is_some_and(|rows| rows.values().all(is_row)) {
                true => Ok(Self(value)),
                false => Err(io::Error::other("not a headline result")),
            }
        };
        read().map_err(|error: io::Error| io::Error::other(format!("{}: {error}", file.display())))
    }

    /// Like [`Self::read`], but a missing file is an empty result.
    pub fn read_or_default(file: &Path) -> io::Result<Self> {
        if file.exists() { Self::read(file) } else { Ok(Self::default()) }
    }

    /// Adds the complete rows of a result of `perf keyed`.
    #[must_use]
    pub fn with_keyed(mut self, keyed: &Self) -> Self {
        for row in super::keyed::ROWS.into_iter().filter(|row| keyed.row(*row)["state"] == "done") {
            *self.row_mut(row) = keyed.row(row).clone();
        }
        self
    }

    pub(super) fn write(&self, file: &Path) -> io::Result<()> {
        file.parent().map_or(Ok(()), fs::create_dir_all)?;
        let next = file.with_extension("next");
        fs::write(&next, format!("{}\n", self.0))?;
        fs::rename(next, file)
    }

    /// Records the machine and the versions. It fails if Corelog's binary does not run.
    pub(super) fn describe(&mut self, setup: &Setup) -> io::Result<()> {
        self.0["corelog"] = json!(binary::version(&setup.corelog)?);
        self.0[IS_DEVELOPMENT] = json!(binary::is_development(&setup.corelog));
        self.0["kafka"] = json!({ "version": KAFKA_VERSION, "heap": KAFKA_HEAP });
        self.0["environment"] = machine::environment(&setup.dir);
        if !setup.note.is_empty() {
            self.0["note"] = json!(setup.note);
        }
        if self.0["rows"].is_null() {
            self.0["rows"] = json!({});
        }
        Ok(())
    }

    pub(super) fn reset(&mut self, row: Row) {
        let corelog = self.0["corelog"].clone();
        *self.row_mut(row) = json!({ "state": "pending", "began_ms": clock::wall_ms(), "corelog": corelog, "series": {}, "notes": [] });
        for field in ["environment", IS_DEVELOPMENT] {
            self.row_mut(row)[field] = self.0[field].clone();
        }
    }

    /// Called when the row's stage has ended. A row that is still pending fails with `reason`. If a repeated
    /// measurement fails, the complete result in `earlier` is kept. Returns whether the row succeeded.
    pub(super) fn conclude(&mut self, row: Row, reason: &str, earlier: &Self) -> bool {
        if self.row(row)["state"] == "pending" {
            self.row_mut(row)["state"] = json!("failed");
            self.note(row, reason);
        }
        let has_failed = self.row(row)["state"] == "failed";
        if has_failed {
            println!("FAILED: {}: {}", row.name(), self.notes(row).collect::<Vec<_>>().join("; "));
            if earlier.row(row)["state"] == "done" {
                println!("{} keeps the figures that it had", row.name());
                *self.row_mut(row) = earlier.row(row).clone();
            }
        } else {
            self.keep_earlier_takes(row, earlier);
        }
        !has_failed
    }

    pub(super) fn note(&mut self, row: Row, text: &str) {
        push(&mut self.row_mut(row)["notes"], json!(text));
    }

    /// Prints a note and adds it to a row. Local paths, such as the data folder `dir`, are removed from it,
    /// because result files are checked in.
    pub(super) fn report(&mut self, row: Row, text: &str, dir: &Path) {
        println!("{}: {text}", row.name());
        let text =
            text.replace(&*dir.to_string_lossy(), "DIR").replace(&*repository().to_string_lossy(), ".");
        let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
        self.note(row, &line.chars().take(200).collect::<String>());
    }

    /// The length of a row's rounds.
    pub(super) fn seconds(&self, row: Row) -> Option<f64> {
        self.row(row)["seconds"].as_f64()
    }

    pub(super) fn notes(&self, row: Row) -> impl Iterator<Item = &str> {
        self.row(row)["notes"].as_array().into_iter().flatten().filter_map(Value::as_str)
    }
}

/// The field of a row that has Kafka's warm-up.
pub(super) fn baseline_key(has_zgc: bool) -> &'static str {
    if has_zgc { "zgc_baseline" } else { "baseline" }
}

impl Recorder {
    pub(super) fn open(run: &Run) -> io::Result<Self> {
        Ok(Self {
            results: Results::read(&run.file)?,
            file: run.file.clone(),
            dir: run.setup.dir.clone(),
            is_quick: run.is_quick,
            errors: Vec::new(),
            has_zgc: false,
        })
    }

    /// Measures one round. The first failure of a server in a row is noted and retried; the second fails the
    /// row.
    pub(super) fn round(
        &mut self,
        row: Row,
        server: Server,
        mut measure: impl FnMut() -> io::Result<Figures>,
    ) {
        let side = self.side(server);
        while self.errors_count(row, side) < ERRORS_COUNT_MAX {
            match measure() {
                Ok(figures) => return self.add(row, server, &figures),
                Err(error) => {
                    self.errors.push((row, side));
                    self.note(row, &format!("a round of {side} failed: {error}"));
                }
            }
        }
    }

    pub(super) fn add(&mut self, row: Row, server: Server, figures: &[(&str, f64)]) {
        self.results.add_round(row, self.side(server), figures);
        self.save();
    }

    /// The row fails, and the server is left out of the rest of it.
    pub(super) fn fail(&mut self, row: Row, server: Server, error: &io::Error) {
        self.errors.extend([(row, self.side(server)); ERRORS_COUNT_MAX]);
        self.note(row, &format!("{} failed: {error}", self.side(server)));
    }

    pub(super) fn skip(&mut self, row: Row, reason: &str) {
        self.results.row_mut(row)["state"] = json!("skipped");
        self.note(row, reason);
    }

    pub(super) fn note(&mut self, row: Row, text: &str) {
        self.results.report(row, text, &self.dir);
        self.save();
    }

    /// Records on which file system the Kafka with ZGC runs a row.
    pub(super) fn place_zgc(&mut self, row: Row, kafka: &TunedKafka) {
        self.results.row_mut(row)[ZGC_IN_DATA_FOLDER] = json!(kafka.is_in_data_folder());
        if let Some(note) = &kafka.note {
            self.note(row, note);
        }
    }

    pub(super) fn baseline(&mut self, row: Row, baseline: &Baseline, warmed: &Warmed) {
        let mut figures = baseline.figures(warmed.warm_up().as_slice());
        // Each round records its own compiler share.
        if let Some(warm_up) = figures["warm_ups"].get_mut(0).and_then(Value::as_object_mut) {
            warm_up.remove("measured_compiler_percent");
        }
        self.results.row_mut(row)[baseline_key(self.has_zgc)] = figures;
    }

    pub(super) fn median(&self, row: Row, series: &str) -> Option<f64> {
        self.results.median(row, series)
    }

    pub(super) fn end(&mut self, row: Row) {
        if self.has_zgc {
            return;
        }
        let has_failed = self.errors.iter().any(|(_, side)| self.errors_count(row, side) >= ERRORS_COUNT_MAX);
        self.results.row_mut(row)["state"] = json!(if has_failed { "failed" } else { "done" });
        self.save();
    }

    fn side(&self, server: Server) -> &'static str {
        if self.has_zgc { KAFKA_ZGC } else { server.name() }
    }

    fn errors_count(&self, row: Row, side: &str) -> usize {
        self.errors.iter().filter(|error| **error == (row, side)).count()
    }

    fn save(&mut self) {
        if self.is_quick {
            self.results.0["quick"] = json!(true);
        }
        if let Err(error) = self.results.write(&self.file) {
            eprintln!("perf: cannot save {}: {error}", self.file.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three rounds of Kafka, whose attempts fail where `attempts` is `false`.
    fn record(name: &str, attempts: &[bool]) -> Results {
        let dir = std::env::temp_dir().join(format!("headline-{name}-{}", std::process::id()));
        let file = dir.join("headline.json");
        let mut results = Results::default();
        results.reset(Row::Large);
        let mut recorder = Recorder {
            results,
            file: file.clone(),
            dir: dir.clone(),
            is_quick: false,
            errors: Vec::new(),
            has_zgc: false,
        };
        let mut attempts = attempts.iter();
        for _ in 0..3 {
            recorder.round(Row::Large, Server::Kafka, || {
                match attempts.next().expect("no further attempt") {
                    true => Ok(vec![("mb_per_s", 400.0)]),
                    false => Err(io::Error::other(format!("no\n{}/log", dir.display()))),
                }
            });
        }
        recorder.end(Row::Large);
        let results = Results::read(&file).unwrap();
        fs::remove_dir_all(dir).unwrap();
        results
    }

    #[test]
    fn one_failed_round_is_noted_and_retried() {
        let mut results = record("retried", &[true, false, true, true]);
        assert!(results.conclude(Row::Large, "", &Results::default()));
        assert_eq!(results.values(Row::Large, "kafka.mb_per_s"), [400.0; 3]);
        assert_eq!(results.notes(Row::Large).collect::<Vec<_>>(), ["a round of kafka failed: no DIR/log"]);
    }

    #[test]
    fn two_failed_rounds_fail_a_measurement_but_keep_its_earlier_complete_result() {
        let earlier = record("complete", &[true; 3]);
        let mut results = record("failed", &[true, false, false]);
        assert!(!results.conclude(Row::Large, "", &Results::default()));
        assert_eq!(results.values(Row::Large, "kafka.mb_per_s"), [400.0]);
        assert!(!results.conclude(Row::Large, "", &earlier));
        assert_eq!(results.row(Row::Large), earlier.row(Row::Large));
    }

    #[test]
    fn measurement_fails_if_its_stage_ends_without_a_result() {
        let mut results = Results::default();
        results.reset(Row::Xfs);
        assert!(!results.conclude(Row::Xfs, "its stage took too long", &Results::default()));
        assert_eq!(results.notes(Row::Xfs).collect::<Vec<_>>(), ["its stage took too long"]);
    }
}
