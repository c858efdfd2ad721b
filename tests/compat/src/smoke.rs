//! The smoke programs of `peer/smoke` against the binary: every client library and kcat, step by step, in the
//! request versions that each negotiates, including the admin APIs.
//!
//! With the first word `scram` they use SASL_SSL, with `mtls` a client certificate; both as a user who has
//! ACLs and is no super user.

use crate::here;
use crate::report::Report;
use crate::secured::{SCRAM, data, scram_env};
use it::folder::Folder;
use it::node::{Node, SHARE_STATE_ON_ONE_NODE};
use std::net::SocketAddr;
use std::process::Command;

const PROGRAMS: [&str; 9] =
    ["kcat", "aiokafka", "confluent", "kafka-python", "java", "franz", "sarama", "kafkajs", "platformatic"];

/// Number of shards and backend; the first one by default.
const RUNTIMES: [(&str, &str); 4] = [("4", "ring"), ("1", "epoll"), ("1", "ring"), ("4", "epoll")];

/// Runs the named programs, or all. Returns how many failed.
pub fn run(only: &[&str], is_full: bool) -> u32 {
    if let [login @ ("scram" | "mtls"), only @ ..] = only {
        return run_secured(login, only);
    }
    let mut report = Report::new("smoke");
    for (shards, backend) in RUNTIMES.iter().take(if is_full { RUNTIMES.len() } else { 1 }) {
        let way = [("corelog.shards", *shards), ("corelog.runtime", *backend)];
        let node = start(&way);
        for program in programs(only) {
            report.check(&format!("{program} {shards} shards {backend}"), || {
                smoke(program, node.address(), &[])
            });
        }
    }
    if only.is_empty() || only.contains(&"pytest") {
        report.check("pytest", || pytest_example().map_err(|error| error.to_string()));
    }
    report.close()
}

/// Runs the example of the manual, which starts a cluster of its own.
fn pytest_example() -> Result<String, Box<dyn std::error::Error>> {
    let page = std::fs::read_to_string(here().join("../../docs/start/test-your-application.md"))?;
    let example = page.split("```").find_map(|block| block.strip_prefix("python\n")).ok_or("no example")?;
    let folder = Folder::new("pytest");
    folder.file("test_example.py", example);
    std::os::unix::fs::symlink(it::binary().canonicalize()?, folder.join("corelog"))?;
    let script = r#"pytest=$("$0" pytest) && PATH=$PWD:$PATH "$pytest" -q --basetemp=tmp test_example.py"#;
    let mut shell = Command::new("sh");
    let out =
        shell.args(["-c", script]).arg(here().join("peer/clients")).current_dir(folder.path()).output()?;
    let text = String::from_utf8_lossy(&[out.stdout, out.stderr].concat()).into_owned();
    let is_stopped = folder.join("tmp/cluster0/node-1/data/.kafka_cleanshutdown").exists();
    if out.status.success() && is_stopped { Ok(String::new()) } else { Err(text.into()) }
}

fn run_secured(login: &str, only: &[&str]) -> u32 {
    let mut report = Report::new("smoke");
    let (protocol, env) = match login {
        "scram" => ("SASL_SSL", scram_env("app")),
        _ => ("SSL", vec![("TLS_CA", data("ca.crt")), ("TLS_KEY", data("client.pem"))]),
    };
    let protocols = format!("PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:{protocol}");
    let settings = [
        ("corelog.shards", "4"),
        ("listener.security.protocol.map", &protocols),
        ("ssl.keystore.location", &data("server.pem")),
        ("ssl.truststore.location", &data("ca.crt")),
        ("ssl.client.auth", "required"),
        ("ssl.principal.mapping.rules", "RULE:^.*O=Acme.*$/app/"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
        ("listener.name.external.scram-sha-512.sasl.jaas.config", &format!("{SCRAM};")),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    let node = start(&settings);
    node.tool(
        "configs --alter --entity-type users --entity-name app --add-config SCRAM-SHA-512=[password=app]",
    );
    node.tool("acls --add --allow-principal User:app --cluster --topic * --group * --transactional-id *");
    for program in programs(only) {
        report.check(&format!("{program} {login}"), || smoke(program, node.external(), &env));
    }
    report.close()
}

fn programs<'a>(only: &'a [&str]) -> impl Iterator<Item = &'static str> + 'a {
    PROGRAMS.into_iter().filter(|name| only.is_empty() || only.contains(name))
}

/// kcat cannot create topics, and its two group members need a partition each.
fn start(settings: &[(&str, &str)]) -> Node {
    Node::up("smoke", &[settings, &SHARE_STATE_ON_ONE_NODE, &[("num.partitions", "4")]].concat())
}

fn smoke(program: &str, address: SocketAddr, env: &[(&str, String)]) -> Result<String, String> {
    let out = Command::new(here().join("peer/clients"))
        .args(["smoke", program, &address.to_string()])
        .envs(env.iter().cloned())
        // The timeouts of a step and of a program allow for a busy machine.
        .envs([("STEP_SECONDS", "120"), ("CAP", "900")])
        .output()
        .map_err(|e| e.to_string())?;
    let text = String::from_utf8_lossy(&out.stdout);
    let passed = text.lines().filter(|line| line.starts_with("PASS ")).count();
    // A program that skips all its steps also exits with 0.
    if out.status.success() && passed > 5 {
        return Ok(format!("{passed} steps"));
    }
    let reported = text.lines().filter(|line| !line.starts_with("PASS ")).collect::<Vec<_>>().join("\n");
    Err(format!("{passed} steps passed\n{reported}\n{}", String::from_utf8_lossy(&out.stderr)))
}
