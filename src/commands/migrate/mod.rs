//! `corelog migrate check`: examines a running Kafka cluster for what would stop or disturb a takeover.
//!
//! `survey` reads the cluster, and `cluster`, `configs`, `upgrade` and `protocols` judge what it found.
//!
//! Invariants:
//! - no request changes the cluster;
//! - what could not be read is listed, and never counts as passed;
//! - no secret is kept, so none can be printed.

mod cluster;
mod configs;
mod jmx;
mod jolokia;
mod protocols;
mod report;
mod survey;
#[cfg(test)]
mod tests;
mod upgrade;
mod workload;

pub use upgrade::{defaults_notice, takeover_notice};

use crate::args::{self, Exit, Reader};
use crate::output;
use kafka_client::cluster::Cluster;
use kafka_client::failure::{ErrorKind, Exception};
use metadata::config::Props;
use report::Report;
use std::time::Duration;
use survey::Survey;

pub const HELP: &str = "\
Examine a running Kafka cluster before a takeover

Usage: corelog migrate check --bootstrap-server HOST:PORT [OPTIONS]

Reports blockers, warnings and notes, each with its remedy, and lists what it could not see. It changes nothing,
and needs only Describe and DescribeConfigs, on the cluster and on all topics.

Options:
  --bootstrap-server HOST:PORT  A broker of the cluster
  --command-config FILE         Client properties for TLS and SASL. Its stores also apply to --jmx and --jolokia
  --controller-config FILE      Client properties for the controller listener, if they differ
  --jmx HOST:PORT               A broker's JMX port, to find removed protocol versions in use; repeatable
  --jolokia URL                 The same through a broker's Jolokia agent; repeatable
  --workload FILE               Watch the traffic for a minute, and write a workload for `corelog bench`
  --workload-seconds N          Watch for this long instead
  --json                        Print one JSON object

For a password on JMX or Jolokia, set CORELOG_JMX_USER=NAME:PASSWORD. If it may read the topics, --workload
reads up to 512 MiB of the new records; otherwise it estimates their size from the growth of the logs.

Exit code: 0 if there is no blocker, otherwise 1; also 1 if the workload was not written.

Example:
  corelog migrate check --bootstrap-server kafka-1:9092 --jmx kafka-1:9999,kafka-2:9999,kafka-3:9999
";

const NAME: &str = "migrate check";
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Default, PartialEq)]
pub struct Options {
    bootstrap_server: String,
    command_config: Option<String>,
    controller_config: Option<String>,
    sources: Vec<protocols::Source>,
    workload: Option<String>,
    workload_s: Option<u32>,
    is_json: bool,
}

pub fn parse(words: &[String]) -> Result<Options, Exit> {
    args::check_help(HELP, words)?;
    let mut args = Reader::new(HELP, words);
    match args.next() {
        Some("check") => {}
        Some(_) => return Err(args.unexpected()),
        None => return Err(args.error("the command is missing")),
    }
    let value = |args: &mut Reader<'_>| match args.value()? {
        value if value.starts_with("--") => Err(args.invalid("needs a value")),
        value => Ok(value),
    };
    let mut options = Options::default();
    while args.next().is_some() {
        match args.name() {
            "--json" if args.is_bare() => options.is_json = true,
            "--bootstrap-server" => options.bootstrap_server = value(&mut args)?,
            "--command-config" => options.command_config = Some(value(&mut args)?),
            "--controller-config" => options.controller_config = Some(value(&mut args)?),
            "--jmx" | "--jolokia" => {
                for address in value(&mut args)?.trim_end_matches(',').split(',') {
                    let source = protocols::Source::parse(address.trim(), args.name() == "--jolokia");
                    options.sources.push(source.map_err(|why| args.invalid(why))?);
                }
            }
            "--workload" => options.workload = Some(value(&mut args)?),
            "--workload-seconds" => {
                let seconds = value(&mut args)?.parse().ok().filter(|seconds| (1..=86_400).contains(seconds));
                options.workload_s =
                    Some(seconds.ok_or_else(|| args.invalid("must be a number from 1 to 86400"))?);
            }
            _ => return Err(args.unexpected()),
        }
    }
    if options.bootstrap_server.is_empty() {
        return Err(args.error("--bootstrap-server is missing"));
    }
    if options.workload_s.is_some() && options.workload.is_none() {
        return Err(args.error("--workload-seconds needs --workload"));
    }
    Ok(options)
}

/// Prints the report and returns the exit code.
pub fn run(options: &Options) -> u8 {
    let mut report = Report::default();
    let examined = examine(options, &mut report);
    let mut is_complete = true;
    match (examined, &options.workload) {
        (Err(exception), _) => {
            let message = format!("The cluster could not be examined: {}", describe(&exception));
            report.blocker("connection", message, "Check --bootstrap-server and --command-config.");
        }
        (Ok(mut cluster), Some(file)) => {
            let period = Duration::from_secs(options.workload_s.unwrap_or(60).into());
            if let Err(cause) = workload::write(&mut cluster, file, period, &mut report) {
                let message = format!("No workload was written to {file}: {cause}");
                output::print_error(&format!("corelog {NAME}: {}", output::visible(&message)));
                report.unseen("workload", message, "Run it again while clients produce.");
                is_complete = false;
            }
        }
        (Ok(_), None) => {}
    }
    let text = if options.is_json { format!("{:#}\n", report.to_json()) } else { report.to_text() };
    output::print(&text, u8::from(report.has_blocker() || !is_complete))
}

fn examine(options: &Options, report: &mut Report) -> Result<Cluster, Exception> {
    let load = |file: &String| kafka_client::cluster::load(Some(file));
    let mut props = options.command_config.as_ref().map(load).transpose()?.unwrap_or_default();
    let controller_props = options.controller_config.as_ref().map(load).transpose()?;
    kafka_client::providers::resolve(&mut props).map_err(|error| Exception::terse(error.message))?;
    // A JMX port may have TLS although the listener has none, whose client would drop the stores and warn.
    let with_stores = props.clone();
    let has_tls = props.get("security.protocol").is_some_and(|it| it.to_uppercase().contains("SSL"));
    props.retain(|key, _| has_tls || options.sources.is_empty() || !key.starts_with("ssl."));
    let mut cluster = client(&options.bootstrap_server, props, CALL_TIMEOUT)?;
    let survey = Survey::take(&mut cluster, controller_props.as_ref(), report)?;
    judge(&survey, report);
    let readings = options.sources.iter().map(|source| (source.to_string(), source.read(&with_stores)));
    protocols::judge(&survey, readings.collect(), report);
    Ok(cluster)
}

fn judge(survey: &Survey, report: &mut Report) {
    report.describe(survey);
    cluster::judge(survey, report);
    for (id, node) in &survey.nodes {
        configs::judge(*id, node, report);
        upgrade::judge_node(*id, node, report);
    }
    upgrade::judge_topics(survey, report);
}

/// `timeout` applies unless the properties have their own.
fn client(servers: &str, props: Props, timeout: Duration) -> Result<Cluster, Exception> {
    let mut cluster = Cluster::new(servers, false, props)?;
    cluster.set_quiet();
    if !cluster.config().contains_key("default.api.timeout.ms") {
        cluster.set_timeout(timeout);
    }
    Ok(cluster)
}

/// The message of the innermost cause, without a full stop.
fn describe(exception: &Exception) -> String {
    match exception.cause.as_deref() {
        Some(cause) => describe(cause),
        None if exception.kind == ErrorKind::NoConnection => "no connection".to_owned(),
        None => exception.message().trim_end_matches('.').to_owned(),
    }
}
