//! Makes Kafka a fair baseline: tunes it, and warms it until the JIT compiler is idle.
//!
//! A JVM that is pinned from its start compiles for many minutes on the core that is measured. So it is
//! warmed with all CPUs open to it, in passes over the workloads, and pinned after the first pass in which
//! its compiler threads were nearly idle.

use std::fmt::{self, Write};
use std::fs;
use std::io;
use std::time::Duration;

use serde_json::{Value, json};

use crate::clock;
use crate::generator::endpoint::Endpoint;
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::rig::table::{Table, cells};
use crate::rig::workload::{self, Shape, Workload};
use crate::sys::{self, Cpus};

#[derive(Clone, Copy, Debug)]
pub struct Baseline {
    /// No further pass of the warm-up starts after this long.
    pub warm_seconds_max: f64,
    /// The configs that both brokers get; empty for Kafka's defaults.
    pub tuning: Tuning,
}

pub type Tuning = &'static [(&'static str, &'static str)];

/// Tracks the JIT compiler after the warm-up. Only Kafka is warmed.
pub struct Warmed {
    warm_up: Option<WarmUp>,
    compiler: Compiler,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WarmUp {
    pub seconds: f64,
    pub passes: usize,
    /// The compiler's share of one core in the last pass.
    pub compiler_percent: f64,
    /// The compiler's share of one core while Kafka was pinned and measured.
    pub measured_compiler_percent: f64,
}

/// The CPU time of the compiler threads of one or more JVMs within intervals.
pub struct Compiler {
    threads: Vec<CompilerThread>,
    /// When the last interval began.
    begin: u64,
    /// Nanoseconds in all ended intervals.
    elapsed: u64,
}

/// Each pair has the nanoseconds spent on a CPU and the nanoseconds spent waiting for a CPU.
#[derive(Default)]
struct CompilerThread {
    pid: u32,
    id: u32,
    at_begin: (u64, u64),
    in_intervals: (u64, u64),
}

/// Thread pools for one core, and socket buffers that the kernel sizes, as the bare server's are, in place of
/// Kafka's 100 KiB.
pub const ONE_CORE: Tuning = &[("num.network.threads", "1"), ("num.io.threads", "2"), SEND, RECEIVE];
/// Kafka reads cold segments in its network threads, so each of four readers and four producers gets its own.
pub const COLD_READS: Tuning = &[("num.network.threads", "8"), ("num.io.threads", "8"), SEND, RECEIVE];
/// The default thread pools, in which one thread that waits for the disk does not stop the others.
pub const ALL_CORES: Tuning = &[SEND, RECEIVE, ("replica.socket.receive.buffer.bytes", "-1")];
const SEND: (&str, &str) = ("socket.send.buffer.bytes", "-1");
const RECEIVE: (&str, &str) = ("socket.receive.buffer.bytes", "-1");
/// During the warm-up the compiler threads get four times the CPU share of the others, which shortens it.
const COMPILER_NICENESS: i32 = -6;
pub(crate) const COMPILER_PERCENT_MAX: f64 = 5.0;
/// How long a workload runs in a pass.
const WORKLOAD_SECONDS: f64 = 3.0;
/// JVMs that share busy CPUs compile in bursts, and a shorter pass can fall between two of them.
const CLUSTER_PASS_SECONDS_MIN: f64 = 45.0;
/// How long it takes until the files of a deleted topic are removed.
pub(crate) const REMOVAL: Duration = Duration::from_millis(1500);

impl Baseline {
    pub fn tune(&self, plan: &mut Plan) {
        plan.set(self.tuning.iter().copied());
    }

    /// How long each of `count` workloads runs in a pass.
    #[must_use]
    pub fn workload_seconds(&self, count: usize) -> f64 {
        WORKLOAD_SECONDS.min(self.warm_seconds_max / count as f64).max(0.1)
    }

    /// [`Self::warm_on`] with a pass over `workloads`.
    pub fn warm(&self, server: &RunningServer, at: &Endpoint, workloads: &[Workload]) -> io::Result<Warmed> {
        let seconds = self.workload_seconds(workloads.len());
        let warmed = self.warm_on(&[server], || {
            let run =
                |workload: &Workload| workload.run(at, seconds, &Shape::default(), &mut |_| {}).map(drop);
            let results: Vec<_> = workloads.iter().map(run).collect();
            // Minutes of large produces would fill the disk.
            workload::delete_topics(server)?;
            results.into_iter().collect()
        })?;
        if warmed.warm_up.is_some() {
            std::thread::sleep(REMOVAL);
        }
        Ok(warmed)
    }

    /// Repeats `pass`, which runs every measured workload for a few seconds, with all CPUs open to the Kafka
    /// nodes among `nodes`. Then each goes back to the CPU of its plan. Without a Kafka node `pass` is not
    /// called.
    pub fn warm_on(
        &self,
        nodes: &[&RunningServer],
        mut pass: impl FnMut() -> io::Result<()>,
    ) -> io::Result<Warmed> {
        let kafkas: Vec<_> = nodes.iter().filter(|node| node.server() == Server::Kafka).collect();
        let pids: Vec<u32> = kafkas.iter().map(|kafka| kafka.pid).collect();
        if kafkas.is_empty() {
            return Ok(Warmed { warm_up: None, compiler: Compiler::of(&[]) });
        }
        for &pid in &pids {
            if Compiler::of(&[pid]).threads.iter().all(|thread| thread.times().0 == 0) {
                return Err(io::Error::other(
                    "the JVM has no C1 or C2 compiler thread, so its warm-up cannot be judged",
                ));
            }
            Cpus::all().pin_threads(pid, "")?;
        }
        Compiler::of(&pids).set_niceness(COMPILER_NICENESS);
        let warm_up = self.repeat(|| {
            let mut compiler = Compiler::of(&pids);
            let result = self
                .run_pass(pids.len(), || compiler.during(&mut pass).map(|()| compiler.elapsed as f64 / 1e9));
            let seconds = compiler.elapsed as f64 / 1e9;
            let percent = compiler.percent();
            println!("kafka    warm-up     {seconds:.0} s, compiler threads at {percent:.1} % of a core");
            check_pass(result, percent).map(|()| (seconds, percent))
        })?;
        let compiler = Compiler::of(&pids);
        compiler.set_niceness(0);
        for kafka in kafkas {
            if let Some(cpu) = kafka.plan().cpu {
                Cpus::one(cpu).pin_threads(kafka.pid, "")?;
            }
        }
        Ok(Warmed { warm_up: Some(warm_up), compiler })
    }

    /// Runs `workloads` until they make a whole pass. They return the seconds of the pass so far.
    fn run_pass(&self, jvms_count: usize, mut workloads: impl FnMut() -> io::Result<f64>) -> io::Result<()> {
        let seconds_min = if jvms_count > 1 { CLUSTER_PASS_SECONDS_MIN } else { 0.0 };
        // The count is bounded, in case the workloads take no time.
        for _ in 0..(CLUSTER_PASS_SECONDS_MIN / WORKLOAD_SECONDS) as usize {
            if workloads()? >= seconds_min.min(self.warm_seconds_max) {
                break;
            }
        }
        Ok(())
    }

    /// `pass` returns its seconds and the compiler's percentage of a core.
    fn repeat(&self, mut pass: impl FnMut() -> io::Result<(f64, f64)>) -> io::Result<WarmUp> {
        let mut seconds = 0.0;
        let mut passes = 0;
        loop {
            let (pass_seconds, compiler_percent) = pass()?;
            seconds += pass_seconds;
            passes += 1;
            let warm_up = WarmUp { seconds, passes, compiler_percent, measured_compiler_percent: 0.0 };
            if warm_up.is_complete() || seconds >= self.warm_seconds_max {
                return Ok(warm_up);
            }
        }
    }

    /// Writes the baseline section of a report, with a row for each start of Kafka. `idle_rows` are those in
    /// whose rounds the compiler was idle.
    pub fn put_section(&self, out: &mut String, warm_ups: &[WarmUp], idle_rows: &[&str]) -> fmt::Result {
        writeln!(out, "\n## The baseline\n")?;
        if self.tuning.is_empty() {
            writeln!(out, "Both brokers have Kafka's default threads and socket buffers.")?;
        } else {
            let settings: Vec<_> =
                self.tuning.iter().map(|(key, value)| format!("`{key}={value}`")).collect();
            writeln!(out, "Both brokers have {}.", settings.join(", "))?;
        }
        if warm_ups.is_empty() {
            return Ok(());
        }
        writeln!(
            out,
            "Kafka is warmed on every measured workload, with all CPUs open to it, until its compiler threads use under \
             {COMPILER_PERCENT_MAX} % of a core in a whole pass. Then it gets the same CPUs as Corelog.\n"
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "start",
                "warm-up, s",
                "passes",
                "compiler in the last pass",
                "compiler while measured",
                "fully warmed?"
            ],
        );
        for (start, warm_up) in (1..).zip(warm_ups) {
            let WarmUp { seconds, passes, compiler_percent, measured_compiler_percent } = warm_up;
            let verdict = match warm_up.is_complete() {
                true => "yes".to_owned(),
                false if !idle_rows.is_empty() => format!(
                    "the cap of {} s was hit. In `{}` the median `compiler_percent` was under {COMPILER_PERCENT_MAX}, \
                     which counts as warmed; any other row favours Corelog",
                    self.warm_seconds_max,
                    idle_rows.join("`, `")
                ),
                false => format!(
                    "**no: the cap of {} s was hit, so the ratios favour Corelog**",
                    self.warm_seconds_max
                ),
            };
            table.push(cells![
                start,
                format!("{seconds:.0}"),
                passes,
                format!("{compiler_percent:.1} %"),
                format!("{measured_compiler_percent:.1} %"),
                verdict
            ]);
        }
        Ok(())
    }

    #[must_use]
    pub fn figures(&self, warm_ups: &[WarmUp]) -> Value {
        let warm_ups = warm_ups.iter().map(|warm_up| {
            json!({
                "seconds": warm_up.seconds,
                "passes": warm_up.passes,
                "compiler_percent": warm_up.compiler_percent,
                "measured_compiler_percent": warm_up.measured_compiler_percent,
                "hit_cap": !warm_up.is_complete(),
            })
        });
        json!({
            "tuned": !self.tuning.is_empty(),
            "tuning": self.tuning.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>(),
            "warm_seconds_max": self.warm_seconds_max,
            "warm_ups": warm_ups.collect::<Vec<_>>(),
        })
    }
}

/// The result of a pass whose workloads belong to different rows. One that keeps failing fails its own row
/// later. If all fail, the compiler is idle for lack of work, which must not end the warm-up.
pub(crate) fn any_succeeded(workloads: impl IntoIterator<Item = io::Result<()>>) -> io::Result<()> {
    let mut pass = Err(io::Error::other("the warm-up has no workload"));
    for result in workloads {
        if let Err(error) = &result {
            println!("kafka    warm-up     a workload failed: {error}");
        }
        pass = pass.or(result);
    }
    pass
}

/// A cold JVM may fall too far behind a fixed rate. A failure while the compiler is idle is an error.
fn check_pass(result: io::Result<()>, compiler_percent: f64) -> io::Result<()> {
    match result {
        Err(error)
            if compiler_percent >= COMPILER_PERCENT_MAX && error.kind() != io::ErrorKind::Interrupted =>
        {
            println!("kafka    warm-up     the pass failed: {error}");
            Ok(())
        }
        result => result,
    }
}

impl Warmed {
    /// Runs a measurement, and counts the compiler's CPU time during it.
    pub fn during<T>(&mut self, measure: impl FnOnce() -> T) -> T {
        self.compiler.during(measure)
    }

    /// Wraps a load's `on_window`, to count the compiler's CPU time in the measurement window.
    pub fn wrap(&mut self, on_window: &mut dyn FnMut(bool)) -> impl FnMut(bool) {
        self.compiler.wrap(on_window)
    }

    /// Returns `None` unless the server is Kafka.
    #[must_use]
    pub fn warm_up(&self) -> Option<WarmUp> {
        self.warm_up.map(|warm_up| WarmUp { measured_compiler_percent: self.compiler.percent(), ..warm_up })
    }
}

impl WarmUp {
    /// Whether the compiler became idle before the time limit ended the warm-up.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.compiler_percent < COMPILER_PERCENT_MAX
    }
}

impl Compiler {
    /// Finds the compiler threads. With `-XX:ActiveProcessorCount=1`, a JVM has one permanent thread for C1
    /// and one for C2.
    #[must_use]
    pub fn of(pids: &[u32]) -> Self {
        let is_compiler = |name: String| name.starts_with("C1 Compiler") || name.starts_with("C2 Compiler");
        let mut threads = Vec::new();
        for &pid in pids {
            let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
            let tasks =
                tasks.filter(|task| fs::read_to_string(task.path().join("comm")).is_ok_and(is_compiler));
            let ids = tasks.filter_map(|task| task.file_name().to_str()?.parse().ok());
            threads.extend(ids.map(|id| CompilerThread { pid, id, ..Default::default() }));
        }
        Self { threads, begin: 0, elapsed: 0 }
    }

    #[must_use]
    pub fn has_threads(&self) -> bool {
        !self.threads.is_empty()
    }

    /// Begins or ends an interval.
    pub fn on_window(&mut self, is_end: bool) {
        let now = clock::now();
        if is_end {
            self.elapsed += now - self.begin;
        }
        self.begin = now;
        for thread in &mut self.threads {
            let (ran, waited) = thread.times();
            if is_end {
                thread.in_intervals.0 += ran.saturating_sub(thread.at_begin.0);
                thread.in_intervals.1 += waited.saturating_sub(thread.at_begin.1);
            }
            thread.at_begin = (ran, waited);
        }
    }

    /// Wraps a load's `on_window`, so that its measurement window counts as an interval.
    pub fn wrap(&mut self, on_window: &mut dyn FnMut(bool)) -> impl FnMut(bool) {
        move |is_end| {
            on_window(is_end);
            self.on_window(is_end);
        }
    }

    pub fn during<T>(&mut self, run: impl FnOnce() -> T) -> T {
        self.on_window(false);
        let result = run();
        self.on_window(true);
        result
    }

    /// `change` is relative to this process's niceness. Without the privilege the warm-up only takes longer.
    fn set_niceness(&self, change: i32) {
        for thread in &self.threads {
            let _ = sys::set_relative_niceness(thread.id, change);
        }
    }

    /// The compiler's share of one core over all intervals, in the JVM that compiled most. Time spent waiting
    /// for a CPU is excluded, or a starved compiler would look idle.
    #[must_use]
    pub fn percent(&self) -> f64 {
        let percent = |(ran, waited): (u64, u64)| {
            100.0 * ran as f64 / self.elapsed.saturating_sub(waited).max(ran).max(1) as f64
        };
        let jvms = self.threads.chunk_by(|one, other| one.pid == other.pid);
        jvms.map(|threads| threads.iter().map(|thread| percent(thread.in_intervals)).sum())
            .fold(0.0, f64::max)
    }
}

impl CompilerThread {
    fn times(&self) -> (u64, u64) {
        let text =
            fs::read_to_string(format!("/proc/{}/task/{}/schedstat", self.pid, self.id)).unwrap_or_default();
        let mut numbers = text.split_whitespace().flat_map(str::parse);
        (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a warm-up with passes of 10 s, in which the compiler uses `percents` of a core.
    fn check(warm_seconds_max: f64, percents: &[f64], expected_row: &str) {
        let baseline = Baseline { warm_seconds_max, tuning: ONE_CORE };
        let mut percents = percents.iter();
        let warm_up = baseline.repeat(|| Ok((10.0, *percents.next().unwrap()))).unwrap();
        let mut text = String::new();
        baseline.put_section(&mut text, &[warm_up], &[]).unwrap();
        assert!(text.contains(expected_row), "{text}");
        assert_eq!(baseline.figures(&[warm_up])["warm_ups"][0]["hit_cap"], expected_row.contains("cap"));
    }

    #[test]
    fn warm_up_ends_with_the_first_pass_under_five_percent_jit_time() {
        check(300.0, &[70.0, 5.0, 4.9, 1.0], "| 1 | 30 | 3 | 4.9 % | 0.0 % | yes |");
    }

    #[test]
    fn warm_up_whose_workloads_all_fail_is_not_complete() {
        let warm_up = |have_succeeded: [bool; 2], percent: f64| {
            let result = |is_ok: bool| if is_ok { Ok(()) } else { Err(io::Error::other("no leader")) };
            let pass =
                || check_pass(any_succeeded(have_succeeded.map(result)), percent).map(|()| (10.0, percent));
            Baseline { warm_seconds_max: 30.0, tuning: ALL_CORES }
                .repeat(pass)
                .ok()
                .map(|it| it.is_complete())
        };
        assert_eq!(warm_up([false, false], 0.0), None);
        assert_eq!(warm_up([false, false], 50.0), Some(false));
        assert_eq!(warm_up([true, false], 0.0), Some(true));
        assert_eq!(warm_up([false, true], 0.0), Some(true));
    }

    #[test]
    fn pass_of_a_cluster_repeats_its_workloads_within_the_time_limit() {
        for (jvms_count, warm_seconds_max, expected) in [(1, 300.0, 10.0), (3, 300.0, 50.0), (3, 15.0, 20.0)]
        {
            let mut seconds = 0.0;
            let workloads = || {
                seconds += 10.0;
                Ok(seconds)
            };
            Baseline { warm_seconds_max, tuning: ALL_CORES }.run_pass(jvms_count, workloads).unwrap();
            assert_eq!(seconds, expected);
        }
    }

    #[test]
    fn pass_ends_if_its_workloads_take_no_time() {
        let mut runs_count = 0;
        let workloads = || {
            runs_count += 1;
            Ok(0.0)
        };
        Baseline { warm_seconds_max: 300.0, tuning: ALL_CORES }.run_pass(3, workloads).unwrap();
        assert_eq!(runs_count, 15);
    }

    #[test]
    fn compiler_that_waits_for_a_cpu_is_not_idle() {
        let percent = |in_intervals| {
            let threads = vec![CompilerThread { in_intervals, ..Default::default() }];
            Compiler { threads, begin: 0, elapsed: 1000 }.percent()
        };
        assert_eq!(percent((40, 0)), 4.0);
        assert_eq!(percent((40, 960)), 100.0);
    }

    #[test]
    fn jit_time_of_a_cluster_is_that_of_the_node_that_compiles_most() {
        let thread = |(pid, ran)| CompilerThread { pid, in_intervals: (ran, 0), ..Default::default() };
        let threads = [(1, 10), (1, 20), (2, 40), (2, 30), (3, 10)].map(thread).into();
        assert_eq!(Compiler { threads, begin: 0, elapsed: 1000 }.percent(), 7.0);
    }

    #[test]
    fn result_reports_a_warm_up_that_hit_its_time_limit() {
        check(15.0, &[70.0, 30.0, 1.0], "| 1 | 20 | 2 | 30.0 % | 0.0 % | **no: the cap of 15 s was hit");
    }
}
