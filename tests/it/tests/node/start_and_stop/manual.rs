//! Runs every `sh` block of the README, the quick start and the pages on testing, queues, tiered storage,
//! adding a broker and migration, in order.
//!
//! A `text` block after it is the expected output: its lines must appear in that order, and `...` matches
//! anything. Ports and Kafka's paths are replaced, the built binary stands in for `cargo run --release`, and
//! `tests/run` only lists its parts.

use it::folder::Folder;
use it::node::Node;
use it::process::Process;
use it::{archive, binary};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

#[test]
fn the_readme_runs_as_printed() {
    let kafka = archive::unpacked("static-clean");
    let mut reader = Reader::new(consecutive_ports(), Some(&kafka));
    // The page itself puts the binary on the PATH.
    reader.exports.clear();
    reader.follow("README.md");
    assert!(kafka.data().join(".kafka_cleanshutdown").exists());
}

#[test]
fn the_quick_start_runs_as_printed() {
    Reader::new(consecutive_ports(), None).follow("docs/start/quickstart.md");
}

#[test]
fn adding_and_removing_a_broker_runs_as_printed() {
    let end = Some("## Add or remove a controller");
    Reader::new(consecutive_ports(), None).follow_between("docs/run/cluster.md", "## Add a broker", end);
}

#[test]
fn the_testing_page_runs_as_printed_and_with_all_its_settings() {
    let page = read(&repository().join("docs/start/test-your-application.md"));
    let (_, rest) = page.split_once("```sh\n").expect("it has the block");
    let (script, _) = rest.split_once("```").expect("the block ends");
    let rows = page.lines().filter(|line| line.starts_with("| "));
    let settings = Vec::from_iter(rows.flat_map(|row| row.split('`')).filter(|word| word.contains('=')));
    assert!(settings.len() > 10, "{settings:?}");
    for options in [String::new(), format!(" --override {}", settings.join(" --override "))] {
        let reader = Reader::new(0, None);
        let output = reader.run_to_end(&script.replace("-daemon", &format!("-daemon{options}")));
        assert_eq!(output, "Created topic orders.\n");
        let log = read(&reader.folder.join("test-cluster/node-1/server.log"));
        assert!(log.contains("msg=stopped") && !log.contains("setting"), "{log}");
    }
}

#[test]
fn the_queue_example_runs_as_printed() {
    Reader::new(consecutive_ports(), None).follow("docs/concepts/queues.md");
}

#[test]
fn the_tiered_storage_example_runs_as_printed() {
    Reader::new(consecutive_ports(), None).follow_between(
        "docs/concepts/tiered-storage.md",
        "",
        Some("## Set up a cluster"),
    );
}

#[test]
fn the_migration_page_takes_over_a_directory_that_kafka_wrote() {
    let kafka = archive::unpacked("static-clean");
    let output = Reader::new(kafka.address().port(), Some(&kafka)).follow("docs/start/migrate.md");
    assert!(output.contains("A node would start") && output.lines().any(|line| line == "t.tx"), "{output}");
}

#[test]
fn the_messages_that_the_manual_quotes_are_in_the_binary() {
    let tiered = read(&repository().join("docs/failures/tiered-storage-faults.md"));
    let table = tiered.split("\n\n").find(|it| it.starts_with("| Log message")).expect("it has the table");
    let page = read(&repository().join("docs/failures/recovery.md")) + table;
    let cells = page.lines().filter_map(|row| row.strip_prefix("| ")?.split(" | ").next());
    let quoted =
        cells.flat_map(|cell| cell.split(if cell.starts_with("``") { "``" } else { "`" }).skip(1).step_by(2));
    let parts: Vec<&str> = quoted.flat_map(|message| message.split(" ... ")).collect();
    assert!(parts.len() > 20, "{parts:?}");
    for part in parts {
        let found = Command::new("grep").args(["-qF", "--", part]).arg(binary()).status();
        assert!(found.expect("grep is installed").success(), "no message has {part:?}");
    }
}

#[test]
fn the_alerts_and_the_dashboard_use_metrics_that_a_node_serves() {
    let reference = read(&repository().join("docs/reference/metrics.md"));
    for file in ["alerts.yaml", "dashboard.json"] {
        let text = read(&repository().join("deploy/monitoring").join(file));
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let metrics: Vec<&str> = words
            .filter(|word| word.contains('_') && !word.starts_with("__"))
            .filter(|word| !["label_values", "histogram_quantile"].contains(word))
            .map(|word| word.strip_suffix("_bucket").unwrap_or(word))
            .collect();
        assert!(metrics.len() >= 15, "{metrics:?}");
        for metric in metrics {
            assert!(reference.contains(&format!("`{metric}`")), "{file}: {metric}");
        }
    }
}

#[test]
fn the_monitoring_page_says_what_to_do_about_every_alert() {
    let [alerts, page] = ["deploy/monitoring/alerts.yaml", "docs/run/monitoring.md"]
        .map(|file| read(&repository().join(file)));
    let names: Vec<&str> = alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    let cells = page.lines().filter_map(|row| row.strip_prefix("| ")?.split(" | ").next());
    let explained: Vec<&str> = cells.flat_map(|cell| cell.split(", ")).collect();
    assert!(!names.is_empty() && names.iter().all(|name| explained.contains(name)), "{names:?}");
}

/// The first of the ports that `corelog cluster start -n 4` needs.
fn consecutive_ports() -> u16 {
    it::ports::consecutive_ports::<33>()
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Runs a page's commands as a user would.
struct Reader {
    /// Long-running commands and their output files. Declared first, so that they drop before the folder.
    terminals: Vec<(Process, PathBuf)>,
    folder: Folder,
    port: u16,
    replacements: Vec<(String, String)>,
    /// The `export` lines so far, which precede every command.
    exports: String,
    last_start: String,
}

impl Reader {
    fn new(port: u16, kafka: Option<&Node>) -> Self {
        let folder = Folder::new("manual");
        // Uses a copy, because `corelog stop` would also stop other tests' nodes of the same executable.
        std::fs::create_dir_all(folder.join("target/release")).expect("writable");
        let copied = Command::new("cp").arg(binary()).arg(folder.join("target/release/corelog")).status();
        assert!(copied.expect("cp is installed").success());
        let ports = [9092, 9093, 9102, 9112, 9122]
            .map(|from| (format!(":{from}"), format!(":{}", port + (from - 9092))));
        let mut replacements = ports.to_vec();
        replacements.push(("tests/run".into(), format!("'{}/tests/run' --list", repository().display())));
        replacements.push(("cargo run --release".into(), "target/release/corelog".into()));
        if let Some(kafka) = kafka {
            replacements
                .push(("/etc/kafka/server.properties".into(), kafka.properties().display().to_string()));
            replacements.push(("/var/lib/kafka".into(), kafka.data().display().to_string()));
        }
        let exports = "export PATH=\"$PWD/target/release:$PATH\"\n".to_owned();
        Self { terminals: Vec::new(), folder, port, replacements, exports, last_start: String::new() }
    }

    /// Returns everything that was printed.
    fn follow(self, page: &str) -> String {
        self.follow_between(page, "", None)
    }

    fn follow_between(mut self, page: &str, first: &str, end: Option<&str>) -> String {
        let mut text = std::fs::read_to_string(repository().join(page)).expect("the page exists");
        text.drain(..text.find(first).expect("the page has the heading"));
        text.truncate(end.map_or(text.len(), |it| text.find(it).expect("the page has the heading")));
        for (from, to) in &self.replacements {
            text = text.replace(from, to);
        }
        let mut all = String::new();
        let mut output = String::new();
        for block in text.split("```").skip(1).step_by(2) {
            match block.split_once('\n').expect("a fenced block") {
                ("sh", commands) => {
                    let commands = commands.replace("\\\n", "");
                    let commands =
                        commands.lines().map(|line| line.split(" #").next().unwrap_or_default().trim());
                    output = commands.map(|command| self.run(command)).collect();
                    all += &output;
                }
                ("text", expected) => {
                    let mut lines = output.lines();
                    for pattern in expected.lines().filter(|line| !line.is_empty()) {
                        assert!(
                            lines.any(|line| matches(pattern, line)),
                            "{page}: no {pattern:?} in:\n{output}"
                        );
                    }
                }
                (other, _) => panic!("{page}: a block of {other:?} is neither run nor compared"),
            }
        }
        assert!(!all.is_empty(), "{page} has no commands");
        for (process, _) in &self.terminals {
            assert!(it::process::signal(process.id(), "TERM"));
        }
        self.wait_for_all_to_exit();
        all
    }

    fn run(&mut self, command: &str) -> String {
        let port = self.port;
        match command.split(' ').collect::<Vec<_>>()[..] {
            ["corelog" | "target/release/corelog"] | ["corelog", "--override", _] => self.start(
                &format!(
                    "{command} --override listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{0} \
                     --override controller.quorum.bootstrap.servers=127.0.0.1:{0} --override corelog.admin.listener=",
                    port + 1
                ),
                "Ctrl-C",
            ),
            ["corelog", "cluster", "start", ..] if self.terminals.is_empty() => self.start(&format!("{command} --port {port}"), "Ctrl-C"),
            ["corelog", "start", ..] => {
                self.last_start = format!("{command} --override corelog.admin.listener=");
                self.start(&self.last_start.clone(), "msg=ready")
            }
            ["export", ..] => {
                self.exports += &format!("{command}\n");
                String::new()
            }
            ["corelog", "stop"] => {
                let output = self.run_to_end(command);
                self.wait_for_all_to_exit();
                output
            }
            ["corelog", "stop", ..] => self.run_to_end(command) + &self.wait_for_output("has exited"),
            _ => {
                // Restarts the last node if none runs, because a later section of the page may only say "take
                // over one node as above".
                if self.terminals.is_empty() && command.contains("--bootstrap-server") {
                    self.start(&self.last_start.clone(), "msg=ready");
                }
                self.run_to_end(command)
            }
        }
    }

    fn spawn(&self, command: &str, output: &Path) -> Process {
        let file = File::create(output).expect("writable");
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(format!("{}{command}", self.exports)).current_dir(self.folder.path());
        shell.env("PWD", self.folder.path()).stdin(Stdio::null());
        Process::start(shell.stdout(file.try_clone().expect("a descriptor")).stderr(file))
    }

    fn run_to_end(&self, command: &str) -> String {
        let file = self.folder.join("output");
        let mut process = self.spawn(command, &file);
        succeeds(&mut process, command, &file)
    }

    fn start(&mut self, command: &str, ready: &str) -> String {
        let file = self.folder.join(&format!("terminal-{}", self.terminals.len()));
        self.terminals.push((self.spawn(&format!("exec {command}"), &file), file));
        self.wait_for_output(ready)
    }

    /// Waits until the newest terminal shows these words, and returns all that it shows.
    fn wait_for_output(&self, words: &str) -> String {
        let (_, file) = self.terminals.last().expect("a command is running");
        poll(words, file, || Some(read(file)).filter(|output| output.contains(words)))
    }

    fn wait_for_all_to_exit(&mut self) {
        for (mut process, file) in self.terminals.drain(..) {
            succeeds(&mut process, "a controlled shutdown", &file);
        }
    }
}

fn succeeds(process: &mut Process, what: &str, file: &Path) -> String {
    let status = poll(what, file, || process.try_wait().expect("a child process"));
    assert!(status.success(), "{what}: {status}\n{}", read(file));
    read(file)
}

fn poll<T>(what: &str, file: &Path, result: impl FnMut() -> Option<T>) -> T {
    it::cluster::poll(Duration::from_mins(1), result)
        .unwrap_or_else(|| panic!("timed out waiting for {what}:\n{}", read(file)))
}

fn read(file: &Path) -> String {
    std::fs::read_to_string(file).expect("the file exists")
}

/// Compares a whole line, ignoring the amount of white space.
fn matches(pattern: &str, line: &str) -> bool {
    // The markers anchor the first and last part.
    let normal = |text: &str| format!("^{}$", text.split_whitespace().collect::<Vec<_>>().join(" "));
    let line = normal(line);
    normal(pattern)
        .split("...")
        .try_fold(line.as_str(), |rest, part| Some(rest.split_once(part)?.1))
        .is_some()
}
