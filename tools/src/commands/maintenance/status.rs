//! `corelog cluster status`: prints the state of a cluster, and exits with a code for its health.

use super::tool;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome, numbers, table};
use crate::{Streams, Tool};
use kafka_client::failure::Exception;
use kafka_client::health::balancing::{Balancing, Run};
use kafka_client::health::brokers::{Broker, LogDir, address};
use kafka_client::health::problems::Severity;
use kafka_client::health::quorum::Quorum;
use kafka_client::health::report;
use kafka_client::health::status::Status;
use kafka_client::strays;
use protocol::ErrorCode;
use std::time::Duration;

pub static TOOL: Tool = tool(
    "cluster status",
    "Show the brokers, the quorum, disks, moves, throttles, cordons, strays and problems.\n\
     The exit code is 0 if the cluster is healthy, 1 if that is unknown, 2 after a warning, and 3 after a \
     critical problem.",
    &["--bootstrap-server localhost:9092", "--bootstrap-server localhost:9092 --json"],
    &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::flag(&["json"], "Print one JSON object."),
        Opt::number(&["timeout-ms"], "Integer", "ms", "How long to wait for each request.").default("5000"),
    ],
    run,
);

const MOVES_SHOWN_MAX: usize = 8;

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server"])?;
    let status = load(options)?;
    let (health, code) = match status.problems.first().map(|problem| problem.severity) {
        None if status.unknown.is_empty() => ("healthy", 0),
        None => ("unknown", 1),
        Some(Severity::Warning) => ("warning", 2),
        Some(Severity::Critical) => ("critical", 3),
    };
    if options.has("json") {
        let json = serde_json::json!(report::Status::new(&status, health));
        writeln!(streams.out, "{json:#}")?;
        return Ok(code);
    }
    writeln!(streams.out, "Cluster:     {}", printable(&status.cluster_id))?;
    writeln!(streams.out, "Health:      {health}")?;
    writeln!(
        streams.out,
        "Quorum:      {}",
        status.quorum.as_ref().map_or_else(|| "unknown".into(), quorum)
    )?;
    writeln!(streams.out, "Topics:      {}", status.topic_count)?;
    writeln!(streams.out, "Partitions:  {}\n", status.partition_count)?;
    let row = |(id, broker): (&i32, _)| [broker_row(*id, broker), vec![software(&status, *id)]].concat();
    let rows: Vec<_> = status.brokers.iter().map(row).collect();
    table::print(
        &["BROKER", "ADDRESS", "RACK", "STATE", "LEADERS", "REPLICAS", "SIZE", "DISK", "SOFTWARE"],
        &rows,
        streams,
    )?;
    print_controllers(&status, streams)?;
    print_moves(&status, streams)?;
    let notes = notes(&status);
    if !notes.is_empty() {
        writeln!(
            streams.out,
            "\n{}",
            notes.iter().map(|note| printable(note)).collect::<Vec<_>>().join("\n")
        )?;
    }
    print_problems(&status, streams)?;
    Ok(code)
}

fn load(options: &Options) -> Result<Status, EarlyExit> {
    let timeout_ms = options.number::<i32>("timeout-ms")?.filter(|ms| *ms > 0);
    let timeout_ms = timeout_ms.ok_or_else(|| options.wrong("--timeout-ms must be at least 1"))?;
    let mut cluster = options.cluster()?;
    cluster.set_quiet();
    cluster.set_timeout(Duration::from_millis(timeout_ms.unsigned_abs().into()));
    match Status::load(&mut cluster) {
        Err(exception) if exception.is(ErrorCode::RequestTimedOut) => {
            let servers = options.value("bootstrap-server").unwrap_or_default();
            Err(Exception::terse(format!("No broker at {servers} responded within {timeout_ms} ms.")).into())
        }
        result => Ok(result?),
    }
}

fn quorum(quorum: &Quorum) -> String {
    let mut voters: Vec<i32> = quorum.current_voters.iter().map(|voter| voter.replica_id).collect();
    voters.sort_unstable();
    format!("leader {}, epoch {}, voters {}", quorum.leader_id, quorum.leader_epoch, list(&voters))
}

fn broker_row(id: i32, broker: &Broker) -> Vec<String> {
    let registration = broker.registration.as_ref();
    let dirs = broker.dirs.as_ref();
    let cells = [
        Some(id.to_string()),
        registration.map(address),
        registration.and_then(|it| it.rack.as_deref().map(str::to_owned)),
        Some(broker.state.name().to_owned()),
        Some(broker.leader_count.to_string()),
        Some(broker.replica_count.to_string()),
        dirs.map(|dirs| size(dirs.iter().map(|dir| dir.size_bytes).fold(0, i64::saturating_add))),
        dirs.map(|dirs| dirs.iter().map(disk).collect::<Vec<_>>().join(", ")),
    ];
    cells.iter().map(|cell| printable(cell.as_deref().unwrap_or("-"))).collect()
}

fn disk(dir: &LogDir) -> String {
    let usage = match (dir.total_bytes, dir.usable_bytes) {
        _ if dir.error.is_some() => "offline".to_owned(),
        (Some(total @ 1..), Some(usable)) => {
            format!("{}%", 100 - i128::from(usable) * 100 / i128::from(total))
        }
        _ => "-".to_owned(),
    };
    usage + if dir.is_cordoned { " cordoned" } else { "" }
}

fn software(status: &Status, id: i32) -> String {
    status.software.get(&id).map_or_else(|| "-".to_owned(), |software| printable(&software.to_string()))
}

/// Lists the voters, unless the table of brokers has them all.
fn print_controllers(status: &Status, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let mut ids: Vec<i32> =
        status.quorum.iter().flat_map(|it| &it.current_voters).map(|it| it.replica_id).collect();
    if ids.iter().all(|id| status.brokers.contains_key(id)) {
        return Ok(());
    }
    ids.sort_unstable();
    let rows: Vec<_> = ids.iter().map(|id| vec![id.to_string(), software(status, *id)]).collect();
    writeln!(streams.out)?;
    table::print(&["CONTROLLER", "SOFTWARE"], &rows, streams)
}

fn print_moves(status: &Status, streams: &mut Streams<'_>) -> std::io::Result<()> {
    if !status.moves.is_empty() {
        writeln!(streams.out, "\nMoves in flight: {}", status.moves.len())?;
    }
    for ((topic, index), moving) in status.moves.iter().take(MOVES_SHOWN_MAX) {
        let [adding, removing] =
            [&moving.reassignment.adding, &moving.reassignment.removing].map(|ids| list(ids));
        let topic = printable(topic);
        let copied = size(moving.copied_bytes);
        let total = size(moving.total_bytes());
        writeln!(
            streams.out,
            "  {topic}-{index}: adding {adding}, removing {removing}, {copied} of {total}"
        )?;
    }
    if status.moves.len() > MOVES_SHOWN_MAX {
        writeln!(streams.out, "  --json lists the others")?;
    }
    Ok(())
}

/// What is in effect or left over, without being a problem in itself.
fn notes(status: &Status) -> Vec<String> {
    let unknown = || vec!["Balancing: not shown without DescribeConfigs on the cluster".to_owned()];
    let mut notes = status.balancing.as_ref().map_or_else(unknown, balancing_notes);
    notes.extend(status.broker_throttles().map(|(id, it)| format!("Throttle: {it} on broker {id}")));
    for (id, broker) in &status.brokers {
        let cordoned = broker.dirs.iter().flatten().filter(|dir| dir.is_cordoned);
        notes.extend(cordoned.map(|dir| format!("Cordon: {} on broker {id}", dir.path)));
    }
    for (id, found) in status.strays.iter().filter(|(_, found)| !found.is_empty()) {
        let count = found.len();
        let size = numbers::size(strays::size_bytes(found));
        notes.push(format!("Strays: {count} on broker {id}, {size}. `corelog cluster strays` lists them"));
    }
    notes
}

fn balancing_notes(balancing: &Balancing) -> Vec<String> {
    let run = balancing.run();
    let record = &balancing.record;
    let mut notes = Vec::new();
    if run != Run::None {
        let by: String = record.drivers.keys().map(|name| format!(", by {name}")).collect();
        notes.push(format!("Balancing: {}{by}, {} moves recorded", run.name(), record.moves.len()));
    }
    notes.extend(balancing.rates().map(|(key, rate)| format!("Throttle: {key}={rate}")));
    notes.extend(
        balancing.throttled_topics().iter().map(|topic| format!("Throttle: replicas of topic {topic}")),
    );
    notes.extend(record.leaving.iter().map(|id| format!("Decommission: broker {id}")));
    notes
}

fn print_problems(status: &Status, streams: &mut Streams<'_>) -> std::io::Result<()> {
    if !status.problems.is_empty() || !status.unknown.is_empty() {
        writeln!(streams.out)?;
    }
    for problem in &status.problems {
        writeln!(
            streams.out,
            "{}: {}\n  {}",
            problem.severity.name(),
            problem.title,
            printable(&problem.cause)
        )?;
    }
    status.unknown.iter().try_for_each(|check| writeln!(streams.out, "unknown: {}", printable(check)))
}

fn list(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).reduce(|text, id| text + "," + &id).unwrap_or_else(|| "none".into())
}

fn size(bytes: i64) -> String {
    numbers::size(bytes.max(0).unsigned_abs())
}

/// A rack or a path can contain control characters.
fn printable(text: &str) -> String {
    text.replace(char::is_control, "?")
}
