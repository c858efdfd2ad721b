//! Real clients and a real Kafka against the built binary: one line per check, one closing line.
//!
//!   compat cases    the Python cases of `cases/served.txt`
//!   compat answers  a long list of requests, each response compared with Apache Kafka 4.4.0's
//!   compat clients  every client library, codec, backend and number of shards; kill -9 in the middle
//!   compat rejections idempotent producers while a broker lacks disk space or descriptors; needs root
//!   compat consoles the calls of two user interfaces, each response compared with Apache Kafka 4.4.0's
//!   compat dashboards a real Prometheus on a node and on Apache Kafka with the JMX exporter
//!   compat jmx      JmxTool, JMXFetch, the standalone JMX exporter and the JDK's client on the JMX port;
//!                   `jmx agents` only compares the agents' ports with the real agents
//!   compat quotas   a quota of 1 MB/s on four shards and on Apache Kafka at the same time
//!   compat bench    `corelog bench` on Apache Kafka; with `--full` against Kafka's producer perf tool
//!   compat bench capacity   the capacity search against a `quota`, and its `latency` against Kafka's
//!                   producer perf tool
//!   compat smoke    kcat and every client library, each step of their smoke programs; `smoke scram` and
//!                   `smoke mtls` over TLS
//!   compat suites   the test suites of franz-go, librdkafka and sarama on clusters; `suites kafka` on Kafka
//!   compat exchange one directory used by Kafka and the binary in turn, stopped or killed in the middle of
//!                   writing, with a ledger of every record; `exchange turns` adds real clients to the kills
//!   compat rounds   the same under a workload by seed, stopped or killed, with Kafka 4.4, 4.0, 3.9 and 3.6;
//!                   part of `exchange --full`
//!   compat past     replicas that Kafka 4.4 and 3.9 have aged by seed are taken over; part of `exchange
//!                   --full`
//!   compat untouched ACLs, SCRAM credentials, tokens and share groups go back to Kafka as they were; part of
//!                   `exchange --full`
//!   compat share-streams live share and streams groups: `handover` from Kafka and back, `mixed` in a cluster
//!                   of both
//!   compat tiered   a tiered topic: `handover` from Kafka and back, `mixed` in a cluster of both,
//!                   `moves` and `moves-mixed` under the balancer
//!   compat kafka-tests Kafka's own integration tests. With `own`, `kafka-controllers` or
//!                   `kafka-brokers` on clusters
//!   compat pages    regenerates docs/reference/compatibility.md and its appendices from `results/`
//!   compat record   saves lines `WORD NAME [reason]` from stdin as results of the named suite
//!   compat tools    Kafka's console tools, line by line what they print against Apache Kafka 4.4.0
//!   compat transactions histories of transactions while the node is killed; `transactions kafka` tries it on
//!                   Apache Kafka
//!   compat programs programs that people run on Kafka, some while the node is killed; `programs kafka` tries
//!                   them there
//!   compat cluster  three brokers under real clients while nodes are killed; with `--full` mixed with Apache
//!                   Kafka's, and taken over from them; `cluster upgrade` from the previous release and back;
//!                   `cluster on-off` under the same faults with the watchdog on and off; needs root;
//!                   `cluster duplicates` counts duplicated and failed records beside Kafka;
//!                   `cluster routine` counts the errors and hangs of applications beside Kafka
//!   compat soak     real clients on three nodes, through every kind of fault; `soak healthy`
//!                   at saturation without faults
//!   compat secured  a node of Apache Kafka and one of ours with TLS, SCRAM and ACLs, under Java and
//!                   librdkafka
//!   compat mechanisms  the same with OAUTHBEARER and GSSAPI
//!   compat migrate  `migrate check` on Apache Kafka 3.6, 3.9 and 4.4, and their takeover
//!   compat node     start, stop, kill of one node by its folder, for scripts
//!
//! `--full` runs every combination. The prerequisites are in `peer/README.md`. The tested binary is
//! `CORELOG_BIN`, or else the `corelog` next to this program.

mod agents;
mod answers;
mod bench;
mod bench_capacity;
mod cases;
mod client_history;
mod clients;
mod cluster;
mod consoles;
mod dashboards;
mod detached;
mod exchange;
mod exporter_rules;
mod host;
mod jmx;
mod kafka_tests;
mod mechanisms;
mod migrate;
mod pages;
mod programs;
mod proxy;
mod quotas;
mod rejections;
mod report;
mod results;
mod rounds;
mod secured;
mod secured_manual;
mod share_streams;
mod smoke;
mod suites;
mod tiered;
mod tools;
mod tools_cluster;
mod transactions;
mod untouched;

use std::path::PathBuf;
use std::process::ExitCode;

/// The folder with scripts and clients.
fn here() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the number of failures.
fn print_error(result: Result<(), String>) -> u32 {
    u32::from(result.inspect_err(|error| eprintln!("compat: {error}")).is_err())
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let is_full = args.iter().any(|a| a == "--full");
    let words: Vec<&str> = args.iter().map(String::as_str).filter(|a| *a != "--full").collect();
    let failed = match words.as_slice() {
        ["cases", only @ ..] => cases::run(only, is_full),
        ["answers", only @ ..] => answers::run(only, is_full),
        ["clients", only @ ..] => clients::run(only, is_full),
        ["rejections", only @ ..] => rejections::run(only),
        ["consoles", only @ ..] => consoles::run(only),
        ["dashboards"] => dashboards::run(),
        ["jmx"] => jmx::run(),
        ["jmx", "agents"] => jmx::run_agents(),
        ["quotas", only @ ..] => quotas::run(only),
        ["smoke", only @ ..] => smoke::run(only, is_full),
        ["suites", only @ ..] => suites::run(only),
        ["exchange"] if is_full => {
            exchange::run(true) + untouched::run() + rounds::run(&[], is_full) + rounds::past::run(&[])
        }
        ["mechanisms"] => mechanisms::run(),
        ["migrate", only @ ..] => migrate::run(only),
        ["secured"] => secured::run(),
        ["share-streams", only @ ..] => share_streams::run(only),
        ["tiered", only @ ..] => tiered::run(only, is_full),
        ["untouched"] => untouched::run(),
        ["exchange"] => exchange::run(false) + tiered::run(&["handover"], false),
        ["exchange", "turns"] | ["books"] => exchange::run(true),
        ["bench"] => bench::run(is_full),
        ["bench", "capacity", only @ ..] => bench_capacity::run(only),
        ["past", only @ ..] => rounds::past::run(only),
        ["rounds", only @ ..] => rounds::run(only, is_full),
        ["kafka-tests", only @ ..] => kafka_tests::run(only),
        ["pages"] => print_error(results::publish(|| Ok(()))),
        ["record", suite] => {
            let lines = std::io::read_to_string(std::io::stdin()).map_err(|e| e.to_string());
            print_error(lines.and_then(|lines| results::record_lines(suite, &lines)))
        }
        ["tools", only @ ..] => tools::run(only, is_full),
        ["transactions", only @ ..] => transactions::run(only, is_full),
        ["programs", only @ ..] => programs::run(only, is_full),
        ["cluster", "failover"] => cluster::failover::run(),
        ["cluster", "duplicates"] => cluster::duplicates::run(),
        ["cluster", "on-off"] => cluster::on_off::run(),
        ["cluster", "routine"] => cluster::routine::run(),
        ["cluster", "skew"] => cluster::skew::run(host::Broker::Corelog),
        ["cluster", "skew-kafka"] => cluster::skew::run(host::Broker::KAFKA),
        ["cluster", "slow-requests"] => cluster::slow_requests::run(),
        ["cluster", "upgrade", "build"] => {
            println!("{}", it::release::binary().display());
            0
        }
        ["cluster", "upgrade"] => cluster::soak::upgrade::run(),
        ["cluster", only @ ..] => cluster::run(only, is_full),
        ["soak"] => cluster::soak::run(),
        ["soak", "healthy"] => cluster::soak::healthy::run(),
        ["node", what, folder] => return detached::command(what, folder.as_ref()),
        _ => {
            eprintln!(
                "compat cases|answers|clients|rejections|consoles|dashboards|jmx|quotas|bench|smoke|suites|exchange|rounds|past|untouched|share-streams|tiered|tools|transactions|programs|cluster|soak|secured|migrate|kafka-tests [--full] [NAME...], compat pages, compat record SUITE, or compat node start|stop|kill FOLDER"
            );
            return ExitCode::from(2);
        }
    };
    ExitCode::from(u8::from(failed > 0))
}
