//! The commands of `corelog cluster` that Kafka has no script for. They use only Kafka's admin APIs, so they
//! work on a Kafka cluster too.

mod balance;
mod downgrade;
mod drain;
mod fill;
mod status;
mod strays;

use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use std::ops::RangeInclusive;

/// The names have two words, such as `cluster drain`.
pub static TOOLS: &[&Tool] = &[
    &status::TOOL,
    &balance::BALANCE,
    &balance::DECOMMISSION,
    &strays::TOOL,
    &drain::DRAIN,
    &drain::RESTORE,
    &fill::TOOL,
    &downgrade::TOOL,
];

const BROKER: Opt = Opt::number(&["broker"], "Integer", "id", "Required. Id of the broker.");

const fn tool(
    name: &'static str,
    description: &'static str,
    examples: &'static [&'static str],
    options: &'static [Opt],
    run: fn(&Options, &mut Streams<'_>) -> Outcome,
) -> Tool {
    let grammar = Grammar::Flat;
    let uncaught = Uncaught::Error;
    Tool {
        name,
        script: name,
        class: name,
        description,
        examples,
        grammar,
        options,
        uncaught,
        runs_without_options: false,
        run,
    }
}

/// The admin client and the id in `--broker`. Fails if that broker is not running.
fn cluster_and_broker(options: &Options) -> Result<(Cluster, i32), EarlyExit> {
    options.require(&["bootstrap-server", "broker"])?;
    let mut cluster = options.cluster()?;
    let broker = options.number("broker")?.unwrap_or(-1);
    if !cluster.nodes()?.iter().any(|node| node.id == broker) {
        return Err(Exception::terse(format!("No broker {broker} is running in this cluster.")).into());
    }
    Ok((cluster, broker))
}

const MILLISECONDS: &str = "a number of milliseconds";

/// An option's number. `what` names its unit in the error.
fn within(
    options: &Options,
    name: &str,
    what: &str,
    range: RangeInclusive<u64>,
) -> Result<Option<u64>, EarlyExit> {
    let Some(text) = options.value(name) else { return Ok(None) };
    let min = range.start();
    let max = range.end();
    let wrong = || EarlyExit::Usage(format!("--{name} takes {what} from {min} to {max}, not {text:?}."));
    text.parse().ok().filter(|number| range.contains(number)).map(Some).ok_or_else(wrong)
}
