//! Holds the longest turn of a shard to a limit of instructions, in a large cluster and in a tenth of it.
//!
//! It runs itself under callgrind once for each size. `scenarios/` has the work, and `coverage.rs` demands a
//! scenario for every API, timer and kind of metadata change.

mod cluster;
mod coverage;
mod disk;
mod host;

mod meter;
mod scenarios;

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitCode};

use benches::callgrind::{self, Counter};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::cluster::Size;
use crate::host::Host;
use crate::meter::Meter;

const USAGE: &str = "\
Usage: turns [WORD,...]            print and check the longest turn of each scenario whose name has a word
       turns --profile [WORD,...]  print the functions of those turns in the large cluster
       turns --dry-run             run the scenarios without callgrind";

/// About a millisecond.
const INSTRUCTIONS_MAX: u64 = 3_000_000;
/// The files in a run's directory.
const PROFILE: &str = "profile";
const FIGURES: &str = "figures";
/// What the logs of both sizes need.
const SPACE_BYTES_MIN: u64 = 1 << 30;

fn main() -> ExitCode {
    let args = Vec::from_iter(std::env::args().skip(1));
    let args = Vec::from_iter(args.iter().map(String::as_str));
    let is_ok = match args[..] {
        ["--counted", mode, divisor, dir, filter] => {
            let size = Size(divisor.parse().expect("the parent passes a number"));
            let counter = Counter::new(Path::new(dir).join(PROFILE));
            run(size, Meter::new(Some(counter), filter.to_owned(), mode == "profile"), Path::new(dir))
        }
        ["--dry-run"] => [Size::TENTH, Size::LARGE]
            .into_iter()
            .all(|size| run(size, Meter::new(None, String::new(), false), &RunDir::new(size).0)),
        ["--profile"] => profile(""),
        ["--profile", filter] => profile(filter),
        [] => check(""),
        [filter] if !filter.starts_with('-') => check(filter),
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    if is_ok { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs all scenarios, and writes their figures. Returns whether they cover what they must.
fn run(size: Size, meter: Meter, dir: &Path) -> bool {
    let mut host = Host::new(size, meter, dir, cluster::SETTINGS);
    cluster::start(&mut host);
    scenarios::run(&mut host);
    let mut figures = String::new();
    for measurement in host.meter.measurements.iter().filter(|it| it.is_counted) {
        writeln!(figures, "{} {}", measurement.name, measurement.longest_turn)
            .expect("a string takes any text");
    }
    std::fs::write(dir.join(FIGURES), figures).expect("the directory can be written");
    let gaps = coverage::gaps(&host.meter.measurements, size == Size::LARGE);
    gaps.iter().for_each(|gap| eprintln!("{gap}"));
    gaps.is_empty()
}

fn check(filter: &str) -> bool {
    let runs = [Size::LARGE, Size::TENTH].map(|size| CountedRun::start("check", size, filter));
    let [Some(large), Some(tenth)] = runs.map(CountedRun::finish) else { return false };
    let mut failures = Vec::new();
    println!("{:<64} {:>12} {:>12}", "the longest turn, in instructions", "large", "a tenth");
    for ((name, large), (_, tenth)) in large.iter().zip(&tenth) {
        println!("{name:<64} {large:>12} {tenth:>12}");
        if *large.min(tenth) == 0 {
            failures.push(format!("{name} has no counted turn."));
        } else if *large.max(tenth) > INSTRUCTIONS_MAX {
            failures.push(format!("{name} has a turn of more than {INSTRUCTIONS_MAX} instructions."));
        }
    }
    if filter.is_empty() {
        coverage::exemptions().iter().for_each(|line| println!("{line}"));
    }
    for word in filter.split(',').filter(|word| large.iter().all(|(name, _)| !name.contains(word))) {
        failures.push(format!("No scenario has `{word}` in its name."));
    }
    failures.iter().for_each(|failure| eprintln!("{failure}"));
    failures.is_empty()
}

fn profile(filter: &str) -> bool {
    eprintln!("Instructions with callees, and without\n");
    CountedRun::start("profile", Size::LARGE, filter).finish().is_some()
}

/// This program under callgrind.
struct CountedRun {
    child: Child,
    dir: RunDir,
}

impl CountedRun {
    fn start(mode: &str, size: Size, filter: &str) -> Self {
        let dir = RunDir::new(size);
        let program = std::env::current_exe().expect("the program has a path");
        let mut command = callgrind::command(&program, &dir.0.join(PROFILE)).expect("a pipe can be created");
        command.args(["--counted", mode, &size.0.to_string()]).arg(&dir.0).arg(filter);
        Self { child: command.spawn().expect("valgrind is installed"), dir }
    }

    /// Each scenario's longest turn; `None` if the run has failed, and has said why.
    fn finish(mut self) -> Option<Vec<(String, u64)>> {
        self.child.wait().expect("it is a child").success().then_some(())?;
        let figures =
            std::fs::read_to_string(self.dir.0.join(FIGURES)).expect("the run has written its figures");
        let rows = figures.lines().map(|line| {
            let (name, count) = line.split_once(' ').expect("a line has a name and a count");
            (name.to_owned(), count.parse().expect("a count is a number"))
        });
        Some(rows.collect())
    }
}

/// A temporary directory for thousands of open logs. It is in memory if there is room, since jobs sync them.
struct RunDir(PathBuf);

impl RunDir {
    fn new(size: Size) -> Self {
        let files = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })
            .expect("the soft limit can be raised");
        let has_room =
            rustix::fs::statvfs("/dev/shm").is_ok_and(|it| it.f_bavail * it.f_frsize >= SPACE_BYTES_MIN);
        let parent = if has_room { PathBuf::from("/dev/shm") } else { std::env::temp_dir() };
        // The length of a path changes the counts.
        let path = parent.join(format!("corelog-turns-{:07}-{:02}", std::process::id(), size.0));
        std::fs::create_dir(&path).expect("the temporary folder can be written");
        Self(path)
    }
}

impl Drop for RunDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
