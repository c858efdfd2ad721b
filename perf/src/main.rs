//! `perf`: the load generator, the bare server and the side-by-side rig as one program.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use perf::generator::endpoint::Endpoint;
use perf::measurements::beside::{self, Pace, Run};
use perf::measurements::cluster::{controllers, failover, fleet, network, replicated, reset, trouble};
use perf::measurements::headline::{self, ROWS, Row, keyed, pages};
use perf::measurements::side_by_side::{self, Comparison};
use perf::measurements::{
    capacity, compaction, console, cores, frozen, groups, growth, idle, lagging, manual, many, neighbours,
    planning, recovery, runtimes, scrape, search, security, share, tiered, transactions,
};
use perf::rig::bare::replicated::{FETCHING_ON_LOOPBACK, Link};
use perf::rig::baseline::{self, Baseline, Tuning};
use perf::rig::report::Report;
use perf::rig::results::Results;
use perf::rig::servers::{self, Server};
use perf::rig::workload::{self, Shape, Workload};
use perf::rig::{self, SUMMARY_SECONDS_MIN, Setup};
use perf::sys::Cpus;

const HELP: &str = include_str!("help.txt");

fn main() -> ExitCode {
    // SAFETY: no other thread has started.
    unsafe { client::export_kerberos_config() };
    let args: Vec<String> = std::env::args().skip(1).collect();
    let wants_help = args.iter().any(|arg| arg == "--help" || arg == "-h");
    let run = if wants_help {
        print!("{HELP}");
        Ok(())
    } else {
        Options::new(&args).and_then(|options| match options.command {
            "headline" => headline(&options),
            "side-by-side" => {
                comparison(&options).and_then(|run| options.conclude(&run.setup, side_by_side::compare(&run)))
            }
            "runtimes" => {
                comparison(&options).and_then(|run| options.conclude(&run.setup, runtimes::compare(&run)))
            }
            "keyed" => keyed(&options),
            "capacity" => capacity(&options),
            "cores" => cores(&options),
            "security" => security(&options),
            "recovery" => recovery(&options),
            "scrape" => scrape(&options),
            "console" => console(&options),
            "search" => search(&options),
            "replicated" => replicated(&options),
            "network" => network(&options),
            "failover" => failover(&options),
            "reset" => reset(&options),
            "trouble" => trouble(&options),
            "background" => background(&options),
            "lagging" => lagging(&options),
            "balance" => balance(&options),
            "planning" => planning(&options),
            "controllers" => controllers(&options),
            "frozen" => frozen(&options),
            "idle" => idle(&options),
            "growth" => growth(&options),
            "beside" => beside(&options),
            "neighbours" => neighbours(&options),
            "fleet" => fleet(&options),
            "many" => many(&options),
            "transactions" => small_transactions(&options),
            "groups" => groups(&options),
            "share" => share(&options),
            "tiered" => tiered(&options),
            "compaction" => compaction(&options),
            "bare" => bare(&options),
            _ => load(&options),
        })
    };
    match run {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("perf: {error}");
            ExitCode::from(1)
        }
    }
}

/// A command and its arguments.
struct Options<'a> {
    command: &'a str,
    args: &'a [String],
}

impl<'a> Options<'a> {
    /// Rejects options that the command's help does not list, because ignoring an option would give a
    /// misleading figure.
    fn new(args: &'a [String]) -> io::Result<Self> {
        let command = args.first().map_or("", String::as_str);
        let help = HELP.split("perf ").skip(1).find(|part| part.split_whitespace().next() == Some(command));
        let help = help.ok_or_else(|| io::Error::other(HELP))?;
        let is_known =
            |arg: &str| help.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').any(|word| word == arg);
        match args.iter().find(|arg| arg.starts_with("--") && !is_known(arg)) {
            Some(unknown) => Err(io::Error::other(format!("{command} has no option {unknown}\n\n{HELP}"))),
            None => Ok(Self { command, args: &args[1..] }),
        }
    }

    fn has(&self, name: &str) -> bool {
        self.args.iter().any(|arg| arg == name)
    }

    fn text(&self, name: &str) -> Option<&str> {
        let at = self.args.iter().position(|arg| arg == name)?;
        self.args.get(at + 1).map(String::as_str)
    }

    fn number<T: std::str::FromStr>(&self, name: &str) -> io::Result<Option<T>> {
        let Some(text) = self.text(name) else { return Ok(None) };
        text.parse().map(Some).map_err(|_| io::Error::other(format!("{name} wants a number, not '{text}'")))
    }

    fn servers(&self) -> io::Result<Vec<Server>> {
        let Some(names) = self.text("--servers") else { return Ok(servers::ALL.to_vec()) };
        let named = |name: &str| servers::ALL.into_iter().find(|server: &Server| server.name() == name);
        let unknown = |name: &str| io::Error::other(format!("'{name}' is unknown\n\n{HELP}"));
        names.split(',').map(|name| named(name).ok_or_else(|| unknown(name))).collect()
    }

    /// The value of each `--set KEY=VALUE`.
    fn settings(&self) -> io::Result<Vec<(&'static str, String)>> {
        let positions = (0..self.args.len()).filter(|at| self.args[*at] == "--set");
        let settings = positions.map(|at| {
            let (key, value) = self.args.get(at + 1)?.split_once('=')?;
            Some((&*key.to_owned().leak(), value.to_owned()))
        });
        settings.collect::<Option<_>>().ok_or_else(|| io::Error::other("--set wants KEY=VALUE"))
    }

    fn setup(&self) -> io::Result<Setup> {
        let folder = self.text("--dir").map_or_else(std::env::temp_dir, PathBuf::from);
        remove_leftovers(&folder)?;
        let built = rig::repository().join("target/release/corelog");
        Ok(Setup {
            servers: self.servers()?,
            // Each run has its own folder.
            dir: folder.join(format!("{FOLDER_PREFIX}{}", std::process::id())),
            corelog: self.text("--binary").map_or(built, PathBuf::from),
            kafka: rig::repository().join("tests/compat/peer/kafka"),
            preheat: !self.has("--no-preheat"),
            note: self.text("--note").unwrap_or_default().to_owned(),
            has_zgc: false,
        })
    }

    /// Removes the run's data, then prints and saves its report, and updates the manual.
    fn conclude(&self, setup: &Setup, report: io::Result<Report>) -> io::Result<()> {
        self.conclude_as(setup, report, self.has("--quick"))
    }

    /// A trial must not replace the results that the manual shows.
    fn conclude_as(&self, setup: &Setup, report: io::Result<Report>, is_trial: bool) -> io::Result<()> {
        let removed = std::fs::remove_dir_all(&setup.dir);
        let mut report = report?;
        removed?;
        println!("\n{}", report.markdown());
        if self.has("--no-save") {
            return Ok(());
        }
        report.fields["quick"] = self.has("--quick").into();
        let is_trial = is_trial && !self.has("--out");
        let dir =
            if is_trial { std::env::temp_dir().join("corelog-perf-quick") } else { self.results_dir()? };
        println!("saved as {}", report.save(&dir)?.display());
        if !self.has("--out") && !is_trial {
            publish_or_warn();
        }
        Ok(())
    }

    fn path(&self, name: &str) -> io::Result<Option<PathBuf>> {
        self.has(name).then(|| self.required(name)).transpose()
    }

    fn results_dir(&self) -> io::Result<PathBuf> {
        Ok(self.path("--out")?.unwrap_or_else(|| rig::repository().join("perf/results")))
    }

    /// The rows that `--only` selects, in the order of `all`.
    fn rows<R: Copy>(&self, all: &[R], name_of: fn(R) -> String) -> io::Result<Vec<R>> {
        if !self.has("--only") {
            return Ok(all.to_vec());
        }
        let only: String = self.required("--only")?;
        let names: Vec<String> = all.iter().copied().map(name_of).collect();
        match only.split(',').find(|name| names.iter().all(|known| known != name)) {
            Some(name) => Err(io::Error::other(format!("'{name}' is no row: {}", names.join(", ")))),
            None => Ok(all
                .iter()
                .copied()
                .filter(|row| only.split(',').any(|name| name == name_of(*row)))
                .collect()),
        }
    }

    fn positive<T: std::str::FromStr + Default + PartialOrd>(&self, name: &str, default: T) -> io::Result<T> {
        let number = self.number(name)?.unwrap_or(default);
        if number > T::default() {
            Ok(number)
        } else {
            Err(io::Error::other(format!("{name} must be above 0")))
        }
    }

    fn baseline(&self, warm_seconds_max: f64) -> io::Result<Baseline> {
        self.baseline_with(baseline::ONE_CORE, warm_seconds_max)
    }

    fn baseline_with(&self, tuning: Tuning, warm_seconds_max: f64) -> io::Result<Baseline> {
        let warm_seconds_max = self.positive("--warm-seconds", warm_seconds_max)?;
        Ok(Baseline { warm_seconds_max, tuning: if self.has("--no-tuning") { &[] } else { tuning } })
    }

    fn adds_zgc(&self) -> bool {
        !self.has("--no-zgc") && !self.has("--no-tuning")
    }

    fn required<T: std::str::FromStr>(&self, name: &str) -> io::Result<T> {
        self.number(name)?.ok_or_else(|| io::Error::other(format!("{name} is missing\n\n{HELP}")))
    }
}

const FOLDER_PREFIX: &str = "corelog-perf-";

/// A run that was killed leaves tens of gigabytes.
fn remove_leftovers(folder: &Path) -> io::Result<()> {
    for entry in folder.read_dir().into_iter().flatten().flatten() {
        let name = entry.file_name();
        let pid = name.to_str().and_then(|name| name.strip_prefix(FOLDER_PREFIX)?.parse::<u32>().ok());
        if pid.is_some_and(|pid| !Path::new(&format!("/proc/{pid}")).exists()) {
            println!("removing {}, which an earlier run has left", entry.path().display());
            std::fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

fn headline(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let trial = is_quick.then(|| std::env::temp_dir().join("corelog-headline"));
    let out = if options.has("--out") { Some(options.required::<PathBuf>("--out")?) } else { trial };
    let file = out.clone().unwrap_or_else(|| rig::repository().join("perf/results")).join("headline.json");
    let mut failed = Vec::new();
    if !options.has("--render") {
        let seconds: f64 = options.positive("--seconds", if is_quick { 0.3 } else { 1.25 })?;
        let run = headline::Run {
            rows: options.rows(&ROWS, Row::name)?,
            merges: options.has("--only"),
            is_quick,
            is_tuned: !options.has("--no-tuning"),
            adds_zgc: options.adds_zgc(),
            rounds: options.positive("--rounds", if is_quick { 1 } else { 3 })?,
            seconds,
            saturated_seconds: (2.0 * seconds).max(if out.is_none() { SUMMARY_SECONDS_MIN } else { 0.0 }),
            warm_seconds: options
                .has("--warm-seconds")
                .then(|| options.positive("--warm-seconds", 0.0))
                .transpose()?,
            file: file.clone(),
            setup: options.setup()?,
        };
        if headline::maybe_measure_stage(&run)? {
            return Ok(());
        }
        std::fs::create_dir_all(&run.setup.dir)?;
        let result =
            headline::supervise(&run, |pid| run.setup.dir.with_file_name(format!("{FOLDER_PREFIX}{pid}")));
        let removed = std::fs::remove_dir_all(&run.setup.dir);
        failed = result?;
        removed?;
    }
    let keyed_file = file.with_file_name("keyed.json");
    let keyed = Results::read_or_default(&keyed_file)?;
    if options.has("--render") && keyed_file.exists() {
        keyed::report::save(&keyed, &keyed_file)?;
    }
    let results = Results::read(&file)?.with_keyed(&keyed);
    println!("\n{}\nsaved as {}", pages::figures(&results), file.display());
    pages::save(&results, &file)?;
    if out.is_none() {
        manual::publish(rig::repository())?;
    }
    check_rows(failed)
}

fn keyed(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let setup = options.setup()?;
    let rounds = options.positive("--rounds", if is_quick { 1 } else { 3 })?;
    let seconds: f64 = options.positive("--seconds", if is_quick { 0.5 } else { 4.0 })?;
    let has_all_servers = servers::ALL.iter().all(|server| setup.servers.contains(server));
    let is_complete = has_all_servers && rounds >= rig::pairing::ROUNDS_MIN && !is_quick;
    let saves = !options.has("--no-save") && (is_complete || options.has("--out"));
    let publishes = saves && !options.has("--out");
    let run = keyed::Run {
        setup,
        rows: options.rows(&keyed::ROWS, Row::name)?,
        rounds,
        seconds,
        summary_seconds: if publishes { seconds.max(SUMMARY_SECONDS_MIN) } else { seconds },
        baseline: options.baseline_with(baseline::ALL_CORES, if is_quick { 0.5 } else { 420.0 })?,
        adds_zgc: options.adds_zgc(),
        before: options.path("--baseline")?,
    };
    let file = options.results_dir()?.join("keyed.json");
    let earlier = if saves { Results::read_or_default(&file)? } else { Results::default() };
    let measured = keyed::measure(&run, &earlier);
    let removed = std::fs::remove_dir_all(&run.setup.dir);
    let (results, failed) = measured?;
    println!("\n{}", keyed::report::markdown(&results));
    if saves {
        keyed::report::save(&results, &file)?;
        println!("saved as {}", file.display());
    }
    if publishes {
        let file = file.with_file_name("headline.json");
        let results = Results::read(&file)?.with_keyed(&results);
        pages::save(&results, &file)?;
        manual::publish(rig::repository())?;
    }
    removed.and(check_rows(failed))
}

fn capacity(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let trial = std::env::temp_dir().join("corelog-capacity");
    let run = capacity::Run {
        setup: options.setup()?,
        subjects: options.rows(&capacity::SUBJECTS, |subject| subject.name().to_owned())?,
        sizes: match options.path("--nodes")?.as_deref().and_then(Path::to_str) {
            None | Some("1,3") => capacity::SIZES.to_vec(),
            Some("1") => vec![1],
            Some("3") => vec![3],
            Some(other) => return Err(io::Error::other(format!("--nodes is 1, 3 or 1,3, not {other}"))),
        },
        workload: options.path("--workload")?,
        long_s: options.number("--seconds")?.or(is_quick.then_some(3)),
        short_s: options.positive("--step-seconds", if is_quick { 1 } else { 3 })?,
        rate_min: options.positive("--min-rate", if is_quick { 2020 } else { 500 })?,
        search_seconds_max: options.positive("--search-seconds", f64::INFINITY)?,
        warm_seconds_max: options.positive("--warm-seconds", if is_quick { 1.0 } else { 300.0 })?,
        is_tuned: !options.has("--no-tuning"),
        is_fresh: options.has("--fresh"),
        is_quick,
        folder: if is_quick && !options.has("--out") { trial } else { options.results_dir()? },
    };
    let verdicts = capacity::measure(&run);
    // The folder does not exist if the saved result was rejected.
    let _ = std::fs::remove_dir_all(&run.setup.dir);
    println!("\n{}\nsaved as {}", verdicts?.join("\n"), run.folder.join("capacity.json").display());
    if !is_quick && !options.has("--out") {
        publish_or_warn();
    }
    Ok(())
}

/// A measurement has succeeded, whatever becomes of the pages.
fn publish_or_warn() {
    if let Err(error) = manual::publish(rig::repository()) {
        eprintln!("perf: the manual is not updated: {error}");
    }
}

fn cores(options: &Options<'_>) -> io::Result<()> {
    let run = cores::Run {
        setup: options.setup()?,
        shards_max: options.has("--shards-max").then(|| options.positive("--shards-max", 0)).transpose()?,
        rounds: options.positive("--rounds", 3)?,
        seconds: options.positive("--seconds", 2.0)?,
        records: options.positive("--records", 1)?,
        value_size: options.positive("--value-size", 100)?,
    };
    options.conclude(&run.setup, cores::measure(&run))
}

fn check_rows(failed: Vec<Row>) -> io::Result<()> {
    if failed.is_empty() {
        return Ok(());
    }
    let names: Vec<String> = failed.into_iter().map(Row::name).collect();
    Err(io::Error::other(format!("some rows failed; retake them with --only {}", names.join(","))))
}

fn beside(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let cases = match options.text("--cases") {
        Some(numbers) => {
            let of_number = |number: &str| beside::CASES.get(number.parse::<usize>().ok()?.checked_sub(1)?);
            let cases: Option<Vec<_>> = numbers.split(',').map(|number| of_number(number).copied()).collect();
            cases.ok_or_else(|| io::Error::other(format!("there are cases 1 to {}", beside::CASES.len())))?
        }
        None => beside::CASES.to_vec(),
    };
    let read = options.number::<f64>("--read-rate")?;
    let fill = options.number::<f64>("--fill-rate")?;
    let run = Run {
        setup: options.setup()?,
        cases,
        pace: Pace {
            read: read.map(|rate| rate * 1e6),
            fill: read.and(fill.or(read)).map(|rate| rate * 1e6),
        },
        rounds: options.number("--rounds")?.unwrap_or(if is_quick { 1 } else { 3 }),
        seconds: options.number("--seconds")?.unwrap_or(if is_quick { 2.0 } else { 3.0 }),
        baseline: options.baseline_with(baseline::COLD_READS, if is_quick { 6.0 } else { 300.0 })?,
        cold_mib: options.number("--cold-mib")?.unwrap_or(if is_quick { 4096 } else { 12_288 }),
    };
    options.conclude(&run.setup, beside::compare(&run))
}

fn neighbours(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let run = neighbours::Run {
        setup: options.setup()?,
        rows: options.rows(&neighbours::ROWS, neighbours::Row::name)?,
        rounds: options.positive("--rounds", if is_quick { 1 } else { 3 })?,
        seconds: options.positive("--seconds", if is_quick { 0.5 } else { 2.0 })?,
        baseline: options.baseline_with(baseline::ALL_CORES, 1.0)?,
        before: options.path("--baseline")?,
        settings: options.settings()?,
        memory_mib: options.number("--memory-mib")?,
        steady_rate: options.positive("--rate", 1000.0)?,
        has_tls: options.has("--tls"),
        is_replicated: match options.number("--replicas")? {
            None | Some(1) => false,
            Some(3) => true,
            Some(count) => return Err(io::Error::other(format!("--replicas is 1 or 3, not {count}"))),
        },
    };
    if !run.is_replicated && run.rows == [neighbours::Row::Steady] {
        return Err(io::Error::other("steady is measured on three nodes: add --replicas 3"));
    }
    if run.is_replicated
        && run.rows.iter().all(|row| matches!(row, neighbours::Row::Fetches | neighbours::Row::Small))
    {
        return Err(io::Error::other("fetches and small are measured on one node: leave out --replicas 3"));
    }
    options.conclude(&run.setup, neighbours::compare(&run))
}

fn security(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let run = security::Run {
        setup: options.setup()?,
        baseline: options.baseline(if is_quick { 5.0 } else { 160.0 })?,
        rounds: options.positive("--rounds", if is_quick { 1 } else { 3 })?,
        seconds: options.positive("--seconds", if is_quick { 1.0 } else { 3.0 })?,
        handshake_rate: options.positive("--handshake-rate", 500.0)?,
        idle_count: options.positive("--idle-connections", if is_quick { 200 } else { 1000 })?,
        reconnects_count: options.number("--reconnects")?.unwrap_or(if is_quick { 200 } else { 5000 }),
    };
    if run.setup.brokers().next().is_none() {
        return Err(io::Error::other("the bare server has no TLS: --servers needs corelog or kafka"));
    }
    options.conclude(&run.setup, security::measure(&run))
}

fn fleet(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let topics = options.positive("--topics", if is_quick { 400 } else { 20_000 })?;
    let run = fleet::Run {
        setup: Setup { has_zgc: options.adds_zgc(), ..options.setup()? },
        rows: options.rows(&fleet::ROWS, fleet::Row::name)?,
        sizes: fleet::Sizes::new(topics, options.number("--local-topics")?)?,
        rounds: options.number("--rounds")?.unwrap_or(if is_quick { 1 } else { 3 }),
        seconds: options.positive("--seconds", if is_quick { 3.0 } else { 13.0 })?,
        baseline: options.baseline_with(&[], if is_quick { 3.0 } else { 300.0 })?,
        before: options.path("--baseline")?,
    };
    let is_partial = ["--only", "--servers", "--topics"].iter().any(|option| options.has(option));
    let mut failed = Vec::new();
    let report = fleet::compare(&run).map(|(report, subjects)| {
        failed = subjects;
        report
    });
    let is_trial = is_quick || is_partial || run.rounds < rig::pairing::ROUNDS_MIN || !failed.is_empty();
    options.conclude_as(&run.setup, report, is_trial)?;
    if !failed.is_empty() {
        return Err(io::Error::other(format!("some subjects failed: {}", failed.join("; "))));
    }
    Ok(())
}

fn many(options: &Options<'_>) -> io::Result<()> {
    let run = many::Run {
        setup: options.setup()?,
        baseline: options.baseline_with(baseline::ALL_CORES, 300.0)?,
        topics: options.number("--topics")?.unwrap_or(10),
        partitions: options.number("--partitions")?.unwrap_or(1000),
        kafka_topics: options.number("--kafka-topics")?.unwrap_or(2),
        seconds: options.number("--seconds")?.unwrap_or(4.0),
        rounds: options.number("--rounds")?.unwrap_or(7),
        cluster_partitions: options.number("--cluster-partitions")?.unwrap_or(0),
    };
    options.conclude(&run.setup, many::compare(&run))
}

fn small_transactions(options: &Options<'_>) -> io::Result<()> {
    let producers = options.text("--producers").unwrap_or("1,64").split(',').map(str::parse);
    let run = transactions::Run {
        setup: options.setup()?,
        producers: producers.collect::<Result<_, _>>().map_err(io::Error::other)?,
        rounds: options.number("--rounds")?.unwrap_or(2),
        seconds: options.number("--seconds")?.unwrap_or(8.0),
        baseline: options.baseline(300.0)?,
    };
    options.conclude(&run.setup, transactions::compare(&run))
}

fn groups(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let run = groups::Run {
        setup: options.setup()?,
        baseline: options.baseline(if is_quick { 3.0 } else { 300.0 })?,
        members: options.number("--members")?.unwrap_or(100),
        partitions: options.number("--partitions")?.unwrap_or(1000),
        rounds: options.number("--rounds")?.unwrap_or(if is_quick { 3 } else { 9 }),
        warm_rounds: 1,
        seconds: options.number("--seconds")?.unwrap_or(if is_quick { 1.0 } else { 6.0 }),
        stored_groups: 100,
        starts: if is_quick { 1 } else { 3 },
    };
    options.conclude(&run.setup, groups::compare(&run))
}

fn tiered(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let run = tiered::Run {
        setup: options.setup()?,
        baseline: options.baseline(if is_quick { 1.0 } else { 160.0 })?,
        rounds: options.positive("--rounds", if is_quick { 1 } else { 3 })?,
        seconds: options.positive("--seconds", if is_quick { 0.5 } else { 1.5 })?,
        segment_size: if is_quick { 4 << 20 } else { 32 << 20 },
        segments_count: if is_quick { 3 } else { 8 },
        metadata_segments_count: if is_quick { 20_000 } else { 1_000_000 },
    };
    options.conclude(&run.setup, tiered::compare(&run))
}

fn share(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let run = share::Run {
        setup: options.setup()?,
        baseline: options.baseline(if is_quick { 2.0 } else { 90.0 })?,
        rounds: options.positive("--rounds", if is_quick { 1 } else { 3 })?,
        seconds: options.positive("--seconds", if is_quick { 0.5 } else { 1.5 })?,
        backlog_batches_count: if is_quick { 8_000 } else { 30_000 },
        idle_groups_count: if is_quick { 100 } else { 400 },
    };
    options.conclude(&run.setup, share::compare(&run))
}

fn compaction(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let run = compaction::Run {
        setup: options.setup()?,
        baseline: options.baseline(if is_quick { 3.0 } else { 300.0 })?,
        mib: options.number("--mib")?.unwrap_or(if is_quick { 64 } else { 512 }),
        seconds: options.number("--seconds")?.unwrap_or(if is_quick { 1.0 } else { 5.0 }),
    };
    options.conclude(&run.setup, compaction::compare(&run))
}

fn recovery(options: &Options<'_>) -> io::Result<()> {
    let run = recovery::Run {
        setup: options.setup()?,
        partitions: options.number("--partitions")?.unwrap_or(2),
        batch_size: options.number::<usize>("--batch-kib")?.unwrap_or(16).max(2) << 10,
        rounds: options.number("--rounds")?.unwrap_or(5),
        kafka_rounds: options.number("--kafka-rounds")?.unwrap_or(2),
    };
    options.conclude(&run.setup, recovery::compare(&run))
}

fn scrape(options: &Options<'_>) -> io::Result<()> {
    let setup = options.setup()?;
    options.conclude(&setup, scrape::measure(&setup, options.number("--rounds")?.unwrap_or(40)))
}

fn console(options: &Options<'_>) -> io::Result<()> {
    let setup = options.setup()?;
    options.conclude(&setup, console::measure(&setup, options.number("--rounds")?.unwrap_or(2)))
}

fn search(options: &Options<'_>) -> io::Result<()> {
    let setup = options.setup()?;
    let scale = search::Scale {
        rounds: options.number("--rounds")?.unwrap_or(4),
        seconds: options.number("--seconds")?.unwrap_or(2.0),
        topic_mib: options.number("--mib")?.unwrap_or(256),
        rate: options.number("--rate")?.unwrap_or(5000.0),
    };
    options.conclude(&setup, search::measure(&setup, scale))
}

fn frozen(options: &Options<'_>) -> io::Result<()> {
    let setup = options.setup()?;
    options.conclude(&setup, frozen::measure(&setup, options.positive("--rounds", 3)?))
}

fn idle(options: &Options<'_>) -> io::Result<()> {
    let setup = options.setup()?;
    options.conclude(&setup, idle::measure(&setup, options.number("--seconds")?.unwrap_or(30.0)))
}

fn growth(options: &Options<'_>) -> io::Result<()> {
    let setup = options.setup()?;
    options.conclude(&setup, growth::measure(&setup, options.number("--rounds")?.unwrap_or(9)))
}

fn replicated(options: &Options<'_>) -> io::Result<()> {
    let run = replicated::Run {
        setup: options.setup()?,
        loads: options.rows(&replicated::LOADS, replicated::Load::name)?,
        rounds: options.number("--rounds")?.unwrap_or(3),
        seconds: options.number("--seconds")?.unwrap_or(4.0),
        baseline: options.baseline_with(baseline::ALL_CORES, 600.0)?,
    };
    options.conclude(&run.setup, replicated::compare(&run))
}

fn network(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let seconds: f64 = options.positive("--seconds", if is_quick { 1.0 } else { 5.0 })?;
    let mut run = network::Run {
        setup: options.setup()?,
        rows: options.rows(&network::ROWS, |row| row.name.to_owned())?,
        rounds: options.positive("--rounds", if is_quick { 1 } else { 3 })?,
        seconds,
        summary_seconds: seconds,
        rate: options.positive("--rate", 1000.0)?,
        may_lower_rate: !options.has("--rate"),
        partitions: options.positive("--partitions", 1)?,
        baseline: options.baseline_with(baseline::ALL_CORES, if is_quick { 2.0 } else { 420.0 })?,
        before: options.path("--baseline")?,
        settings: options.settings()?,
    };
    let is_trial = is_quick || cfg!(debug_assertions) || !run.may_be_published();
    let publishes = !is_trial && !options.has("--no-save") && !options.has("--out");
    if publishes {
        run.summary_seconds = seconds.max(SUMMARY_SECONDS_MIN);
    } else {
        println!("this run changes no page");
    }
    let mut failed = Vec::new();
    let report = network::compare(&run).map(|(report, rows)| {
        failed = rows;
        report
    });
    options.conclude_as(&run.setup, report, is_trial)?;
    if publishes {
        manual::check_network(rig::repository())?;
    }
    if !failed.is_empty() {
        return Err(io::Error::other(format!("some rows failed: {}", failed.join(", "))));
    }
    Ok(())
}

fn failover(options: &Options<'_>) -> io::Result<()> {
    let run = failover::Run {
        setup: options.setup()?,
        kills: options.number("--kills")?.unwrap_or(200),
        kafka_kills: options.number("--kafka-kills")?.unwrap_or(2),
        freezes: options.number("--freezes")?.unwrap_or(4),
        elections: options.number("--elections")?.unwrap_or(200),
    };
    options.conclude(&run.setup, failover::compare(&run))
}

fn reset(options: &Options<'_>) -> io::Result<()> {
    let is_quick = options.has("--quick");
    let run = reset::Run {
        setup: options.setup()?,
        baseline: options.baseline_with(baseline::ALL_CORES, if is_quick { 1.0 } else { 420.0 })?,
        rounds: options.positive("--rounds", if is_quick { 1 } else { 3 })?,
        resets: options.positive("--resets", if is_quick { 10 } else { 100 })?,
    };
    options.conclude(&run.setup, reset::compare(&run))
}

fn background(options: &Options<'_>) -> io::Result<()> {
    let run = trouble::background::Run {
        setup: options.setup()?,
        baseline: options.baseline_with(baseline::COLD_READS, 300.0)?,
        rows: options.rows(&trouble::background::rows(), trouble::background::Row::name)?,
        rounds: options.positive("--rounds", 3)?,
        quiet_seconds: options.positive("--seconds", 5.0)?,
        mib: options.positive("--mib", 1024)?,
        mb_per_second: options.positive("--disk-mb", 125)?,
        is_synced: !options.has("--no-sync"),
        before: options.path("--baseline")?,
    };
    options.conclude(&run.setup, trouble::background::measure(&run))
}

fn lagging(options: &Options<'_>) -> io::Result<()> {
    let run = lagging::Run {
        setup: options.setup()?,
        baseline: options.baseline_with(baseline::ALL_CORES, 120.0)?,
        rounds: options.positive("--rounds", 3)?,
        seconds: options.positive("--seconds", 4.0)?,
    };
    options.conclude(&run.setup, lagging::compare(&run))
}

fn balance(options: &Options<'_>) -> io::Result<()> {
    let run = trouble::balance::Run {
        setup: options.setup()?,
        rounds: options.positive("--rounds", 3)?,
        quiet_seconds: options.positive("--seconds", 10.0)?,
        partition_mib: options.positive("--mib", 128)?,
    };
    options.conclude(&run.setup, trouble::balance::measure(&run))
}

fn planning(options: &Options<'_>) -> io::Result<()> {
    let setup = options.setup()?;
    let replicas_count = options.positive("--replicas", 200_000)?;
    options.conclude(&setup, planning::measure(&setup, replicas_count, options.positive("--rounds", 3)?))
}

fn trouble(options: &Options<'_>) -> io::Result<()> {
    let run = trouble::Run {
        setup: options.setup()?,
        events: options.rows(&trouble::EVENTS, trouble::Event::name)?,
        rounds: options.positive("--rounds", 1)?,
        baseline: options.baseline_with(baseline::ALL_CORES, 150.0)?,
        seconds: options.positive("--seconds", 10.0)?,
        large_mib: options.positive("--mib", 4096)?,
        out: (!options.has("--no-save")).then(|| options.results_dir()).transpose()?,
    };
    let mut results =
        run.out.as_deref().map(trouble::results::Results::read).transpose()?.unwrap_or_default();
    let mut failed = Ok(Vec::new());
    if !options.has("--render") {
        failed = trouble::measure(&run, &mut results);
        if let Err(error) = std::fs::remove_dir_all(&run.setup.dir) {
            eprintln!("perf: cannot remove {}: {error}", run.setup.dir.display());
        }
    }
    println!("\n{}", results.markdown());
    if let Some(folder) = run.out.filter(|_| !results.is_empty()) {
        results.save(&folder)?;
        println!("saved in {}", folder.display());
        if !options.has("--out") {
            manual::publish(rig::repository())?;
        }
    }
    match failed?.join("\n  ") {
        retakes if retakes.is_empty() => Ok(()),
        retakes => Err(io::Error::other(format!("some events failed; retake them with\n  {retakes}"))),
    }
}

fn controllers(options: &Options<'_>) -> io::Result<()> {
    let setup = options.setup()?;
    options.conclude(&setup, controllers::compare(&setup, options.number("--topics")?.unwrap_or(100)))
}

fn bare(options: &Options<'_>) -> io::Result<()> {
    if let Some(cpu) = options.number("--cpu")? {
        Cpus::one(cpu).enter()?;
    }
    let port = options.required("--port")?;
    let dir = options.required::<PathBuf>("--dir")?;
    let leader = options.number("--leader")?.unwrap_or(FETCHING_ON_LOOPBACK.leader);
    let link = Link { leader, is_pushing: options.has("--push") };
    match options.text("--role") {
        None => rig::bare::serve(port, dir),
        Some("leader") => rig::bare::replicated::lead(port, dir, link),
        Some("follower") => rig::bare::replicated::follow(port, dir, link),
        Some(role) => Err(io::Error::other(format!("--role is leader or follower, not '{role}'"))),
    }
}

fn load(options: &Options<'_>) -> io::Result<()> {
    let workload = options
        .args
        .first()
        .and_then(|name| Workload::of_name(name))
        .ok_or_else(|| io::Error::other(HELP))?;
    if let Some(cpu) = options.number("--cpu")? {
        Cpus::one(cpu).enter()?;
    }
    let shape = Shape {
        connections: options.number("--connections")?.unwrap_or(0),
        in_flight: options.number("--in-flight")?.unwrap_or(0),
        partitions: options.number("--partitions")?.unwrap_or(0),
        records: options.number("--records")?.unwrap_or(0),
        value_size: options.number("--value-size")?.unwrap_or(0),
        rate: options.number("--rate")?.unwrap_or(0.0),
        idempotent: options.has("--idempotent"),
        codec: None,
        fetch_size: options.number::<usize>("--fetch-kib")?.unwrap_or(0).saturating_mul(1024),
    };
    if !workload::is_fetch_size(shape.fetch_size) {
        return Err(io::Error::other("--fetch-kib must be a multiple of 16, and at most 32768"));
    }
    let seconds = options.number("--seconds")?.unwrap_or(5.0);
    let address: String = options.required("--at")?;
    let at = match options.has("--command-config") {
        true => Endpoint::from_file(&address, &options.required::<PathBuf>("--command-config")?)?,
        false => Endpoint::new(&address, &Default::default())?,
    };
    let outcome = workload.run(at, seconds, &shape, &mut |_| {})?;
    let kind = match workload {
        Workload::Fetch => "",
        Workload::Large | Workload::Small | Workload::Single if shape.idempotent => "  with idempotence",
        _ => "  without idempotence",
    };
    println!("{:<12}{}{kind}", workload.name(), outcome.line());
    Ok(())
}

fn comparison(options: &Options<'_>) -> io::Result<Comparison> {
    let is_quick = options.has("--quick");
    let list = |name: &str| options.text(name).map(|text| text.split(',').collect::<Vec<_>>());
    let unknown = |word: &&str| io::Error::other(format!("'{word}' is unknown\n\n{HELP}"));
    let workloads = match list("--works") {
        Some(names) => names
            .iter()
            .map(|name| Workload::of_name(name).ok_or_else(|| unknown(name)))
            .collect::<io::Result<_>>()?,
        None => workload::ALL.to_vec(),
    };
    Ok(Comparison {
        setup: options.setup()?,
        workloads,
        rounds: options.number("--rounds")?.unwrap_or(if is_quick { 1 } else { 3 }),
        seconds: options.number("--seconds")?.unwrap_or(if is_quick { 2.0 } else { 8.0 }),
        baseline: options.baseline(if is_quick { 20.0 } else { 300.0 })?,
    })
}
