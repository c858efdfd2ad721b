//! `corelog cluster drain` and `restore`: the command line of `kafka_client::drain`.

use super::{BROKER, MILLISECONDS, cluster_and_broker, tool, within};
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Streams, Tool};
use kafka_client::cluster::Cluster;
use kafka_client::drain::{DrainFile, Report, drain, file_name, restore};
use kafka_client::failure::Exception;
use std::path::Path;
use std::time::{Duration, Instant};

const OPTIONS: &[Opt] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    BROKER,
    Opt::text(&["file"], "file", "Where the original replica order is saved. Defaults to drained-ID.json."),
    Opt::number(
        &["timeout"],
        "Long",
        "ms",
        "How long to wait for replicas to be in sync. Defaults to 60000.",
    ),
];

pub static DRAIN: Tool = tool(
    "cluster drain",
    "Move all partition leadership off a broker before maintenance.\n\
     No records are copied: the broker moves to the end of each replica list, and the original order is \
     saved for `corelog cluster restore`. The exit code is 1 if the broker still leads a partition.",
    &["--bootstrap-server localhost:9092 --broker 2"],
    OPTIONS,
    run_drain,
);
pub static RESTORE: Tool = tool(
    "cluster restore",
    "Give a drained broker its partition leadership back.\n\
     Waits for the broker to rejoin each ISR, then deletes the file that `corelog cluster drain` saved.",
    &["--bootstrap-server localhost:9092 --broker 2"],
    OPTIONS,
    run_restore,
);

fn run_drain(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let (mut cluster, broker) = cluster_and_broker(options)?;
    let end = deadline(options)?;
    let file = file(options, &mut cluster, broker)?;
    print(&drain(&mut cluster, broker, &file, end, &mut drop)?, streams)
}

fn run_restore(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    // The broker may still be starting.
    options.require(&["bootstrap-server", "broker"])?;
    let mut cluster = options.cluster()?;
    let broker = options.number("broker")?.unwrap_or(-1);
    let end = deadline(options)?;
    let file = file(options, &mut cluster, broker)?;
    print(&restore(&mut cluster, broker, &file, end, &mut drop)?, streams)
}

/// Where a drain in another cluster has taken the default name, the name includes the cluster id.
fn file(options: &Options, cluster: &mut Cluster, broker: i32) -> Result<String, Exception> {
    if let Some(file) = options.value("file") {
        return Ok(file.to_owned());
    }
    let id = cluster.id()?;
    let default = file_name(broker);
    let own = format!(
        "drained-{broker}-{:.64}.json",
        id.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_")
    );
    let is_taken = DrainFile::read(&default).is_ok_and(|saved| saved.other_cluster(&id).is_some());
    Ok(if is_taken || Path::new(&own).exists() { own } else { default })
}

fn deadline(options: &Options) -> Result<Instant, EarlyExit> {
    let ms = within(options, "timeout", MILLISECONDS, 0..=u32::MAX.into())?.unwrap_or(60_000);
    Ok(Instant::now() + Duration::from_millis(ms))
}

fn print(report: &Report, streams: &mut Streams<'_>) -> Outcome {
    if let Some(warning) = &report.warning {
        kafka_client::warning::warn(warning);
    }
    report.lines.iter().chain(&report.leadership).try_for_each(|line| writeln!(streams.out, "{line}"))?;
    Ok(u8::from(!report.is_complete))
}
