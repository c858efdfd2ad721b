//! `corelog doctor`: checks a host for settings that slow a node down or endanger its data, and recommends
//! changes.
//!
//! The recommended values are in `deploy/tuning.tsv` and come from the `topology` crate; the appliance
//! applies both.
//!
//! Invariants:
//! - nothing is written, and no directory is created;
//! - a check whose input is missing or unreadable is skipped, and never counts as passed.

mod disks;
mod host;
mod kernel;
mod layout;
mod table;
#[cfg(test)]
mod tests;

use crate::args::{Exit, Reader};
use crate::settings::{self, Settings};
use crate::start::container;
use crate::{os, output};
use host::Host;
use serde::Serialize;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

pub const HELP: &str = "\
Check this host's limits, file systems and kernel settings

Usage: corelog doctor [FILE] [OPTIONS]

Prints what to change and why, and changes nothing. FILE is the node's server.properties, for its log directories
and CPUs. Without FILE or --dir, these are the settings of the node that --pid names, or else of
/etc/corelog/server.properties, or else of the only running node. If there are none, ./data is checked.
In the container image, they are those of the container's node.

Options:
  --dir DIR  Check the file system and disks of this directory too; repeatable
  --pid PID  Check the limits and CPU set of this process, such as a running node. Default: this command's own
  --json     Print one JSON object

Exit code: 0 if there is nothing to change, 1 on a problem that stops a node or can lose data, 2 if there are
only warnings.
";

const PACKAGE_FILE: &str = "/etc/corelog/server.properties";

/// Returns the settings and the working directory of the running node with this pid, or of the only one.
pub type FindNode = fn(Option<u32>) -> Option<(Settings, PathBuf)>;

#[derive(Debug, Default, PartialEq)]
pub struct Options {
    file: Option<String>,
    dirs: Vec<PathBuf>,
    pid: Option<u32>,
    is_json: bool,
}

/// The node settings that the checks need.
#[derive(Default)]
struct Node {
    /// The log dirs, as absolute paths.
    dirs: Vec<PathBuf>,
    /// `log.dirs`, without the metadata log dir and those of `--dir`.
    log_dirs: Vec<PathBuf>,
    shards: Option<u16>,
    cpus: Option<Vec<usize>>,
    wants_epoll: bool,
    /// `corelog.appends.offload`
    offloads_appends: Option<bool>,
    is_pod_without_cpu_limit: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Status {
    Ok,
    Skipped,
    /// Costs latency or throughput.
    Warning,
    /// Stops a node, or can lose data.
    Problem,
}

/// The result of one check.
#[derive(Debug)]
struct Finding {
    check: &'static str,
    /// The directory or disk, for checks that run once for each.
    subject: Option<String>,
    status: Status,
    found: String,
    /// Present for warnings, problems and optional changes.
    advice: Option<Advice>,
}

#[derive(Debug)]
struct Advice {
    why: String,
    change: String,
}

impl Status {
    fn name(self) -> &'static str {
        match self {
            Status::Ok => "ok",
            Status::Skipped => "skipped",
            Status::Warning => "warning",
            Status::Problem => "problem",
        }
    }
}

impl Finding {
    fn ok(check: &'static str, found: impl Into<String>) -> Self {
        Self { check, subject: None, status: Status::Ok, found: found.into(), advice: None }
    }

    fn skipped(check: &'static str, reason: impl Into<String>) -> Self {
        Self { status: Status::Skipped, ..Self::ok(check, reason) }
    }

    fn warn(self, why: &str, change: &str) -> Self {
        let advice = Some(Advice { why: why.to_owned(), change: change.to_owned() });
        Self { status: Status::Warning, advice, ..self }
    }

    fn fail(self, why: &str, change: &str) -> Self {
        Self { status: Status::Problem, ..self.warn(why, change) }
    }

    /// Keeps the advice of a warning, but not its effect on the exit code.
    fn optional(self) -> Self {
        match self.status {
            Status::Warning => {
                Self { status: Status::Ok, found: format!("{}; the change is optional", self.found), ..self }
            }
            _ => self,
        }
    }

    fn about(self, subject: &str) -> Self {
        Self { subject: Some(subject.to_owned()), ..self }
    }
}

pub fn parse(words: &[String]) -> Result<Options, Exit> {
    let mut args = Reader::new(HELP, words);
    let mut options = Options::default();
    while let Some(word) = args.next() {
        match args.name() {
            "--help" | "-h" => return Err(Exit::Help(HELP.into())),
            "--json" if args.is_bare() => options.is_json = true,
            "--dir" => options.dirs.push(args.value()?.into()),
            "--pid" => {
                options.pid = Some(args.value()?.parse().map_err(|_| args.invalid("must be a number"))?)
            }
            _ if options.file.is_none() && !word.starts_with('-') => options.file = Some(word.to_owned()),
            _ => return Err(args.unexpected()),
        }
    }
    Ok(options)
}

/// Prints the report and returns the exit code.
pub fn run(options: &Options, find_node: FindNode) -> u8 {
    let host = Host {
        root: "/".into(),
        process: options.pid.map_or("self".to_owned(), |pid| pid.to_string()),
        ring: shards::probe_ring(),
        is_clock_synchronised: os::is_clock_synchronised(),
        has_rto_option: shards::can_shorten_retransmission_timeout(),
        routes: host::routes,
    };
    let node = match options.pid {
        Some(pid) if !host.path(&format!("/proc/{pid}")).exists() => {
            Err(format!("there is no process {pid}"))
        }
        _ => read_node(options, find_node),
    };
    match node {
        Ok(node) => {
            let findings = examine(&host, &node);
            let report = if options.is_json { json(&findings) } else { text(&findings) };
            output::print(&report, exit_code(&findings))
        }
        Err(why) => {
            output::print_error(&format!("corelog doctor: {}", output::visible(&why)));
            1
        }
    }
}

/// Also returns the base directory of their relative paths.
fn read_settings(options: &Options, find_node: FindNode) -> Result<Option<(Settings, PathBuf)>, String> {
    let load = |file| Ok(Some((settings::load(file, &[])?, PathBuf::new())));
    if let Some(file) = &options.file {
        load(file.as_str())
    } else if !options.dirs.is_empty() {
        Ok(None)
    } else if let Some(found) = options.pid.and_then(|pid| find_node(Some(pid))) {
        Ok(Some(found))
    } else if container::image::is_inside() {
        find_node(None).map_or_else(container::load_default, Ok).map(Some)
    } else if matches!(Path::new(PACKAGE_FILE).try_exists(), Ok(false)) {
        Ok(find_node(options.pid))
    } else {
        // The installed package's config directory is not readable by other users. They get an error instead
        // of a report on `./data`.
        load(PACKAGE_FILE)
    }
}

fn read_node(options: &Options, find_node: FindNode) -> Result<Node, String> {
    let mut node = Node::default();
    if let Some((settings, base)) = read_settings(options, find_node)? {
        let wants_epoll = settings.runtime == Some(shards::Runtime::Epoll);
        node = Node {
            dirs: settings.all_dirs().iter().map(|dir| base.join(dir)).collect(),
            log_dirs: settings.config.node.log_dirs.iter().map(|dir| base.join(dir)).collect(),
            shards: settings.shards,
            cpus: settings.cpus,
            wants_epoll,
            offloads_appends: settings.offloads_appends,
            ..node
        };
    }
    node.is_pod_without_cpu_limit = shards::is_pod_without_cpu_limit();
    node.dirs.extend(options.dirs.iter().cloned());
    if node.dirs.is_empty() {
        node.dirs.push("data".into());
    }
    for dir in node.dirs.iter_mut().chain(&mut node.log_dirs) {
        *dir = std::path::absolute(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    }
    Ok(node)
}

fn examine(host: &Host, node: &Node) -> Vec<Finding> {
    let mut findings = vec![kernel::version(host), kernel::io_uring(host, node)];
    findings.extend(kernel::limits(host, node));
    let (of_disks, disks) = disks::check(host, node);
    findings.extend(of_disks);
    findings.push(kernel::governor(host));
    findings.extend(layout::check(host, node, &disks));
    findings.extend(kernel::huge_pages(host));
    findings.extend([kernel::clock_sync(host), kernel::clock_source(host)]);
    findings.extend(kernel::sysctls(host));
    findings
}

fn count(findings: &[Finding], status: Status) -> usize {
    findings.iter().filter(|finding| finding.status == status).count()
}

fn exit_code(findings: &[Finding]) -> u8 {
    match (count(findings, Status::Problem), count(findings, Status::Warning)) {
        (0, 0) => 0,
        (0, _) => 2,
        _ => 1,
    }
}

fn text(findings: &[Finding]) -> String {
    let mut text = String::new();
    for Finding { check, subject, status, found, advice } in findings {
        let subject = subject.as_ref().map_or_default(|subject| format!(" of {subject}"));
        let _ =
            writeln!(text, "{:8} {}", status.name(), output::visible(&format!("{check}{subject}: {found}")));
        if let Some(Advice { why, change }) = advice {
            let _ = writeln!(text, "{:8}   Why: {why}\n{:8}   Change: {}", "", "", output::visible(change));
        }
    }
    let [problems, warnings, ok, skipped] =
        [Status::Problem, Status::Warning, Status::Ok, Status::Skipped].map(|status| count(findings, status));
    let _ = writeln!(text, "\nProblems: {problems}, warnings: {warnings}, ok: {ok}, skipped: {skipped}.");
    let changes = findings.iter().filter_map(|finding| finding.advice.as_ref());
    if changes.map(|advice| &advice.change).any(|it| it.starts_with("sysctl ") || it.starts_with("echo ")) {
        text += "The commands need root and last until a reboot; /etc/sysctl.d and /etc/tmpfiles.d make them permanent.\n";
    }
    text
}

/// What `--json` prints.
#[derive(Serialize)]
struct Report<'a> {
    problems: usize,
    warnings: usize,
    checks: Vec<Check<'a>>,
}

#[derive(Serialize)]
struct Check<'a> {
    check: &'static str,
    subject: Option<&'a str>,
    status: &'static str,
    found: &'a str,
    why: Option<&'a str>,
    change: Option<&'a str>,
}

fn json(findings: &[Finding]) -> String {
    let checks = findings.iter().map(|finding| Check {
        check: finding.check,
        subject: finding.subject.as_deref(),
        status: finding.status.name(),
        found: &finding.found,
        why: finding.advice.as_ref().map(|advice| advice.why.as_str()),
        change: finding.advice.as_ref().map(|advice| advice.change.as_str()),
    });
    let report = serde_json::json!(Report {
        problems: count(findings, Status::Problem),
        warnings: count(findings, Status::Warning),
        checks: checks.collect(),
    });
    format!("{report:#}\n")
}
