//! `corelog cluster strays`: lists stray directories, and deletes those that are safe to delete or named.

use super::tool;
use crate::cli::numbers::size;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome, given, table};
use crate::{Streams, Tool};
use kafka_client::balance::Admin;
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use kafka_client::strays::{self, Listing, Stray, Verdict};

pub static TOOL: Tool = tool(
    "cluster strays",
    "List the partition directories that brokers have set aside as strays.\n\
     With --execute it deletes those whose records are all replicated elsewhere or past the topic's current \
     retention. Any other may be the only copy of its records, and is deleted only by --name. \
     The exit code is 1 if a request failed.",
    &["--bootstrap-server localhost:9092", "--bootstrap-server localhost:9092 --execute"],
    &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::number(&["broker"], "Integer", "id", "Only the strays of this broker."),
        Opt::flag(&["execute"], "Delete strays. That cannot be undone."),
        Opt::text(
            &["name"],
            "directories",
            "Only these strays, by their listed names with commas. --execute deletes them whatever they hold.",
        ),
    ],
    run,
);

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server"])?;
    let names: Vec<&str> =
        options.values("name").iter().flat_map(|list| given::list(list)).map(str::trim).collect();
    let mut cluster = options.cluster()?;
    let (mut found, mut has_failed) = find(&mut cluster, options.number("broker")?, streams)?;
    if let Some(name) = names.iter().find(|name| found.iter().all(|stray| stray.name != **name)) {
        return Err(Exception::terse(format!("No stray is named {name:?}. Nothing was deleted.")).into());
    }
    found.retain(|stray| names.is_empty() || names.contains(&stray.name.as_str()));
    if found.is_empty() {
        writeln!(streams.out, "No stray was found.")?;
        return Ok(has_failed.into());
    }
    let mut rows = Vec::new();
    let mut chosen = Vec::new();
    let mut kept = Vec::new();
    let mut topics = cluster.topics(None)?;
    for stray in &found {
        // Deletions take time, so each is judged by the ISR of that moment.
        if let Some(topic) =
            topics.iter_mut().find(|it| it.id == stray.topic_id).filter(|_| options.has("execute"))
        {
            let current = match cluster.topics(Some(&[&topic.name])) {
                Ok(mut current) => current.pop().filter(|it| it.id == topic.id),
                // The table still has to show what was deleted.
                Err(error) => {
                    streams.note(&format!("The remaining strays are left alone: {}\n", error.message()));
                    has_failed = true;
                    break;
                }
            };
            topic.partitions = current.map_or_default(|it| it.partitions);
        }
        let verdict = stray.judge(&mut cluster, &topics);
        has_failed |= verdict == Verdict::LeaderUnavailable;
        let mut is_chosen = verdict.is_safe_to_delete() || !names.is_empty();
        if is_chosen
            && options.has("execute")
            && let Err(error) = stray.delete(&mut cluster)
        {
            let path = stray.path();
            let why = error.message();
            streams.note(&format!(
                "Cannot delete {} on broker {}: {why}\n",
                path.escape_debug(),
                stray.broker
            ));
            is_chosen = false;
            has_failed = true;
        }
        rows.push(row(stray, verdict, is_chosen, options.has("execute")));
        if is_chosen { &mut chosen } else { &mut kept }.push(stray);
    }
    table::print(&["BROKER", "LOG-DIR", "NAME", "SIZE", "END-OFFSET", "ACTION", "STATE"], &rows, streams)?;
    let total = |all: &[&Stray]| format!("{} ({})", all.len(), size(strays::size_bytes(all.iter().copied())));
    if options.has("execute") {
        writeln!(streams.out, "\nStrays deleted: {}. Kept: {}.", total(&chosen), total(&kept))?;
    } else {
        let chosen = total(&chosen);
        let kept = total(&kept);
        writeln!(
            streams.out,
            "\nNothing was changed. Strays that --execute deletes: {chosen}. It keeps: {kept}."
        )?;
    }
    if !kept.is_empty() && names.is_empty() {
        writeln!(
            streams.out,
            "A kept stray may be the only copy of its records. To delete one, add --name NAME."
        )?;
    }
    Ok(has_failed.into())
}

/// The strays, and whether a running broker has failed to list its own.
fn find(
    cluster: &mut Cluster,
    only: Option<i32>,
    streams: &mut Streams<'_>,
) -> Result<(Vec<Stray>, bool), EarlyExit> {
    let mut brokers = cluster.brokers()?;
    brokers.sort_by_key(|broker| broker.id);
    brokers.retain(|broker| only.is_none_or(|id| id == broker.id));
    if let Some(id) = only.filter(|_| brokers.iter().all(|broker| broker.is_fenced)) {
        return Err(Exception::terse(format!("No broker {id} is running in this cluster.")).into());
    }
    let mut found = Vec::new();
    let mut has_failed = false;
    for broker in brokers {
        let why = match (!broker.is_fenced).then(|| strays::list(cluster, broker.id, true)) {
            Some(Ok(Listing { strays: None, failed_dirs, .. })) if failed_dirs.is_empty() => {
                "it runs Apache Kafka. Look for *-stray in its log dirs.".to_owned()
            }
            Some(Ok(Listing { strays, failed_dirs, .. })) => {
                found.extend(strays.into_iter().flatten());
                for path in failed_dirs {
                    has_failed = true;
                    streams.note(&format!(
                        "The strays of broker {} in {} are unknown: the log dir is offline or unreadable.\n",
                        broker.id,
                        path.escape_debug()
                    ));
                }
                continue;
            }
            Some(Err(error)) => {
                has_failed = true;
                error.message().to_owned()
            }
            None => "it is down.".to_owned(),
        };
        streams.note(&format!("The strays of broker {} are unknown: {why}\n", broker.id));
    }
    Ok((found, has_failed))
}

fn row(stray: &Stray, verdict: Verdict, is_chosen: bool, executes: bool) -> Vec<String> {
    let action = match (is_chosen, executes) {
        (true, true) => "deleted",
        (true, false) => "delete",
        (false, _) => "keep",
    };
    vec![
        stray.broker.to_string(),
        stray.log_dir.escape_debug().to_string(),
        stray.name.escape_debug().to_string(),
        size(stray.size_bytes),
        stray.end.map_or_else(|| "-".to_owned(), |end| end.offset.to_string()),
        action.to_owned(),
        verdict.to_string(),
    ]
}
