//! `kafka-groups.sh`: lists groups of all types.

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::groups::Listed;
use kafka_client::failure::Exception;

pub static TOOL: Tool = Tool {
    name: "groups",
    script: "kafka-groups.sh",
    class: "GroupsCommand",
    description: "List classic, consumer, share and streams groups.",
    examples: &["--bootstrap-server localhost:9092 --list"],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER.required(),
        COMMAND_CONFIG,
        Opt::flag(&["list"], "Print each group with its type and protocol."),
        Opt::text(&["group-type"], "type", "Only groups of this type: classic, consumer, share or streams."),
        Opt::text(&["protocol"], "name", "Only groups with this protocol type."),
        Opt::flag(&["consumer"], "Only consumer groups, classic ones included."),
        Opt::flag(&["share"], "Only share groups."),
        Opt::flag(&["streams"], "Only streams groups."),
    ],
    uncaught: Uncaught::Usage,
    runs_without_options: false,
    run,
};

const TYPES: [&str; 4] = ["Classic", "Consumer", "Share", "Streams"];

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    if !options.has("list") {
        return Err(EarlyExit::Usage("Command must include exactly one action: --list.".to_owned()));
    }
    let wanted = options.value("group-type");
    if wanted.is_some_and(|kind| !TYPES.iter().any(|known| known.eq_ignore_ascii_case(kind))) {
        return Err(Exception::argument("--group-type must be a valid group type.").into());
    }
    options.exclude("consumer", &["group-type", "protocol", "share", "streams"])?;
    options.exclude("share", &["consumer", "group-type", "protocol", "streams"])?;
    options.exclude("streams", &["consumer", "group-type", "protocol", "share"])?;
    let groups = match options.cluster().and_then(|mut cluster| Ok(cluster.list_groups(&[], &[])?)) {
        Err(EarlyExit::Thrown(exception)) => {
            writeln!(streams.out, "Error while executing groups command : {}", exception.message())?;
            streams.log("ERROR", TOOL.class, &exception.trace());
            return Ok(1);
        }
        groups => groups?,
    };
    let groups: Vec<&Listed> = groups.iter().filter(|group| is_wanted(options, group)).collect();
    let cells = groups.iter().flat_map(|group| [&group.id, &group.kind, &group.protocol]);
    let width = cells.map(|cell| cell.chars().count()).max().unwrap_or(0).max(20);
    writeln!(streams.out, "{:width$} {:width$} {:width$}", "GROUP", "TYPE", "PROTOCOL")?;
    for group in groups {
        writeln!(streams.out, "{:width$} {:width$} {:width$} ", group.id, group.kind, group.protocol)?;
    }
    Ok(0)
}

fn is_wanted(options: &Options, group: &Listed) -> bool {
    let is_type = |kind: &str| group.kind.eq_ignore_ascii_case(kind);
    let protocol = options.value("protocol");
    if let Some(kind) = options.value("group-type") {
        return is_type(kind) && protocol.is_none_or(|protocol| group.protocol == protocol);
    }
    if let Some(protocol) = protocol {
        return group.protocol == protocol;
    }
    match () {
        () if options.has("consumer") => {
            matches!(group.protocol.as_str(), "" | "consumer") || is_type("consumer")
        }
        () if options.has("share") => is_type("share"),
        () if options.has("streams") => is_type("streams"),
        () => true,
    }
}
