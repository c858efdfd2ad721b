//! What operators rely on around a start: the behaviour of `kafka-server-start.sh`, warnings about settings
//! and variables, and commands that can be pasted from a message.

use it::folder::Folder;
use it::node::{Node, free_ports};
use it::process::Process;
use it::{binary, probe};
use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

const STARTED: [&str; 2] = ["Transitioning from RECOVERY to RUNNING", "Kafka Server started"];

/// `kafka/bin/kafka-server-start.sh` in this folder.
fn script(folder: &Folder) -> Command {
    let link = folder.join("kafka/bin/kafka-server-start.sh");
    if !link.exists() {
        std::fs::create_dir_all(folder.join("kafka/bin")).expect("writable");
        std::os::unix::fs::symlink(binary(), &link).expect("writable");
    }
    let mut command = Command::new(link);
    command.current_dir(folder.path()).env_remove("LOG_DIR");
    command
}

fn wait_for(file: &Path, words: &str) -> String {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        if text.contains(words) {
            return text;
        }
        assert!(Instant::now() < deadline, "{} never had {words:?}: {text}", file.display());
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// A node in the background, which is killed when the test ends.
struct Daemon(String);

impl Daemon {
    fn of(properties: &Path) -> Self {
        let has_file = |dir: &PathBuf| {
            let line = std::fs::read_to_string(dir.join("cmdline")).unwrap_or_default();
            line.split('\0').any(|word| Path::new(word) == properties)
        };
        let found =
            std::fs::read_dir("/proc").expect("Linux").flatten().map(|entry| entry.path()).find(has_file);
        Self(found.expect("the node runs").file_name().expect("a pid").to_string_lossy().into_owned())
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = it::process::signal(&self.0, "KILL");
    }
}

#[test]
fn the_start_script_writes_server_log_and_the_lines_that_scripts_wait_for() {
    let node = Node::format("script", &[]);
    let logs = node.folder().join("my logs");
    let out = node.folder().join("stdout");
    let mut command = script(node.folder());
    command.arg(node.properties()).env("LOG_DIR", &logs);
    let _process =
        Process::start(command.stdout(File::create(&out).expect("writable")).stderr(Stdio::null()));
    for words in STARTED {
        wait_for(&out, words);
        let log = wait_for(&logs.join("server.log"), words);
        assert!(log.starts_with('[') && log.contains("] INFO "), "{log}");
    }
    assert!(probe::serves(node.address()));
}

#[test]
fn the_start_script_names_the_scram_users_before_the_start() {
    let node = Node::format("scram-lines", &[]);
    std::fs::remove_dir_all(node.data()).expect("it is formatted");
    let users = [("ann", "256"), ("ann", "512"), ("bob", "512")];
    let mut format = Command::new(binary());
    format.args(["storage", "format", "-t", it::node::CLUSTER_ID, "-c"]).arg(node.properties());
    format.args(users.map(|(user, bits)| format!("--add-scram=SCRAM-SHA-{bits}=[name={user},password=key]")));
    assert!(format.output().expect("it runs").status.success());
    let out = node.folder().join("stdout");
    let mut command = script(node.folder());
    command.arg(node.properties()).stdout(File::create(&out).expect("writable")).stderr(Stdio::null());
    let _process = Process::start(&mut command);
    for file in [out, node.folder().join("kafka/logs/server.log")] {
        let text = wait_for(&file, STARTED[1]);
        for (user, bits) in users {
            let line = format!(
                "Replayed UserScramCredentialRecord creating new entry for {user} with mechanism SCRAM_SHA_{bits}."
            );
            assert!(text.contains(&line), "{text}");
        }
    }
}

/// Kafka's stop script searches `ps ax` for ` kafka.Kafka ` and `java`, and reads the node id and the roles
/// from the file in the last word.
#[test]
fn a_node_of_the_start_script_is_in_the_process_list_as_kafka_is() {
    let node = Node::format("process-list", &[]);
    let mut command = script(node.folder());
    command.arg(node.properties()).args(["--override", "num.partitions=2"]);
    let _process = Process::start(command.stdout(Stdio::null()).stderr(Stdio::null()));
    wait_for(&node.folder().join("kafka/logs/server.log"), STARTED[1]);
    let found = Daemon::of(node.properties());
    let read = |file: &str| std::fs::read_to_string(format!("/proc/{}/{file}", found.0)).expect("it runs");
    let line = read("cmdline").replace('\0', " ");
    assert!(line.contains("java kafka.Kafka ") && line.contains("kafka-server-start.sh "), "{line}");
    assert!(line.ends_with(&format!(" num.partitions=2 {} ", node.properties().display())), "{line}");
    assert_eq!(read("comm"), "kafka-server-st\n");
}

#[test]
fn doctor_checks_the_log_dirs_of_the_node_that_pid_names() {
    let node = Node::up("doctor", &[]);
    let pid = node.pid().expect("it runs").to_string();
    let output = Command::new(binary()).args(["doctor", "--pid", &pid]).output().expect("it runs");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains(&format!("file-system of {}:", node.data().display())), "{report}");
}

#[test]
fn a_daemon_logs_beside_bin_without_stale_lines_and_ignores_sighup() {
    let node = Node::format("daemon", &[]);
    std::fs::create_dir_all(node.folder().join("kafka/logs")).expect("writable");
    let out = node.folder().file("kafka/logs/kafkaServer.out", "the previous run\n");
    assert!(script(node.folder()).arg("-daemon").arg(node.properties()).status().expect("it runs").success());
    let output = wait_for(&out, STARTED[1]);
    let daemon = Daemon::of(node.properties());
    assert!(!output.contains("previous run") && output.matches(STARTED[1]).count() == 1, "{output}");
    wait_for(&node.folder().join("kafka/logs/server.log"), STARTED[1]);
    // The lower pending signal is delivered first, so the log would show SIGHUP if it were not ignored.
    for signal in ["HUP", "TERM"] {
        assert!(it::process::signal(&daemon.0, signal));
    }
    let output = wait_for(&out, "signal=SIG");
    assert!(output.contains("signal=SIGTERM"), "{output}");
}

#[test]
fn a_daemon_with_a_missing_or_bad_file_fails_in_the_foreground() {
    let node = Node::format("bad-daemon", &[]);
    for (args, words) in [
        (&["missing.properties"][..], "missing.properties: No such file"),
        (&["server.properties", "--override", "num.partitions=many"], "Invalid value many"),
        (&["server.properties", "--override", "authorizer.class.name=x.Y"], "authorizer.class.name"),
    ] {
        let output = script(node.folder()).arg("-daemon").args(args).output().expect("it runs");
        assert_eq!(output.status.code(), Some(1), "{args:?}");
        assert!(stderr(&output).contains(words), "{}", stderr(&output));
    }
}

#[test]
fn a_daemon_that_exits_before_it_has_bound_its_ports_fails_with_the_cause() {
    let node = Node::format("early-exit", &[]);
    let start = |args: &[&str]| {
        let mut command = Command::new(binary());
        command.args(["start", "-daemon"]).arg(node.properties()).args(args).env_remove("LOG_DIR");
        command.current_dir(node.folder().path()).output().expect("it runs")
    };
    let assert_fails = |args: &[&str], words: &str| {
        let output = start(args);
        assert!(output.status.code() == Some(1) && stderr(&output).contains(words), "{output:?}");
    };
    assert_fails(&["--override", "log.dirs=unformatted"], "No readable meta.properties");
    for address in [node.address(), node.controller()] {
        let _taken = TcpListener::bind(address).expect("it is free");
        assert_fails(&[], &address.to_string());
    }
    // It does not wait for a quorum, which this node will never have.
    let voters =
        format!("controller.quorum.voters=1@{},2@127.0.0.1:{}", node.controller(), free_ports::<1>()[0]);
    let output = start(&["--override", &voters]);
    assert!(output.status.success() && output.stdout.is_empty(), "{output:?}");
    let _daemon = Daemon::of(node.properties());
    assert!(TcpListener::bind(node.address()).is_err());
    assert_fails(&[], "Failed to acquire lock");
}

#[test]
fn a_daemon_on_a_hung_disk_does_not_block_its_caller() {
    let node = Node::format("hung-daemon", &[]);
    // Opening a FIFO blocks until it has a writer.
    let meta = node.data().join("meta.properties");
    std::fs::remove_file(&meta).expect("it is there");
    assert!(Command::new("mkfifo").arg(meta).status().expect("it runs").success());
    let output = script(node.folder()).arg("-daemon").arg(node.properties()).output().expect("it runs");
    let _daemon = Daemon::of(node.properties());
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn ineffective_variables_typos_and_reporters_are_warned_of_at_startup() {
    let settings = [
        ("log.retention.hour", "1"),
        ("metric.reporters", "org.example.Reporter"),
        ("config.providers", "env"),
        ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
        ("broker.rack", "${env:KAFKA_RACK}"),
    ];
    let mut node = Node::format("warnings", &settings);
    node.start_with(|command| {
        command.envs([
            ("KAFKA_JMX_PORT", "9999"),
            ("KAFKA_SSL_KEY_PASSWORD", "hunter2"),
            ("KAFKA_RACK", "east"),
        ]);
    });
    node.wait_until_it_serves();
    assert!(node.stop().success());
    let log = node.log();
    for words in [
        "KAFKA_JMX_PORT",
        "KAFKA_SSL_KEY_PASSWORD",
        "did you mean log.retention.hours?",
        "key=metric.reporters",
    ] {
        assert!(
            log.lines().any(|line| line.contains("level=warn") && line.contains(words)),
            "{words}: {log}"
        );
    }
    assert!(!log.contains("hunter2") && !log.contains("KAFKA_RACK"), "{log}");
}

#[test]
fn the_offered_format_command_can_be_pasted_whatever_the_file_is_called() {
    let node = Node::format("pasted", &[]);
    std::fs::remove_dir_all(node.data()).expect("it is formatted");
    let file = node.folder().join("bob's $node.properties");
    std::fs::rename(node.properties(), &file).expect("writable");
    let rejected = Command::new(binary()).arg("start").arg(&file).args(["--log-format", "human"]).output();
    let message = stderr(&rejected.expect("it runs"));
    let offered = &message[message.find("corelog storage format").expect("a command is offered")..];
    let pasted = Command::new("sh")
        .args(["-c", &format!("corelog() {{ \"$0\" \"$@\"; }}; {offered}")])
        .arg(binary())
        .output()
        .expect("sh is installed");
    assert!(node.data().join("meta.properties").exists(), "{offered}: {pasted:?}");
}

#[test]
fn cluster_start_on_a_taken_port_writes_nothing_and_names_the_option() {
    let folder = Folder::new("taken");
    let [port] = free_ports();
    let _taken = TcpListener::bind(("127.0.0.1", port)).expect("it is free");
    let output = super::corelog(&folder, &["cluster", "start", "-n", "1", &format!("--port={port}")]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("Choose other ports with --port"), "{}", stderr(&output));
    assert!(!folder.join("cluster").exists());
}
