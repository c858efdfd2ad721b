//! The clients' own test suites, unchanged from their packages, on a cluster of Corelog or of Apache Kafka.
//!
//! `compat suites [kafka] [PART [TEST...]]` runs the tests that `suites/` lists. A run on Corelog is recorded
//! in `results/`. A part passes if every test has passed or its list says why it does not.

mod list;
mod nodes;

use crate::here;
use crate::host::Broker;
use crate::report::Report;
use crate::results::{self, Outcome, Word};
use it::folder::Folder;
use it::process::Process;
use list::Test;
use nodes::{Nodes, PASSWORD, USER};
use std::collections::BTreeMap;
use std::fs::File;
use std::process::{Command, Stdio};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Client {
    Franz,
    Librdkafka,
    Sarama,
}

struct Suite {
    part: &'static str,
    client: Client,
    /// The file in `suites/`.
    list: &'static str,
    /// The group protocol, if it is not the client's default. In the results it follows each test's name.
    protocol: Option<&'static str>,
}

const SUITES: [Suite; 4] = [
    Suite { part: "sarama", client: Client::Sarama, list: "sarama", protocol: None },
    Suite { part: "kgo", client: Client::Franz, list: "franz-go", protocol: None },
    Suite { part: "librdkafka", client: Client::Librdkafka, list: "librdkafka", protocol: None },
    Suite {
        part: "librdkafka-consumer",
        client: Client::Librdkafka,
        list: "librdkafka-consumer",
        protocol: Some("consumer"),
    },
];
/// Set once the suites are built and this program runs in its own network namespace.
const IS_ISOLATED: &str = "SUITES_ARE_ISOLATED";

/// Returns how many parts failed.
pub fn run(words: &[&str]) -> u32 {
    let (broker, words) = match words {
        ["kafka", rest @ ..] => (Broker::KAFKA, rest),
        _ => (Broker::Corelog, words),
    };
    let suites = || SUITES.iter().filter(|suite| words.first().is_none_or(|part| *part == suite.part));
    if std::env::var_os(IS_ISOLATED).is_none() {
        let is_built = |suite: &Suite| succeeds(suite.client.script().arg("build"));
        if !suites().all(is_built) {
            return 1;
        }
        match in_network_namespace() {
            Some(mut command) => return u32::from(!succeeds(&mut command)),
            None => println!("cannot create a network namespace; the suites use the host's network"),
        }
    }
    let mut report = Report::new("suites");
    for suite in suites() {
        report.check(suite.part, || suite.run(broker, words.get(1..).unwrap_or_default()));
    }
    report.close()
}

/// This program again, with only a loopback interface: the suites dial made-up hosts, and sarama's has fixed
/// ports.
fn in_network_namespace() -> Option<Command> {
    // Without an address besides 127.0.0.1, getaddrinfo with AI_ADDRCONFIG finds that there is no IPv4.
    let script = r#"ip link set lo up && ip address add 127.0.0.2/8 dev lo && exec "$@""#;
    let unshare = |option: &str| {
        let mut command = Command::new("unshare");
        command.args([option, "sh", "-c", script, "sh"]).env(IS_ISOLATED, "1");
        command
    };
    // `-r` adds a user namespace, for a user other than root.
    let works = |option: &&str| succeeds(unshare(option).arg("true").stderr(Stdio::null()));
    let mut command = unshare(["-n", "-rn"].into_iter().find(works)?);
    command.args(std::env::args_os());
    Some(command)
}

fn succeeds(command: &mut Command) -> bool {
    command.status().is_ok_and(|status| status.success())
}

impl Client {
    fn script(self) -> Command {
        let mut command = Command::new(here().join("peer/suites"));
        command.arg(match self {
            Self::Franz => "kgo",
            Self::Librdkafka => "librdkafka",
            Self::Sarama => "sarama",
        });
        command
    }
}

/// By test, its outcome and the reason.
type Verdicts<'a> = BTreeMap<&'a str, (Word, String)>;

impl Suite {
    /// Runs the tests whose names begin with one of `only`, or all.
    fn run(&self, broker: Broker, only: &[&str]) -> Result<String, String> {
        let text = std::fs::read_to_string(here().join(format!("suites/{}.txt", self.list)));
        let text = text.map_err(|e| e.to_string())?;
        let mut tests = list::parse(&text)?;
        tests.retain(|test| only.is_empty() || only.iter().any(|start| test.name.starts_with(start)));
        if tests.is_empty() {
            return Err("no such test".to_owned());
        }
        let verdicts = self.run_sections(broker, &tests)?;
        if broker == Broker::Corelog {
            let commit = results::commit()?;
            let suffix = self.protocol.map_or_default(|protocol| format!("[{protocol}]"));
            let rows = verdicts
                .iter()
                .map(|(name, (word, why))| (format!("{name}{suffix}"), Outcome::new(*word, &commit, why)));
            results::record(if self.client == Client::Librdkafka { "librdkafka" } else { self.list }, rows)?;
        }
        let with = |wanted: Word| verdicts.iter().filter(move |(_, (word, _))| *word == wanted);
        let [passed, expected, skipped] =
            [Word::Pass, Word::ExpectedFail, Word::Skip].map(|word| with(word).count());
        let counts = format!("{passed} passed, {expected} failed as expected, {skipped} cannot run");
        let failures: String = with(Word::Fail)
            .map(|(name, (_, why))| format!("\n  {name}: {why}"))
            .collect::<Vec<_>>()
            .concat();
        if failures.is_empty() { Ok(counts) } else { Err(format!("{counts}, and these failed:{failures}")) }
    }

    /// The tests mostly wait, so the sections run side by side.
    fn run_sections<'a>(&self, broker: Broker, tests: &[Test<'a>]) -> Result<Verdicts<'a>, String> {
        std::thread::scope(|scope| {
            let sections = tests.chunk_by(|one, other| one.section == other.section);
            let threads: Vec<_> = sections
                .map(|section| (section, scope.spawn(move || self.run_section(broker, section))))
                .collect();
            let mut verdicts = Verdicts::new();
            for (section, thread) in threads {
                // librdkafka lists another section's test as skipped if it has the same number.
                let output = thread.join().expect("it does not panic")?;
                verdicts.extend(section.iter().map(|test| (test.name, test.judge(&output))));
            }
            Ok(verdicts)
        })
    }

    /// Returns the script's output, which has a line for each test.
    fn run_section(&self, broker: Broker, tests: &[Test]) -> Result<String, String> {
        let names: Vec<&str> = tests.iter().filter(|test| test.can_run()).map(|test| test.name).collect();
        if names.is_empty() {
            return Ok(String::new());
        }
        let section = tests[0].section;
        let mut nodes = Nodes::up(broker, self.client, section)?;
        let folder = Folder::new("suite");
        let mut script = self.command(&nodes, section, &folder);
        let output = folder.join("output");
        script.args(names).stdout(File::create(&output).map_err(|e| e.to_string())?);
        let mut script = Process::start(&mut script);
        while script.try_wait().map_err(|e| e.to_string())?.is_none() {
            nodes.maybe_serve_request()?;
            std::thread::sleep(Duration::from_millis(50));
        }
        let output = std::fs::read(output).map_err(|e| e.to_string())?;
        let output = String::from_utf8_lossy(&output).into_owned();
        print!("{output}");
        nodes.finish(tests.iter().any(|test| test.judge(&output).0 == Word::Fail))?;
        Ok(output)
    }

    /// The script, with all but the names of the tests.
    fn command(&self, nodes: &Nodes, section: &str, folder: &Folder) -> Command {
        let (plain, external) = nodes.bootstrap_servers();
        let mut script = self.client.script();
        match self.client {
            Client::Franz => {
                script.arg(plain).env("RF", "3").env("KGO_TEST_SCRAM", format!("{USER}:{PASSWORD}"));
                script.env("KGO_TEST_SCRAM_SEEDS", &external).env("KGO_TEST_OAUTH_SEEDS", &external);
            }
            Client::Librdkafka => {
                // Its quick mode would leave out most subtests. Five at a time is the suite's default.
                script.envs([("RDKAFKA_ARGS", "-L -K"), ("TEST_JOBS", "5"), ("TEST_SECONDS", "1300")]);
                // Its mode for shared machines, in which it only warns if a call takes longer than expected.
                script.env("CI", "true").env("CORELOG_BIN", it::binary());
                script.envs(self.protocol.map(|protocol| ("TEST_CONSUMER_GROUP_PROTOCOL", protocol)));
                match section {
                    "sasl" => {
                        let sasl = format!(
                            "security.protocol=sasl_plaintext\nsasl.mechanism=PLAIN\n\
                             sasl.username={USER}\nsasl.password={PASSWORD}\n"
                        );
                        script.arg(external).env("RDKAFKA_CONF", folder.file("sasl.conf", &sasl))
                    }
                    "noautocreate" => script.arg(plain).env("TEST_SCENARIO", section),
                    _ => script.arg(plain),
                };
            }
            Client::Sarama => {
                script.arg(external).env("NODES_PORT", nodes.control_port().to_string());
            }
        }
        script
    }
}
