//! Runs the applications of `tests/compat/routine`, and records when each makes progress and which errors it
//! gets. It knows nothing of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

use chrono::{DateTime, Utc};
use it::process::Process;

use crate::here;

pub const LIBRARIES: [&str; 8] =
    ["java", "librdkafka", "kafka-python", "aiokafka", "franz", "sarama", "kafkajs", "platformatic"];
pub const PARTITIONS_COUNT: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Producer,
    Consumer,
    Copier,
    /// This and the next start during a log recovery. Only their first progress is expected.
    NewProducer,
    NewConsumer,
}

#[derive(Debug)]
pub struct Application {
    pub library: &'static str,
    pub role: Role,
    pub started: Instant,
    /// When a producer's record was acknowledged, or a reader had once more got records of every partition.
    pub progress: Vec<Instant>,
    pub errors: Vec<Error>,
    /// Whether it never started, so that its errors do not count.
    pub is_left_out: bool,
    /// The partitions that it has read since its last progress.
    partitions: BTreeSet<String>,
}

#[derive(Debug)]
pub struct Error {
    pub at: Instant,
    pub kind: String,
    pub text: String,
}

pub struct Applications {
    programs: BTreeMap<&'static str, Process>,
    /// An application's name ends with its index here.
    all: Arc<Mutex<Vec<Application>>>,
}

impl Role {
    pub fn is_new(self) -> bool {
        matches!(self, Self::NewProducer | Self::NewConsumer)
    }
}

impl Application {
    pub fn new(library: &'static str, role: Role, started: Instant) -> Self {
        Self {
            library,
            role,
            started,
            progress: Vec::new(),
            errors: Vec::new(),
            is_left_out: false,
            partitions: BTreeSet::new(),
        }
    }

    /// A new producer of Platformatic sends producer id 0 instead of -1 in InitProducerId. So after any
    /// failure, a copier cannot take over its own transactional id.
    pub fn is_fenced_for_good(&self) -> bool {
        self.library == "platformatic" && self.errors.last().is_some_and(|it| it.kind == "PRODUCER_FENCED")
    }

    /// The periods without progress, each with its start. The last one ends `now`.
    pub fn gaps(&self, now: Instant) -> impl Iterator<Item = (Instant, Duration)> {
        let starts = [self.started].into_iter().chain(self.progress.iter().copied());
        let ends = self.progress.iter().copied().chain([now]);
        let count = if self.role.is_new() { 1 } else { usize::MAX };
        starts.zip(ends).map(|(start, end)| (start, end - start)).take(count)
    }

    fn on_line(&mut self, line: &str) {
        let at = Instant::now();
        if let Some(error) = line.strip_prefix("error ") {
            let (kind, text) = error.split_once(':').unwrap_or((error, ""));
            self.errors.push(Error { at, kind: kind.to_owned(), text: text.trim().to_owned() });
        } else if let Some(partition) = line.strip_prefix("progress ") {
            self.partitions.insert(partition.to_owned());
        }
        if line == "progress" || self.partitions.len() == PARTITIONS_COUNT {
            self.partitions.clear();
            self.progress.push(at);
        }
    }
}

impl Applications {
    /// Builds and starts the program of each library. Their output and their logs go to `folder`.
    pub fn load(folder: &Path) -> Result<Self, String> {
        let mut applications = Self { programs: BTreeMap::new(), all: Arc::default() };
        for library in LIBRARIES {
            let log = folder.join(format!("{library}.log"));
            let mut command = Command::new(here().join("routine/run"));
            command.arg(library).stdin(Stdio::piped()).stdout(Stdio::piped());
            let mut file = File::options().create(true).append(true).open(&log).expect("a writable folder");
            let mut program = Process::start(command.stderr(file.try_clone().expect("a descriptor")));
            let stdout = BufReader::new(program.stdout.take().expect("it was asked for"));
            let mut lines = stdout.lines().map_while(Result::ok);
            if lines.next().as_deref() != Some("ready") {
                return Err(format!("{library}: {}", std::fs::read_to_string(log).unwrap_or_default()));
            }
            let all = Arc::clone(&applications.all);
            std::thread::spawn(move || {
                for line in lines {
                    let _ = writeln!(file, "{:?} {line}", DateTime::<Utc>::from(SystemTime::now()));
                    let parts = line.strip_prefix("application-").and_then(|rest| rest.split_once(' '));
                    match parts.and_then(|(index, rest)| Some((index.parse::<usize>().ok()?, rest))) {
                        Some((index, rest)) => all.lock().expect("no holder panics")[index].on_line(rest),
                        None => println!("{library}: {line}"),
                    }
                }
            });
            applications.programs.insert(library, program);
        }
        Ok(applications)
    }

    pub fn start(&mut self, library: &'static str, role: Role, topic: &str, pause_ms: u32, bootstrap: &str) {
        let index = self.all().len();
        self.all().push(Application::new(library, role, Instant::now()));
        let role = match role {
            Role::Producer | Role::NewProducer => "producer",
            Role::Consumer | Role::NewConsumer => "consumer",
            Role::Copier => "copier",
        };
        let stdin = self.programs.get_mut(library).and_then(|program| program.stdin.as_mut());
        // `exited` tells of a program that no longer reads.
        let _ = writeln!(
            stdin.expect("it is loaded"),
            "application-{index} {role} {topic} {pause_ms} {bootstrap}"
        );
    }

    pub fn all(&self) -> MutexGuard<'_, Vec<Application>> {
        self.all.lock().expect("no holder panics")
    }

    /// The libraries whose program has exited.
    pub fn exited(&mut self) -> Vec<&'static str> {
        let programs = self.programs.iter_mut();
        programs.filter_map(|(library, it)| it.try_wait().ok().flatten().map(|_| *library)).collect()
    }
}
