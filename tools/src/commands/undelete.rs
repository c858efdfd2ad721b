//! `corelog topics undelete`: restores a deleted topic with its records, and prints each partition's offsets.
//! Kafka has no such tool.

use crate::cli::Outcome;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::offsets::{EARLIEST, LATEST, shown};
use kafka_client::admin::topics;
use kafka_client::failure::Exception;
use metadata::controller::undelete::UNDELETE;
use protocol::Uuid;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig};

pub static TOOL: Tool = Tool {
    name: "topics undelete",
    script: "corelog topics undelete",
    class: "TopicCommand",
    description: "Restore a deleted topic with its id, configs and records.\n\
                  This works until log.segment.delete.delay.ms has passed on the brokers.",
    examples: &["--bootstrap-server localhost:9092 --topic orders"],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::text(&["topic"], "name", "Required. Name of the deleted topic."),
        Opt::text(&["topic-id"], "id", "Which one to restore, if several deleted topics had that name."),
    ],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: true,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server", "topic"])?;
    let name = options.value("topic").unwrap_or_default();
    let id = options.value("topic-id");
    if let Some(id) = id.filter(|id| Uuid::parse(id).is_none()) {
        return Err(Exception::argument(format!("{id} is no topic id")).into());
    }
    let mut cluster = options.cluster()?;
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: vec![CreatableTopicConfig {
            name: UNDELETE.into(),
            value: Some(id.unwrap_or_default().into()),
        }],
    };
    let count = match topics::create_topic(&mut cluster, topic)? {
        Ok(count) => count,
        Err(exception) => {
            writeln!(streams.out, "Error while executing topic command : {}", exception.message())?;
            return Ok(1);
        }
    };
    writeln!(streams.out, "Undeleted topic {name}.")?;
    let all = |time| (0..count).map(|index| ((name.to_owned(), index), time)).collect::<Vec<_>>();
    let starts = cluster.offsets(&all(EARLIEST))?;
    let ends = cluster.offsets(&all(LATEST))?;
    for ((partition, start), end) in starts.into_iter().zip(ends.into_values()) {
        writeln!(
            streams.out,
            "\t{}\tLogStartOffset: {}\tHighWatermark: {}",
            shown(&partition),
            start?,
            end?
        )?;
    }
    Ok(0)
}
