//! Emulates `kafka-server-start.sh`: `-daemon`, the files in `LOG_DIR`, the words in the process list, and
//! the log messages that start scripts and test containers wait for.

use super::daemon;
use crate::settings::Settings;
use crate::{log, os, output};
use metadata::access::ScramKey;
use metadata::image::Image;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What a node adds to the command line of `kafka-server-start.sh`. Scripts search the process list for
/// `kafka.Kafka`, and Kafka's stop script also for `java`.
pub const PROCESS_ARGUMENT: &str = "--override=without=java kafka.Kafka";

/// A node reads its log dirs before it binds its ports, and a hung disk must not block `-daemon`.
const BIND_TIMEOUT: Duration = Duration::from_secs(10);

/// Above this size `server.log` becomes `server.log.1`, replacing the previous one.
const SERVER_LOG_BYTES_MAX: u64 = 100 << 20;

/// More messages about users could fill the log's queue, which would then drop those about the start.
const SCRAM_MESSAGES_MAX: usize = 1_000;

/// Re-executes this process with a command line that looks like Kafka's, unless it has one. A failure is not
/// fatal.
pub fn maybe_rename_process(file: &str) {
    let args: Vec<OsString> = std::env::args_os().collect();
    let renamed = like_kafkas(args.clone(), file);
    if renamed != args {
        let error = os::execute_again(&renamed);
        output::print_error(&format!(
            "corelog: scripts will not find kafka.Kafka in the process list: {error}"
        ));
    }
}

/// Adds [`PROCESS_ARGUMENT`], and moves the config file to the end, where Kafka's stop script looks for it.
fn like_kafkas(mut args: Vec<OsString>, file: &str) -> Vec<OsString> {
    if args.get(1).is_some_and(|first| first == PROCESS_ARGUMENT) {
        return args;
    }
    let takes_value =
        |arg: &OsString| arg.to_str().is_some_and(|it| it.starts_with("--") && !it.contains('='));
    let at = args.windows(2).position(|pair| pair[1].to_string_lossy() == file && !takes_value(&pair[0]));
    if let Some(at) = at {
        args[at + 1..].rotate_left(1);
    }
    args.insert(1, PROCESS_ARGUMENT.into());
    args
}

/// Runs the same command line in the background, without `-daemon`. Returns the exit code for the caller.
pub fn detach(is_script: bool) -> u8 {
    let dir = log_dir(is_script).unwrap_or_else(|| "logs".into());
    let out = dir.join("kafkaServer.out");
    match spawn(&dir, &out, is_script) {
        Ok(code) => code.unwrap_or(0),
        Err(error) => {
            let out = out.display();
            output::print_error(&format!(
                "corelog: cannot start in the background with output in {out}: {error}. LOG_DIR selects another directory"
            ));
            1
        }
    }
}

fn spawn(dir: &Path, out: &Path, is_script: bool) -> io::Result<Option<u8>> {
    std::fs::create_dir_all(dir)?;
    let out = File::options().create(true).append(true).open(out)?;
    // A script that waits for the start must not find the previous run's message. `server.log` keeps the
    // history.
    if is_script && out.metadata()?.is_file() {
        out.set_len(0)?;
    }
    daemon::start(Some(out), BIND_TIMEOUT, |command| _ = command.envs(is_script.then_some(("LOG_DIR", dir))))
}

/// `LOG_DIR`, or else `logs` in the installation whose `bin` holds the script.
fn log_dir(is_script: bool) -> Option<PathBuf> {
    if let Some(dir) = std::env::var_os("LOG_DIR").filter(|dir| !dir.is_empty()) {
        return Some(dir.into());
    }
    let mut script = PathBuf::from(std::env::args_os().next().filter(|_| is_script)?);
    if script.components().count() == 1 {
        let path = std::env::var_os("PATH")?;
        script = std::env::split_paths(&path).map(|dir| dir.join(&script)).find(|file| file.exists())?;
    }
    installation(&script.parent()?.canonicalize().ok()?).map(|home| home.join("logs"))
}

/// The system's own `bin` directories belong to no installation of Kafka.
fn installation(bin: &Path) -> Option<&Path> {
    let is_system = |home: &Path| ["/", "/usr", "/usr/local"].iter().any(|system| home == Path::new(system));
    bin.parent().filter(|home| bin.ends_with("bin") && !is_system(home))
}

/// Copies the log to `server.log` from now on, if there is a directory for it. A failure to open the file is
/// not fatal.
pub fn open_server_log() {
    let Some(dir) = log_dir(true) else { return };
    let path = dir.join("server.log");
    let opened = std::fs::create_dir_all(&dir).and_then(|()| ServerLog::open(&path, SERVER_LOG_BYTES_MAX));
    if let Err(error) = opened.and_then(log::copy_to) {
        log::warn(
            "cannot open the log file; logging to standard error only",
            &[("file", &path.display()), ("error", &error)],
        );
    }
}

/// Logs the startup messages that scripts wait for. They also go to standard output, since Kafka logs there
/// and some scripts read nothing else.
pub fn announce(settings: &Settings, image: Option<&Image>) {
    let node = &settings.config.node;
    let broker = format!("[BrokerServer id={}]", node.id);
    let mut messages = vec![format!("[KafkaRaftServer nodeId={}] Kafka Server started", node.id)];
    if node.is_broker {
        let states = ["Transitioning from RECOVERY to RUNNING.", "Transition from STARTING to STARTED"];
        messages.splice(..0, states.map(|state| format!("{broker} {state}")));
    }
    if let Some(image) = image.filter(|_| node.is_controller) {
        let keys = image.scram.keys().take(SCRAM_MESSAGES_MAX);
        messages.splice(..0, keys.map(|key| scram_message(node.id, key)));
    }
    // Testcontainers waits for this message when it has configured ZooKeeper.
    if settings.config.originals().contains_key("zookeeper.connect") {
        messages.push(format!("[KafkaServer id={}] started", node.id));
    }
    for message in &messages {
        log::info(message, &[]);
    }
    if file_id(io::stdout()) != file_id(io::stderr()) {
        output::print_in_background(messages.join("\n") + "\n");
    }
}

/// Launchers that format a node with a user wait for this message of Kafka's controller.
fn scram_message(node_id: i32, key: &ScramKey) -> String {
    let user = output::visible(&key.user);
    let mechanism = if key.mechanism == 1 { "SCRAM_SHA_256" } else { "SCRAM_SHA_512" };
    format!(
        "[QuorumController id={node_id}] Replayed UserScramCredentialRecord creating new entry for {user} with \
         mechanism {mechanism}."
    )
}

fn file_id(stream: impl AsFd) -> Option<(u64, u64)> {
    let metadata = File::from(stream.as_fd().try_clone_to_owned().ok()?).metadata().ok()?;
    Some((metadata.dev(), metadata.ino()))
}

/// A log file that keeps one predecessor.
struct ServerLog {
    path: PathBuf,
    file: File,
    bytes_max: u64,
}

impl ServerLog {
    fn open(path: &Path, bytes_max: u64) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(path)?;
        Ok(Self { path: path.to_owned(), file, bytes_max })
    }

    fn maybe_roll(&mut self) -> io::Result<()> {
        let metadata = self.file.metadata()?;
        let at_path = std::fs::metadata(&self.path).map(|metadata| metadata.ino());
        let was_moved = at_path.ok() != Some(metadata.ino());
        if !was_moved && metadata.len() < self.bytes_max {
            return Ok(());
        }
        if !was_moved {
            std::fs::rename(&self.path, self.path.with_extension("log.1"))?;
        }
        *self = Self::open(&self.path, self.bytes_max)?;
        Ok(())
    }
}

impl Write for ServerLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // If the roll fails, the open file takes the message and the next write retries.
        let _ = self.maybe_roll();
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renamed_command_line_ends_with_the_file_and_means_the_same() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        let parse = |args: &[OsString]| {
            crate::cli::parse("kafka-server-start.sh", args[1..].iter().map(|it| it.display().to_string()))
        };
        for (given, expected) in [
            ("start a", "start a"),
            ("start -daemon a --override b=c", "start -daemon --override b=c a"),
            ("start --override a a --log-level=warn", "start --override a --log-level=warn a"),
        ] {
            let renamed = like_kafkas(words(given), "a");
            let mut expected = words(expected);
            expected.insert(1, PROCESS_ARGUMENT.into());
            assert_eq!(renamed, expected);
            assert_eq!(like_kafkas(renamed.clone(), "a"), renamed);
            assert_eq!(parse(&renamed).unwrap(), parse(&words(given)).unwrap());
        }
    }

    #[test]
    fn only_a_non_system_bin_directory_counts_as_a_kafka_installation() {
        assert_eq!(installation(Path::new("/opt/kafka/bin")), Some(Path::new("/opt/kafka")));
        for other in ["/bin", "/usr/bin", "/usr/local/bin", "/opt/links"] {
            assert_eq!(installation(Path::new(other)), None, "{other}");
        }
    }

    #[test]
    fn server_log_rolls_at_its_size_and_is_reopened_after_logrotate() {
        let dir = std::env::temp_dir().join(format!("corelog-server-log-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let mut log = ServerLog::open(&dir.join("server.log"), 8).unwrap();
        for line in ["one\n", "two\n", "three\n"] {
            log.write_all(line.as_bytes()).unwrap();
        }
        std::fs::rename(dir.join("server.log"), dir.join("rotated")).unwrap();
        log.write_all(b"four\n").unwrap();
        let texts =
            ["server.log.1", "rotated", "server.log"].map(|name| std::fs::read_to_string(dir.join(name)));
        std::fs::remove_dir_all(&dir).unwrap();
        assert_eq!(texts.map(Result::unwrap), ["one\ntwo\n", "three\n", "four\n"]);
    }
}
