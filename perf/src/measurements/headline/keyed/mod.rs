//! `perf keyed`: keyed records on three replicas through real clients, and the bare replicated server's row.
//!
//! Kafka runs all its rows after one warm-up and is then killed, since even idle JVMs would lengthen
//! Corelog's tail. The other sides of a row run at the same time and get the load in alternating rounds.

mod clients;
pub mod report;
mod subject;

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::process::Command;

use kafka_client::signals;
use serde_json::json;

use super::Row;
use super::results::baseline_key;
use super::zgc::TunedKafka;
use crate::measurements::cluster::replicated::PARTITIONS;
use crate::measurements::security::make_key_store;
use crate::rig::Setup;
use crate::rig::bare::replicated::BareCluster;
use crate::rig::baseline::{Baseline, any_succeeded};
use crate::rig::machine::PageCache;
use crate::rig::pairing::ZGC_IN_DATA_FOLDER;
use crate::rig::results::{Figures, Results};
use crate::rig::servers::{self, KAFKA_ZGC, Server};
use crate::sys;
use clients::{Client, Library, Load};
use subject::{Layout, Subject};

pub struct Run {
    pub setup: Setup,
    pub rows: Vec<Row>,
    pub rounds: usize,
    pub seconds: f64,
    /// The length of a round of [`Row::Keyed`], which the summary shows.
    pub summary_seconds: f64,
    pub baseline: Baseline,
    /// Whether the latency rows also run on a Kafka with ZGC.
    pub adds_zgc: bool,
    /// A second binary of Corelog to compare with.
    pub before: Option<PathBuf>,
}

struct Rig<'a> {
    run: &'a Run,
    results: Results,
    clients: Vec<Client>,
    is_java_warm: bool,
    /// The rows and sides that have used their one retry.
    retried: Vec<(Row, String)>,
    failed: Vec<Row>,
}

/// In the order of a run. Neighbours with the same layouts share their clusters.
pub const ROWS: [Row; 8] = [
    Row::Keyed,
    Row::Librdkafka,
    Row::Tls,
    Row::Syscalls,
    Row::Busy,
    Row::Shards,
    Row::Partitions,
    Row::Replicated,
];
const KAFKA_ROWS: [Row; 4] = [Row::Keyed, Row::Librdkafka, Row::Tls, Row::Busy];
const USUAL: Layout = Layout { shards: None, partitions: 100 };
/// How long each load runs in a pass of Kafka's warm-up.
const PASS_SECONDS: f64 = 5.0;
const CLIENT_WARM_SECONDS: f64 = 2.0;

/// Returns `earlier` with the rows of this run, and the rows that failed.
pub fn measure(run: &Run, earlier: &Results) -> io::Result<(Results, Vec<Row>)> {
    let setup = &run.setup;
    fs::create_dir_all(&setup.dir)?;
    bench::raise_open_files_limit();
    signals::watch();
    make_key_store(&setup.dir)?;
    let mut rig = Rig {
        run,
        results: earlier.clone(),
        clients: Vec::new(),
        is_java_warm: false,
        retried: Vec::new(),
        failed: Vec::new(),
    };
    rig.results.describe(setup)?;
    // Checks the programs first, so that a missing program is reported before Kafka's long warm-up.
    run.before.iter().try_for_each(|binary| servers::run(Command::new(binary).arg("--version")))?;
    for &row in &run.rows {
        rig.results.reset(row);
        rig.results.row_mut(row)["seconds"] = json!(run.seconds_of(row));
        if row != Row::Replicated {
            rig.client(load(row).library)?;
        }
    }
    let mut cache = setup.page_cache()?;
    cache.as_mut().map_or(Ok(()), PageCache::fill)?;
    let rows: Vec<Row> = KAFKA_ROWS.into_iter().filter(|row| run.rows.contains(row)).collect();
    if setup.servers.contains(&Server::Kafka) && !rows.is_empty() {
        let latency_rows: Vec<Row> = rows.iter().copied().filter(|row| row.compares_latency()).collect();
        if run.adds_zgc && !latency_rows.is_empty() {
            let kafka = TunedKafka::in_data_folder(setup);
            fs::create_dir_all(&kafka.setup.dir)?;
            for &row in &latency_rows {
                rig.results.row_mut(row)[ZGC_IN_DATA_FOLDER] = json!(true);
            }
            rig.attempt(&latency_rows, |rig| rig.measure_kafka(&kafka.setup, &latency_rows));
        }
        rig.attempt(&rows, |rig| rig.measure_kafka(setup, &rows));
    }
    if setup.servers.contains(&Server::Corelog) {
        for rows in run.rows.chunk_by(|one, other| layouts(*one) == layouts(*other)) {
            rig.attempt(rows, |rig| rig.measure_corelog(rows));
        }
    }
    for row in run.rows.iter().filter(|row| !rig.failed.contains(row)) {
        rig.results.row_mut(*row)["state"] = json!("done");
    }
    let mut failed = run.rows.clone();
    failed.retain(|row| !rig.results.conclude(*row, "not all rounds were measured", earlier));
    Ok((rig.results, failed))
}

fn load(row: Row) -> Load {
    let usual = Load { library: Library::Java, rate: 2000.0, linger_ms: 5, is_tls: false };
    match row {
        Row::Librdkafka => Load { library: Library::Librdkafka, ..usual },
        Row::Tls => Load { is_tls: true, ..usual },
        Row::Busy => Load { rate: 10_000.0, ..usual },
        Row::Shards | Row::Partitions => Load { rate: 500.0, linger_ms: 0, ..usual },
        _ => usual,
    }
}

/// The layouts that a row compares, each with the prefix of its quantities.
fn layouts(row: Row) -> Vec<(&'static str, Layout)> {
    let layout = |shards, partitions| Layout { shards: Some(shards), partitions };
    match row {
        Row::Shards => vec![("", layout(32, 120)), ("few.", layout(1, 120))],
        Row::Partitions => vec![("", layout(1, 1200)), ("few.", layout(1, 12))],
        Row::Replicated => vec![("", layout(1, PARTITIONS))],
        _ => vec![("", USUAL)],
    }
}

impl Run {
    fn seconds_of(&self, row: Row) -> f64 {
        if row == Row::Keyed { self.summary_seconds } else { self.seconds }
    }
}

impl Rig<'_> {
    /// Runs `measure`. An error marks only these `rows` as failed, and the run continues.
    fn attempt(&mut self, rows: &[Row], measure: impl FnOnce(&mut Self) -> io::Result<()>) {
        if let Err(error) =
            if signals::is_stopped() { Err(io::ErrorKind::Interrupted.into()) } else { measure(self) }
        {
            rows.iter().for_each(|row| self.results.report(*row, &error.to_string(), &self.run.setup.dir));
            self.failed.extend(rows);
        }
    }

    fn measure_kafka(&mut self, setup: &Setup, rows: &[Row]) -> io::Result<()> {
        let Run { baseline, rounds, .. } = self.run;
        let side = format!("{}.", if setup.has_zgc { KAFKA_ZGC } else { Server::Kafka.name() });
        let kafka = Subject::start(self.run, setup, Server::Kafka, USUAL)?;
        let warmed = baseline.warm_on(&kafka.cluster.running().collect::<Vec<_>>(), || {
            let seconds = PASS_SECONDS.min(baseline.warm_seconds_max);
            let mut results = Vec::new();
            for &row in rows {
                let result = self.round(row, &kafka, seconds);
                match &result {
                    Err(_) if signals::is_stopped() => return Err(io::ErrorKind::Interrupted.into()),
                    Err(error) => {
                        self.results.report(row, &format!("in Kafka's warm-up: {error}"), &setup.dir)
                    }
                    Ok(figures) => Results::default().add_round(row, "warm-up", figures),
                }
                results.push(result.map(drop));
            }
            any_succeeded(results)
        })?;
        for &row in rows {
            self.results.row_mut(row)[baseline_key(setup.has_zgc)] =
                baseline.figures(warmed.warm_up().as_slice());
            self.settle()?;
            for _ in 0..*rounds {
                self.record(row, &side, |rig| rig.round(row, &kafka, rig.run.seconds_of(row)));
            }
        }
        kafka.remove();
        Ok(())
    }

    fn measure_corelog(&mut self, rows: &[Row]) -> io::Result<()> {
        let Run { setup, before, rounds, seconds, .. } = self.run;
        let mut subjects = Vec::new();
        for (name, binary) in before.iter().map(|it| ("baseline", it)).chain([("corelog", &setup.corelog)]) {
            for (prefix, layout) in layouts(rows[0]) {
                let side = format!("{name}.{prefix}");
                let dir = setup.dir.join(format!("{side}{}", rows[0].name()));
                let setup = Setup { dir, corelog: binary.clone(), ..setup.clone() };
                subjects.push((side, Subject::start(self.run, &setup, Server::Corelog, layout)?));
            }
        }
        let has_bare = rows == [Row::Replicated] && setup.servers.contains(&Server::Bare);
        let bare = has_bare.then(|| BareCluster::start(&setup.dir)).transpose()?;
        for &row in rows {
            // TLS runs client code that no other row has compiled.
            if row == Row::Tls || (!self.is_java_warm && !matches!(row, Row::Librdkafka | Row::Replicated)) {
                let warming = if row == Row::Tls { row } else { Row::Keyed };
                if let Err(error) = self.round(warming, &subjects[0].1, CLIENT_WARM_SECONDS.min(*seconds)) {
                    self.results.report(row, &format!("in the client's warm-up: {error}"), &setup.dir);
                }
                self.is_java_warm = true;
            }
            self.settle()?;
            for _ in 0..*rounds {
                for (side, subject) in &subjects {
                    self.record(row, side, |rig| rig.round(row, subject, rig.run.seconds_of(row)));
                }
                if bare.is_some() {
                    self.record(row, "bare.", |_| subjects[0].1.steady(bare.as_ref(), *seconds));
                }
                subjects.reverse();
            }
        }
        subjects.into_iter().for_each(|(_, subject)| subject.remove());
        Ok(())
    }

    /// Keeps the write-back of earlier rows out of the next one.
    fn settle(&self) -> io::Result<()> {
        sys::sync_filesystem(&File::open(&self.run.setup.dir)?)
    }

    /// Measures one round. A side's first failure in a row is noted and retried; its second fails the row.
    fn record(&mut self, row: Row, side: &str, measure: impl Fn(&mut Self) -> io::Result<Figures>) {
        if self.failed.contains(&row) {
            return;
        }
        self.attempt(&[row], |rig| {
            let name = side.trim_end_matches('.');
            let figures = measure(rig).or_else(|error| {
                let retry = (row, name.to_owned());
                if rig.retried.contains(&retry) {
                    return Err(error);
                }
                rig.retried.push(retry);
                rig.results.report(row, &format!("a round of {name} failed: {error}"), &rig.run.setup.dir);
                // An unmeasured round warms the restarted client, and consumes the backlog.
                measure(rig).and_then(|_| measure(rig))
            })?;
            rig.results.add_round(row, name, &figures);
            Ok(())
        });
    }

    fn round(&mut self, row: Row, subject: &Subject, seconds: f64) -> io::Result<Figures> {
        let load = load(row);
        match row {
            _ if signals::is_stopped() => Err(io::ErrorKind::Interrupted.into()),
            Row::Replicated => subject.steady(None, seconds),
            Row::Syscalls => subject.system_calls(self.client(load.library)?, load),
            _ => subject.keyed(self.client(load.library)?, load, seconds),
        }
    }

    /// Starts the library's program unless it is running.
    fn client(&mut self, library: Library) -> io::Result<&mut Client> {
        self.clients.retain_mut(|client| matches!(client.child.try_wait(), Ok(None)));
        if self.clients.iter().all(|client| client.library != library) {
            self.clients.push(Client::start(&self.run.setup, library)?);
        }
        Ok(self.clients.iter_mut().find(|client| client.library == library).expect("it was started"))
    }
}
