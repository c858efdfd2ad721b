//! `kafka-delete-records.sh`: deletes records below the offsets that a file names.

use crate::cli::Outcome;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::offsets::{PartitionName, shown};
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::json;

pub static TOOL: Tool = Tool {
    name: "delete-records",
    script: "kafka-delete-records.sh",
    class: "DeleteRecordsCommand",
    description: "Advance the log start offset of partitions, deleting the records before it.",
    examples: &["--bootstrap-server localhost:9092 --offset-json-file offsets.json"],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        Opt::text(
            &["offset-json-file"],
            "file",
            "Required. The first offset to keep in each partition, or -1 to delete everything:\n\
             {\"version\":1,\"partitions\":[{\"topic\":\"orders\",\"partition\":0,\"offset\":100}]}",
        ),
        COMMAND_CONFIG,
    ],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server", "offset-json-file"])?;
    let mut cluster = options.cluster()?;
    let path = options.value("offset-json-file").unwrap_or_default();
    let mut wanted = json::load(path, &["partitions", "topic", "partition", "offset"], offsets)?;
    wanted.sort();
    let twice: Vec<String> =
        wanted.windows(2).filter(|pair| pair[0].0 == pair[1].0).map(|pair| shown(&pair[0].0)).collect();
    if !twice.is_empty() {
        let why = format!("Offset json file contains duplicate topic partitions: {}", twice.join(","));
        return Err(Exception::new(ErrorKind::CommandFailed, why).into());
    }
    writeln!(streams.out, "Executing records delete operation")?;
    let deleted = cluster.delete_records(&wanted)?;
    writeln!(streams.out, "Records delete operation completed:")?;
    let mut failed = Vec::new();
    for (name, _) in &wanted {
        let shown = shown(name);
        match deleted.get(name) {
            Some(Ok(start)) => writeln!(streams.out, "partition: {shown}\tlow_watermark: {start}")?,
            Some(Err(exception)) => {
                writeln!(streams.out, "partition: {shown}\terror: {exception}")?;
                failed.push(shown);
            }
            None => {}
        }
    }
    if !failed.is_empty() {
        let why = format!("Failed to delete records for partitions [{}]", failed.join(", "));
        return Err(Exception::new(ErrorKind::CommandFailed, why).into());
    }
    Ok(0)
}

fn offsets(file: &serde_json::Value) -> Result<Vec<(PartitionName, i64)>, Exception> {
    let wrong = |why: String| Exception::new(ErrorKind::OperationFailed, why);
    json::check_version(file)?;
    let partitions = file.get("partitions").ok_or_else(|| wrong("Missing partitions field".to_owned()))?;
    json::elements(partitions)?
        .iter()
        .map(|row| {
            Ok(((json::text(row, "topic")?, json::int(row, "partition")?), json::long(row, "offset")?))
        })
        .collect()
}
