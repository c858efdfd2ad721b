//! Compares the `ring`, `epoll` and `glommio` runtimes of one binary on the same workloads.

use std::fmt::Write;
use std::fs;
use std::io;

use crate::measurements::side_by_side::{Comparison, Sample};
use crate::rig::machine::PageCache;
use crate::rig::report::{self, RunInfo, median, range, sorted};
use crate::rig::servers::Server;
use crate::rig::table::{Table, cells};
use crate::rig::workload::{Shape, Workload};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, with_cpu_time};
use crate::sys::Cpus;

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Comparison,
    samples: Vec<(&'static str, Sample)>,
}

/// The values of `corelog.runtime`.
const RUNTIMES: [&str; 3] = ["ring", "epoll", "glommio"];

/// Runs every workload on every runtime. The order of the runtimes rotates with each round.
pub fn compare(run: &Comparison) -> io::Result<Report> {
    let setup = &run.setup;
    let mut report = Report { info: setup.begin()?, run: run.clone(), samples: Vec::new() };
    let mut cache = setup.preheat.then(|| PageCache::new(&setup.dir)).transpose()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    for round in 0..run.rounds {
        for runtime in RUNTIMES.into_iter().cycle().skip(round).take(RUNTIMES.len()) {
            let mut plan = setup.plan(runtime, Some(SERVER_CPU))?;
            plan.settings.push(("corelog.runtime", runtime.to_owned()));
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
            let running = Server::Corelog.start(&plan)?;
            for &workload in &run.workloads {
                let (outcome, cpu) = with_cpu_time(&running, |on_window| {
                    workload.run(running.at, run.seconds, &Shape::default(), on_window)
                })?;
                let sample = Sample { server: Server::Corelog, workload, round, outcome, cpu };
                println!("{runtime:<8}{}", sample.line());
                report.samples.push((runtime, sample));
            }
            running.kill()?;
            fs::remove_dir_all(&plan.dir)?;
        }
    }
    Ok(report)
}

impl Report {
    fn put_row(&self, table: &mut Table<'_>, workload: Workload, unit: &str, value: fn(&Sample) -> f64) {
        let [ring, epoll, glommio] = RUNTIMES.map(|runtime| {
            let samples =
                self.samples.iter().filter(|(of, sample)| *of == runtime && sample.workload == workload);
            sorted(samples.map(|(_, sample)| value(sample)).collect())
        });
        let ratio = median(&glommio).unwrap_or(f64::NAN) / median(&ring).unwrap_or(f64::NAN);
        table.push(cells![
            workload.title(),
            unit,
            range(&ring),
            range(&epoll),
            range(&glommio),
            format!("{ratio:.2}")
        ]);
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "The three backends";
    const FILE_STEM: &'static str = "runtimes";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let percent = |share: fn(&Sample) -> f64| {
            range(&sorted(self.samples.iter().map(|(_, sample)| 100.0 * share(sample)).collect()))
        };
        writeln!(
            out,
            "One binary with each value of `corelog.runtime`. Server on CPU 0, generator on CPU 1. {} rounds of {} s, median and \
             range. Steal {} %, foreign {} %.\n",
            self.run.rounds,
            self.run.seconds,
            percent(|sample| sample.cpu.steal_share()),
            percent(|sample| sample.cpu.foreign_share())
        )?;
        let mut table = Table::begin(out, cells!["work", "", "ring", "epoll", "glommio", "glommio to ring"]);
        for &workload in &self.run.workloads {
            match workload {
                Workload::Large | Workload::Fetch => {
                    self.put_row(&mut table, workload, "MB/s", |it| it.outcome.megabytes_per_second())
                }
                Workload::Small => {
                    self.put_row(&mut table, workload, "requests/s", |it| it.outcome.requests_per_second())
                }
                Workload::Single | Workload::EndToEnd => {
                    self.put_row(&mut table, workload, "p50, us", |it| it.outcome.quantile(0.5) as f64)
                }
            }
            self.put_row(&mut table, workload, "CPU us a request", Sample::cpu_per_million);
        }
        Ok(())
    }
}
