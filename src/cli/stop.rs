//! `corelog stop` and `kafka-server-stop.sh`: find the running nodes of this binary and send them SIGTERM.
//!
//! `corelog stop` then waits for their exit, because a Kafka that starts earlier writes to the metadata log
//! before it checks the lock. The script returns at once, as Kafka's does.
//!
//! A node is a process of this user that runs this executable, or its predecessor: an upgrade replaces the
//! file, moves it, or redirects a link. Nodes can be selected by node id or process roles, which come from
//! their config file and overrides or, in development mode, from their directory.
//!
//! Init scripts start a node as a service user and stop it as root. So under the script's name, root also
//! stops the nodes of other users. A node in a container is never stopped from outside, though its user id
//! and path may be those of the host.

use crate::args::{Exit, Reader};
use crate::cli::{self, Command};
use crate::node::{STOP_TIMEOUT, development};
use crate::settings::{self, Settings};
use crate::start::container;
use crate::{os, output};
use metadata::config::relations::NodeConfig;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

pub const HELP: &str = "\
Stop the nodes that run on this machine

Usage: corelog stop [--node-id N] [--process-role ROLE]

Sends SIGTERM to every node that runs this executable as this user, and waits up to 330 seconds for them to
exit. A node that still runs then is named on standard error. As kafka-server-stop.sh it does not wait, and root
also stops the nodes of other users.

Options:
  --node-id N          Stop only the node with this node.id
  --process-role ROLE  Stop only nodes with these roles: broker, controller, or broker,controller

Exit code: 0 if a node was signalled, 1 if none was found.
";

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Selects the nodes to stop; all of them by default.
#[derive(Debug, Default, PartialEq)]
pub struct StopFilter {
    pub node_id: Option<String>,
    pub process_role: Option<String>,
}

pub fn parse(words: &[String]) -> Result<StopFilter, Exit> {
    let mut args = Reader::new(HELP, words);
    let mut wanted = StopFilter::default();
    while args.next().is_some() {
        match args.name() {
            "--node-id" => wanted.node_id = Some(args.script_value()?),
            "--process-role" => wanted.process_role = Some(args.script_value()?),
            "--help" | "-h" => return Err(Exit::Help(HELP.into())),
            _ => return Err(args.unexpected()),
        }
    }
    if wanted.node_id.is_some() {
        wanted.process_role = None; // As in Kafka's script, the node id takes precedence.
    }
    Ok(wanted)
}

/// Sends SIGTERM to the selected nodes and waits for their exit. The exit code is 1 if there is none.
pub fn run(wanted: &StopFilter) -> u8 {
    let Some((own, _)) = read_process("self") else {
        output::print_error("corelog: cannot tell which executable this is");
        return 1;
    };
    let mut count = 0;
    let mut code = 0;
    let mut signalled = Vec::new();
    for process in
        running(|node| own.may_stop(node)).into_iter().filter(|it| it.is_wanted(wanted) && it.is_running())
    {
        count += 1;
        if let Err(e) = os::terminate(process.pid) {
            output::print_error(&format!("corelog: process {}: {e}", process.pid));
            code = 1;
        } else {
            // Standard output stays empty, as that of Kafka's script does.
            output::print_error(&output::visible(&format!(
                "Stopping process {} ({})",
                process.pid,
                process.origin()
            )));
            signalled.push(process);
        }
    }
    if count == 0 {
        let none = match (&wanted.node_id, &wanted.process_role) {
            (Some(id), _) => format!("No kafka server found with 'node.id' that matches {id}\n"),
            (None, Some(role)) => format!("No kafka server found with 'process.roles' that matches {role}\n"),
            (None, None) => "No kafka server to stop\n".to_string(),
        };
        return output::print(&none, 1);
    }
    if !own.is_stop_script {
        for process in wait_for_exit(signalled, STOP_TIMEOUT) {
            let line = format!("corelog: process {} ({}) is still running", process.pid, process.origin());
            output::print_error(&output::visible(&line));
        }
    }
    code
}

/// The settings and the working directory of a node that has this process's root directory: the one with
/// `pid`, or else the only one. `None` also if they cannot be read.
pub fn find_node(pid: Option<u32>) -> Option<(Settings, PathBuf)> {
    let (own, _) = read_process("self")?;
    let mut nodes = running(|node| own.root == node.root && own.file.file_name() == node.file.file_name());
    nodes.retain(|node| pid.is_none_or(|pid| node.pid as u32 == pid));
    let [node] = &nodes[..] else { return None };
    Some((node.settings()?, node.folder.clone()))
}

/// Returns the processes that have not exited in time. It does not wait for process 1, whose exit ends the
/// container and would kill this command.
fn wait_for_exit(mut processes: Vec<Process>, timeout: Duration) -> Vec<Process> {
    let deadline = Instant::now() + timeout;
    while processes.iter().any(|process| process.pid != 1) && Instant::now() < deadline {
        std::thread::sleep(POLL_INTERVAL);
        processes.retain(Process::is_running);
    }
    processes
}

/// When the process started, in clock ticks since the boot. `None` if it has exited.
fn start_time(pid: i32) -> Option<u64> {
    start_time_in(&String::from_utf8_lossy(&std::fs::read(format!("/proc/{pid}/stat")).ok()?))
}

/// Parses `/proc/PID/stat`. A zombie has exited only once its other threads have, since they hold its files
/// and their locks.
fn start_time_in(stat: &str) -> Option<u64> {
    // The name is in parentheses, and may contain any character.
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
    let state = fields[0];
    let thread_count = *fields.get(17)?;
    if matches!((state, thread_count), ("Z" | "X", "0" | "1")) {
        return None;
    }
    fields.get(19)?.parse().ok()
}

struct Process {
    pid: i32,
    /// Tells it from a later process with the same pid.
    start_time: u64,
    /// The working directory.
    folder: PathBuf,
    /// One of the commands that start a node.
    command: Command,
}

impl Process {
    fn is_running(&self) -> bool {
        start_time(self.pid) == Some(self.start_time)
    }

    fn origin(&self) -> String {
        match &self.command {
            Command::Start { file, .. } => self.folder.join(file).display().to_string(),
            _ => format!("started in {}", self.folder.display()),
        }
    }

    fn settings(&self) -> Option<Settings> {
        let settings = match &self.command {
            Command::Start { file, options } => {
                settings::load(&self.folder.join(file).to_string_lossy(), &options.overrides)
            }
            Command::Develop(options) => development::settings(&options.overrides, &self.folder),
            Command::StartFromEnv(args) => {
                let environ = std::fs::read(format!("/proc/{}/environ", self.pid)).ok()?;
                container::load(args, &self.folder, &String::from_utf8_lossy(&environ))
            }
            _ => return None,
        };
        settings.ok()
    }

    fn is_wanted(&self, wanted: &StopFilter) -> bool {
        if wanted.node_id.is_none() && wanted.process_role.is_none() {
            return true;
        }
        let Some(settings) = self.settings() else { return false };
        let node = &settings.config.node;
        match (&wanted.node_id, &wanted.process_role) {
            (Some(id), _) => *id == node.id.to_string(),
            (None, roles) => roles.iter().all(|roles| has_roles(node, roles)),
        }
    }
}

/// Whether the node has all of these roles, in any order. Kafka's script compares the exact text of
/// `process.roles`, which also matches here.
fn has_roles(node: &NodeConfig, roles: &str) -> bool {
    roles.split(',').all(|role| match role.trim() {
        "broker" => node.is_broker,
        "controller" => node.is_controller,
        _ => false,
    })
}

fn running(is_eligible: impl Fn(&Program) -> bool) -> Vec<Process> {
    let Ok(entries) = std::fs::read_dir("/proc") else { return Vec::new() };
    let pids = entries.filter_map(|e| e.ok()?.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| *pid != std::process::id() as i32).filter_map(|pid| node(pid, &is_eligible)).collect()
}

/// `None` if the process is not a node, or has exited.
fn node(pid: i32, is_eligible: impl Fn(&Program) -> bool) -> Option<Process> {
    let start_time = start_time(pid)?;
    let (program, words) = read_process(&pid.to_string())?;
    if !is_eligible(&program) {
        return None;
    }
    let mut words = words.into_iter();
    let name = words.next()?;
    let command = cli::parse(&name, words).ok()?;
    matches!(command, Command::Start { .. } | Command::Develop(_) | Command::StartFromEnv(_))
        .then_some(Process { pid, start_time, folder: program.folder, command })
}

/// A process's executable and user.
#[derive(Clone)]
struct Program {
    user: u32,
    /// Device and inode of its root directory, which differ in a container.
    root: Option<(u64, u64)>,
    /// Whether it was called as `kafka-server-stop`.
    is_stop_script: bool,
    /// The executable's path, even if the file has been replaced.
    file: PathBuf,
    /// The invocation path, with links unresolved; `None` if the program was found through `PATH`.
    called: Option<PathBuf>,
    /// The working directory.
    folder: PathBuf,
}

impl Program {
    fn may_stop(&self, node: &Program) -> bool {
        let is_called_alike = match (&self.called, &node.called) {
            // The start script is beside the stop script, also after an upgrade has redirected a link to
            // their directory.
            (Some(own), Some(other)) => {
                let is_start_script = other.with_extension("") == own.with_file_name("kafka-server-start");
                own == other || (self.is_stop_script && is_start_script)
            }
            _ => false,
        };
        let is_init_script = self.is_stop_script && self.user == 0;
        self.root == node.root
            && (self.file == node.file || is_called_alike)
            && (self.user == node.user || is_init_script)
    }
}

/// A process by its name under `/proc`, with its command line.
fn read_process(name: &str) -> Option<(Program, Vec<String>)> {
    let proc = Path::new("/proc").join(name);
    let user = if name == "self" { os::user_id() } else { std::fs::metadata(&proc).ok()?.uid() };
    let root = std::fs::metadata(proc.join("root")).ok().map(|root| (root.dev(), root.ino()));
    let file = std::fs::read_link(proc.join("exe")).ok()?;
    let line = std::fs::read(proc.join("cmdline")).ok()?;
    let mut words: Vec<String> =
        line.split(|b| *b == 0).map(|w| String::from_utf8_lossy(w).into_owned()).collect();
    words.pop(); // The command line ends with a zero byte.
    let folder = std::fs::read_link(proc.join("cwd")).unwrap_or_default();
    let called = words.first().filter(|name| name.contains('/')).map(|name| folder.join(name));
    let is_stop_script =
        words.first().is_some_and(|name| name.trim_end_matches(".sh").ends_with("kafka-server-stop"));
    Some((Program { user, root, is_stop_script, file: undeleted(file), called, folder }, words))
}

/// Strips the suffix that the kernel appends to the path of a deleted file.
fn undeleted(path: PathBuf) -> PathBuf {
    match path.to_str().and_then(|path| path.strip_suffix(" (deleted)")) {
        Some(path) => path.into(),
        None => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopping_another_users_node_needs_kafka_server_stop_as_root_and_the_same_container() {
        let program = |user, script: &str| Program {
            user,
            root: Some((1, 2)),
            is_stop_script: script == "kafka-server-stop",
            file: "/opt/new/bin/corelog".into(),
            called: Some(Path::new("/opt/kafka/bin").join(script)),
            folder: "/".into(),
        };
        let node = program(999, "kafka-server-start");
        let script = program(0, "kafka-server-stop");
        assert!(script.may_stop(&node) && program(999, "corelog").may_stop(&node));
        assert!(!program(0, "corelog").may_stop(&node) && !program(7, "kafka-server-stop").may_stop(&node));
        let contained = Program { root: Some((3, 4)), ..node.clone() };
        assert!(!script.may_stop(&contained) && !program(999, "corelog").may_stop(&contained));
        let upgraded = Program { file: "/opt/old/bin/corelog".into(), ..node };
        assert!(script.may_stop(&upgraded));
        assert!(!script.may_stop(&Program { called: Some("/opt/kafka/bin/sleep".into()), ..upgraded }));
    }

    #[test]
    fn stop_matches_a_from_env_node_by_its_environment() {
        use std::io::{Read, Write};
        use std::process::Stdio;
        let mut cat = std::process::Command::new("cat");
        let mut child =
            cat.env("KAFKA_NODE_ID", "7").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        // The child's environment is readable once it runs.
        child.stdin.as_mut().unwrap().write_all(b"x").unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let command =
            cli::parse("corelog", ["start", "--from-env", "/dev/null"].map(str::to_owned).into_iter())
                .unwrap();
        let node = Process { pid: child.id() as i32, start_time: 0, folder: "/".into(), command };
        let found = ["1", "7"]
            .map(|id| node.is_wanted(&StopFilter { node_id: Some(id.to_owned()), process_role: None }));
        child.wait().unwrap();
        assert_eq!(found, [false, true]);
    }

    #[test]
    fn the_wait_returns_only_processes_that_still_run_and_not_a_zombie_or_a_reused_pid() {
        let cat = || std::process::Command::new("cat").stdin(std::process::Stdio::piped()).spawn().unwrap();
        let mut children = [cat(), cat()];
        let [running, killed] = children.each_ref().map(|child| child.id() as i32);
        let process = |pid, earlier_by| Process {
            pid,
            start_time: start_time(pid).unwrap() - earlier_by,
            folder: "/".into(),
            command: Command::Stop(StopFilter::default()),
        };
        let left =
            |processes, timeout| Vec::from_iter(wait_for_exit(processes, timeout).iter().map(|it| it.pid));
        let gone = vec![process(killed, 0), process(running, 1)];
        children[1].kill().unwrap();
        assert!(left(gone, STOP_TIMEOUT).is_empty());
        assert_eq!(left(vec![process(running, 1), process(running, 0)], POLL_INTERVAL), [running]);
        let init = Process { pid: 1, ..process(running, 0) };
        assert_eq!(left(vec![init], STOP_TIMEOUT), [1]);
        for mut child in children {
            child.wait().unwrap();
        }
    }

    #[test]
    fn a_zombie_runs_until_its_last_thread_has_exited() {
        let stat = |state, threads| {
            start_time_in(&format!(
                "7 (a) Z (b) {state} 1 7 7 0 -1 4 0 0 0 0 3 2 0 0 20 0 {threads} 0 4711 0 0"
            ))
        };
        assert_eq!([stat('S', 1), stat('Z', 2), stat('Z', 1)], [Some(4711), Some(4711), None]);
    }

    #[test]
    fn a_combined_node_is_found_by_its_roles_in_either_order_and_by_each() {
        let settings = development::settings(&[], Path::new("/nowhere")).expect("the presets are good");
        let node = &settings.config.node;
        for roles in ["broker", "controller", "broker,controller", "controller, broker"] {
            assert!(has_roles(node, roles), "{roles}");
        }
        for roles in ["", "broker,", "zookeeper"] {
            assert!(!has_roles(node, roles), "{roles}");
        }
    }
}
