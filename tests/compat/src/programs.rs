//! Runs the Kafka applications in `programs/`, each of which checks its own output.
//!
//! If a program tolerates crashes, the node is killed every few seconds. With `kafka` as the first argument
//! they run against Apache Kafka. `results/programs.txt` has the last `--full` results, for the compatibility
//! page.

use crate::here;
use crate::host::{Broker, Host, Kills};
use crate::report::Report;
use crate::results::{self, Outcome, Results, Word};
use it::process::Process;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How long a program may take in all.
const WAIT_MAX: Duration = Duration::from_mins(20);

/// An application that `programs/run` starts by name.
struct Program {
    name: &'static str,
    title: &'static str,
    /// The input count and the duration in seconds. `None` runs only with `--full`.
    short: Option<[&'static str; 2]>,
    full: [&'static str; 2],
    /// Arguments that precede the input count.
    more: &'static [&'static str],
    /// Seconds between kills. This exceeds the session timeout, since a member that left during an outage
    /// blocks its group until then.
    uptime_s: Option<u64>,
}

const PROGRAMS: [Program; 10] = [
    Program {
        name: "pipeline",
        title: "Consume, transform, produce with a dead-letter topic, classic group",
        short: Some(["6000", "10"]),
        full: ["200000", "120"],
        more: &["classic"],
        uptime_s: Some(9),
    },
    Program {
        name: "pipeline",
        title: "Consume, transform, produce with a dead-letter topic, group of KIP-848",
        short: Some(["6000", "10"]),
        full: ["200000", "120"],
        more: &["consumer"],
        uptime_s: Some(9),
    },
    Program {
        name: "streams",
        title: "Kafka Streams 4.4.0, `exactly_once_v2`: a word count and a join",
        short: None,
        full: ["20000", "60"],
        more: &["classic"],
        uptime_s: Some(15),
    },
    Program {
        name: "streams",
        title: "Kafka Streams 4.4.0, `exactly_once_v2`, in a streams group whose instances are killed too",
        short: None,
        full: ["20000", "60"],
        more: &["streams"],
        uptime_s: Some(25),
    },
    Program {
        name: "connect",
        title: "Kafka Connect 4.4.0, distributed, exactly-once source: a file in, a file out",
        short: None,
        full: ["5000", "20"],
        more: &[],
        uptime_s: None,
    },
    Program {
        name: "spring",
        title: "Spring for Apache Kafka 4.2.1: a listener with a transaction manager",
        short: None,
        full: ["3000", "20"],
        more: &[],
        uptime_s: Some(9),
    },
    Program {
        name: "flink",
        title: "Flink 2.3.0, exactly-once sink, killed between pre-commit and commit",
        short: None,
        full: ["5000", "20"],
        more: &[],
        uptime_s: None,
    },
    Program {
        name: "spark",
        title: "Spark 4.3.0, structured streaming",
        short: None,
        full: ["5000", "20"],
        more: &[],
        uptime_s: None,
    },
    Program {
        name: "debezium",
        title: "Debezium 3.8.0, embedded engine on PostgreSQL",
        short: None,
        full: ["2000", "20"],
        more: &[],
        uptime_s: None,
    },
    Program {
        name: "mirror",
        title: "MirrorMaker 2 from Apache Kafka to Corelog and back",
        short: None,
        full: ["12000", "10"],
        more: &[OTHER],
        uptime_s: None,
    },
];

/// The session timeout of a streams group is a broker config, and a killed instance keeps its tasks until it
/// expires.
const SHORT_STREAMS_SESSIONS: &[(&str, &str)] = &[
    ("group.streams.min.session.timeout.ms", "6000"),
    ("group.streams.session.timeout.ms", "6000"),
    ("group.streams.min.heartbeat.interval.ms", "500"),
    ("group.streams.heartbeat.interval.ms", "500"),
    ("group.streams.num.standby.replicas", "1"),
];

/// A placeholder for the address of a second node, which runs Apache Kafka.
const OTHER: &str = "OTHER";

/// Runs the named programs, or all. Returns how many failed.
pub fn run(words: &[&str], is_full: bool) -> u32 {
    let mut report = Report::new("programs");
    let (broker, only) = match words {
        ["kafka", only @ ..] => (Broker::KAFKA, only),
        only => (Broker::Corelog, only),
    };
    for program in PROGRAMS.iter().filter(|program| only.is_empty() || only.contains(&program.name)) {
        let inputs = if is_full { Some(program.full) } else { program.short };
        let Some(inputs) = inputs else { continue };
        let mut printed = Err(String::new());
        report.check(program.title, || {
            printed = program.run(broker, inputs);
            printed.clone()
        });
        if is_full
            && broker == Broker::Corelog
            && let Err(error) = note(program.title, &printed)
        {
            report.check("the result is saved", || Err(error));
        }
    }
    report.close()
}

impl Program {
    fn run(&self, broker: Broker, inputs: [&str; 2]) -> Result<String, String> {
        let settings = if self.more.contains(&"streams") { SHORT_STREAMS_SESSIONS } else { &[] };
        let mut host = Host::up(broker, self.name, settings);
        let other =
            if self.more.contains(&OTHER) { Some(Host::up(Broker::KAFKA, "other", &[])) } else { None };
        let mut words = vec![host.address().to_string()];
        for word in self.more {
            let other = other.as_ref().filter(|_| *word == OTHER);
            words.push(other.map_or((*word).to_owned(), |other| other.address().to_string()));
        }
        words.extend(inputs.map(str::to_owned));
        let kills = self.uptime_s.map(|seconds| Kills::new(broker, Duration::from_secs(seconds)));
        let ProgramResult { has_passed, printed, kills, .. } =
            run_program(self.name, &words, &mut host, kills)?;
        let kills = if kills > 0 { format!(", {kills} kills") } else { String::new() };
        let line = format!("{}{kills}", printed.trim());
        if has_passed { Ok(line) } else { Err(line) }
    }
}

pub struct ProgramResult {
    pub has_passed: bool,
    /// The output after the `ready` line.
    pub printed: String,
    /// When each of its lines arrived.
    pub printed_at: Vec<Instant>,
    pub kills: u32,
}

/// Runs a program of `programs/` until it exits, killing the node on the schedule of `kills`.
pub fn run_program(
    name: &str,
    words: &[String],
    host: &mut Host,
    mut kills: Option<Kills>,
) -> Result<ProgramResult, String> {
    let running = RunningProgram::start(name, words, &[])?;
    let finished = running.finish(|| {
        kills.iter_mut().for_each(|kills| kills.maybe_kill(host));
        Ok(())
    })?;
    Ok(ProgramResult { kills: kills.map_or(0, |kills| kills.count), ..finished })
}

/// A program of `programs/` that has created its topics.
pub struct RunningProgram {
    child: Process,
    /// Drains stdout, so that the program never blocks on a full pipe.
    rest: JoinHandle<std::io::Result<(String, Vec<Instant>)>>,
    commits: Arc<AtomicU64>,
    /// The lines so far that begin with `error`. The result omits them.
    pub errors: Arc<Mutex<Vec<String>>>,
}

impl RunningProgram {
    pub fn start(name: &str, words: &[String], env: &[(&str, String)]) -> Result<RunningProgram, String> {
        let mut command = Command::new(here().join("programs/run"));
        command.envs(env.iter().cloned());
        command.arg(name).args(words).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = Process::start(&mut command);
        let mut lines = BufReader::new(child.stdout.take().expect("it was asked for")).lines();
        match lines.next() {
            Some(Ok(line)) if line.trim() == "ready" => {}
            line => return Err(format!("it begins with {line:?}")),
        }
        let commits = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&commits);
        let errors = Arc::new(Mutex::new(Vec::new()));
        let collected = Arc::clone(&errors);
        let rest = std::thread::spawn(move || {
            let mut printed_at = Vec::new();
            let printed = lines.try_fold(String::new(), |rest, line| {
                let line = line?;
                if line.starts_with("error ") {
                    collected.lock().expect("no holder panics").push(line);
                    return Ok(rest);
                }
                if line == "progress" {
                    counted.fetch_add(1, Ordering::Relaxed);
                    return Ok(rest);
                }
                let is_commit = line.starts_with("ended ") && line.ends_with(" commit");
                counted.fetch_add(u64::from(is_commit), Ordering::Relaxed);
                printed_at.push(Instant::now());
                std::io::Result::Ok(rest + &line + "\n")
            })?;
            Ok((printed, printed_at))
        });
        Ok(RunningProgram { child, rest, commits, errors })
    }

    /// The progress so far: committed transactions for a history program, or acknowledged batches for the
    /// share group program.
    pub fn commits(&self) -> u64 {
        self.commits.load(Ordering::Relaxed)
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Closes stdin, which makes an `endless` program finish.
    pub fn request_stop(&mut self) {
        self.child.stdin = None;
    }

    /// Waits for the program to exit.
    pub fn finish(
        mut self,
        mut meanwhile: impl FnMut() -> Result<(), String>,
    ) -> Result<ProgramResult, String> {
        self.request_stop();
        let end = Instant::now() + WAIT_MAX;
        let status = loop {
            if let Some(status) = self.child.try_wait().map_err(|e| e.to_string())? {
                break status;
            }
            if Instant::now() > end {
                return Err(format!("no end after {WAIT_MAX:?}"));
            }
            std::thread::sleep(Duration::from_millis(20));
            meanwhile()?;
        };
        let (printed, printed_at) = self.rest.join().expect("it only reads").map_err(|e| e.to_string())?;
        Ok(ProgramResult { has_passed: status.success(), printed, printed_at, kills: 0 })
    }
}

/// The result file. Titles have blanks, so a line is `TITLE`, `COMMIT` and `RESULT: details`, with tabs
/// between them.
const NOTES: &str = "programs";

/// Replaces the program's saved result.
fn note(title: &str, printed: &Result<String, String>) -> Result<(), String> {
    let (word, text) = match printed {
        Ok(text) => ("passes", text),
        Err(text) => ("fails", text),
    };
    let text: String = text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(160).collect();
    let line = format!("{title}\t{}\t{word}: {text}", results::commit()?);
    results::publish(|| {
        let mut lines: Vec<String> = results::read(NOTES)?.lines().map(str::to_owned).collect();
        match lines.iter_mut().find(|line| line.starts_with(&format!("{title}\t"))) {
            Some(old) => *old = line,
            None => lines.push(line),
        }
        std::fs::write(results::path(NOTES), lines.join("\n") + "\n").map_err(|e| e.to_string())
    })
}

/// The saved results by title.
pub fn saved() -> Result<Results, String> {
    let result = |line: &str| {
        let (title, rest) = line.split_once('\t')?;
        let (commit, rest) = rest.split_once('\t')?;
        let (word, details) = rest.split_once(':')?;
        let word = match word {
            "passes" => Word::Pass,
            "fails" => Word::Fail,
            _ => Word::Skip,
        };
        Some((title.to_owned(), Outcome::new(word, commit, details)))
    };
    let text = results::read(NOTES)?;
    text.lines()
        .map(|line| result(line).ok_or(format!("{NOTES}.txt has a line that is no result: {line}")))
        .collect()
}
