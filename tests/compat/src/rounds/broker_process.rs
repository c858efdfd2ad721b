//! Starts Kafka or Corelog from the same properties, Corelog through a `kafka-server-start.sh` link. Also
//! checks the log output and the files that each leaves.

use crate::host::{Broker, Jvm, format_with_kafka, kafka_server};
use it::node::Node;
use it::process::Process;
use it::{lacks, probe};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

const WAIT_MAX: Duration = Duration::from_mins(10);

pub struct BrokerProcess {
    side: Broker,
    process: Process,
    log: PathBuf,
}

/// These shorten the start of a JVM.
const JVM_OPTIONS: &str =
    "-Xms256m -XX:CompileThresholdScaling=8 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote";

/// Creates a stopped node whose log dir was formatted by Kafka's storage tool.
pub fn format(version: &str, settings: &[(&str, &str)], is_standalone: bool) -> Node {
    let format = if is_standalone { Node::format_standalone } else { Node::format };
    let node = format("rounds", settings);
    format_with_kafka(version, &node, is_standalone.then_some("--standalone").as_slice());
    let linked = Command::new(it::binary()).arg("link-tools").arg(node.folder().join("bin")).output();
    assert!(linked.as_ref().is_ok_and(|done| done.status.success()), "{linked:?}");
    node
}

impl BrokerProcess {
    pub fn start(side: Broker, node: &Node, log_name: &str) -> BrokerProcess {
        let mut command = match side {
            Broker::Kafka(version) => {
                let mut command = kafka_server(version, Jvm::Small);
                command.env("JVM_OPTS", JVM_OPTIONS);
                command
            }
            Broker::Corelog | Broker::Earlier => {
                Command::new(node.folder().join("bin/kafka-server-start.sh"))
            }
        };
        let log = node.folder().join(log_name);
        let file = File::create(&log).expect("a writable folder");
        command.arg(node.properties()).stdin(Stdio::null());
        command.stdout(file.try_clone().expect("a descriptor")).stderr(file);
        BrokerProcess { side, process: Process::start(&mut command), log }
    }

    /// Returns the startup time.
    pub fn wait_until_it_serves(&mut self, node: &Node) -> Duration {
        let began = Instant::now();
        while !probe::serves(node.address()) {
            let end = self.process.try_wait().expect("a child process");
            let side = self.side;
            let log = self.log.display();
            assert!(
                end.is_none() && began.elapsed() < WAIT_MAX,
                "{side:?} does not serve ({end:?}, {log}):\n{}",
                self.complaints()
            );
            std::thread::sleep(Duration::from_millis(50));
        }
        began.elapsed()
    }

    pub fn terminate(&self) {
        let done = Command::new("kill").arg(self.process.id().to_string()).status();
        assert!(done.expect("kill is installed").success());
    }

    pub fn kill(&mut self) {
        self.process.kill().expect("a child process");
    }

    pub fn wait(&mut self) {
        let began = Instant::now();
        while self.process.try_wait().expect("a child process").is_none() {
            assert!(began.elapsed() < WAIT_MAX, "it does not end:\n{}", self.log_end());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).expect("it was made here")).into_owned()
    }

    fn log_end(&self) -> String {
        crate::exchange::last_lines(&self.log())
    }

    /// Returns the log without INFO lines, and its tail. The cause of a failed startup is far above the tail.
    fn complaints(&self) -> String {
        let log = self.log();
        let is_setting = |line: &str| line.starts_with('\t') && line.contains(" = ");
        let lines: Vec<_> =
            log.lines().filter(|line| !line.contains(" INFO ") && !is_setting(line)).collect();
        format!("{}\n...\n{}", lines.join("\n"), self.log_end())
    }

    /// Detects a Kafka startup bug (`docs/reference/differences.md`) that blocks `read_committed` consumers
    /// at a transaction.
    pub fn has_skipped_markers(&self) -> bool {
        self.log().contains("these partitions are likely deleted already and hence can be skipped")
    }

    /// The broker's log messages about partition recovery, except for the metadata log, which is recovered at
    /// every start.
    pub fn recoveries(&self) -> Vec<String> {
        let log = self.log();
        let words = match self.side {
            Broker::Kafka(_) => {
                vec![
                    "Recovering unflushed segment",
                    "rebuilding index files",
                    "no clean shutdown file was found",
                ]
            }
            Broker::Corelog | Broker::Earlier => {
                let words = ["repaired log", "recovered log"];
                words.into_iter().filter(|words| !lacks(&log, words)).collect()
            }
        };
        let lines = log.lines().filter(|line| words.iter().any(|words| line.contains(words)));
        lines.filter(|line| !line.contains("__cluster_metadata")).map(str::to_owned).collect()
    }
}

fn entries(dir: &Path) -> impl Iterator<Item = (PathBuf, String)> + use<> {
    let entries = fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("it can be read"));
    entries.map(|entry| (entry.path(), entry.file_name().to_string_lossy().into_owned()))
}

/// Lists the files in a log dir whose names Kafka would not use.
pub fn foreign_names(data: &Path) -> Vec<PathBuf> {
    const OF_DIR: [&str; 8] = [
        ".lock",
        ".kafka_cleanshutdown",
        "meta.properties",
        "bootstrap.checkpoint",
        "recovery-point-offset-checkpoint",
        "log-start-offset-checkpoint",
        "replication-offset-checkpoint",
        "cleaner-offset-checkpoint",
    ];
    const OF_PARTITION: [&str; 3] = ["partition.metadata", "leader-epoch-checkpoint", "quorum-state"];
    const KINDS: [&str; 6] = ["log", "index", "timeindex", "txnindex", "snapshot", "checkpoint"];
    let is_of_partition = |name: &str| {
        let mut parts = name.splitn(3, '.');
        let is_offset = |part: &str| part.len() >= 20 && part.chars().all(|c| c.is_ascii_digit() || c == '-');
        OF_PARTITION.contains(&name.trim_end_matches(".tmp"))
            || parts.next().is_some_and(is_offset)
                && parts.next().is_some_and(|kind| KINDS.contains(&kind))
                && parts.next().is_none_or(|state| ["deleted", "cleaned", "swap", "part"].contains(&state))
    };
    let mut foreign = Vec::new();
    for (path, name) in entries(data) {
        let ending = name.rsplit('-').next().unwrap_or_default();
        if path.is_dir() && (ending.parse::<u32>().is_ok() || ["delete", "stray"].contains(&ending)) {
            foreign.extend(entries(&path).filter(|(_, name)| !is_of_partition(name)).map(|(path, _)| path));
        } else if !OF_DIR.contains(&name.trim_end_matches(".tmp")) {
            foreign.push(path);
        }
    }
    foreign
}

/// Copies the segments and snapshots modified after `since`, so that one `kafka-dump-log` run can check many
/// turns.
pub fn copy_written(data: &Path, since: SystemTime, to: &Path) {
    for (dir, name) in entries(data).filter(|(path, name)| path.is_dir() && !name.contains('.')) {
        let to = to.join(name);
        fs::create_dir_all(&to).expect("a writable folder");
        let is_new = |path: &Path| path.metadata().and_then(|of| of.modified()).is_ok_and(|at| at >= since);
        for (path, name) in entries(&dir) {
            let is_index = name.ends_with("index");
            if is_new(&if is_index { path.with_extension("log") } else { path.clone() }) {
                fs::copy(path, to.join(name)).expect("a writable folder");
            }
        }
    }
}
