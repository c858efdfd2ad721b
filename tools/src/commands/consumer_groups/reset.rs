//! The options, input file and output of `--reset-offsets`, shared by the group tools.

pub(crate) use kafka_client::admin::reset::{Plan, check, list_offsets};

use super::csv::{Row, invalid};
use crate::Streams;
use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, given};
use kafka_client::admin::offsets::{LATEST, PartitionName, shown};
use kafka_client::admin::reset::{Adjustment, Resolution, Target, clamp, resolve};
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use kafka_client::warning::warn;
use kafka_client::{calendar, hashed};
use protocol::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

/// The options that select the target of a reset.
pub(crate) const SCENARIOS: [&str; 8] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "to-current",
    "shift-by",
    "from-file",
];

pub(crate) const DRY_RUN: Opt =
    Opt::flag(&["dry-run"], "With --reset-offsets: print the new offsets without committing them.");
pub(crate) const EXECUTE: Opt = Opt::flag(&["execute"], "With --reset-offsets: commit the new offsets.");
pub(crate) const EXPORT: Opt =
    Opt::flag(&["export"], "With --reset-offsets: print the new offsets as CSV that --from-file reads.");
pub(crate) const TO_OFFSET: Opt = Opt::number(
    &["to-offset"],
    "Long",
    "offset",
    "Reset to this offset, clamped to the log start and end offsets.",
)
.repeated();
pub(crate) const FROM_FILE: Opt = Opt::text(
    &["from-file"],
    "file",
    "Reset to the offsets in a CSV file, whose rows are topic,partition,offset or \
             group,topic,partition,offset.",
)
.repeated();
pub(crate) const TO_DATETIME: Opt = Opt::text(
    &["to-datetime"],
    "datetime",
    "Reset to the first record at or after this time, such as `2026-01-31T23:59:59.000`. It is UTC \
             unless it ends in an offset such as +02:00.",
)
.repeated();
pub(crate) const BY_DURATION: Opt = Opt::text(
    &["by-duration"],
    "duration",
    "Reset to the first record newer than this ISO 8601 duration, such as PT1H30M.",
);
pub(crate) const TO_EARLIEST: Opt = Opt::flag(&["to-earliest"], "Reset to the log start offset.");
pub(crate) const TO_LATEST: Opt = Opt::flag(&["to-latest"], "Reset to the log end offset.");
pub(crate) const TO_CURRENT: Opt =
    Opt::flag(&["to-current"], "Keep the committed offsets. Partitions without one get the log end offset.");
pub(crate) const SHIFT_BY: Opt = Opt::number(
    &["shift-by"],
    "Long",
    "count",
    "Add this number to each committed offset. A negative one rewinds.",
);

/// Parses `topic:0,1`.
pub fn partitions_of(text: &str) -> Result<Vec<PartitionName>, Exception> {
    let parts: Vec<&str> = text.split(':').collect();
    let [topic, indexes] = parts[..] else {
        let why = format!("Invalid topic arg '{text}', expected topic name and partitions");
        return Err(Exception::argument(why));
    };
    let index = |index: &str| match index.parse() {
        Ok(index) => Ok((topic.to_owned(), index)),
        Err(_) => {
            Err(Exception::argument(format!("Invalid partition '{index}' specified in topic arg '{text}''")))
        }
    };
    given::list(indexes).map(index).collect()
}

/// Expands the values of `--topic` to partitions.
pub fn partitions(cluster: &mut Cluster, topics: &[String]) -> Result<Vec<PartitionName>, Exception> {
    let mut out = Vec::new();
    for topic in topics.iter().filter(|topic| topic.contains(':')) {
        out.extend(partitions_of(topic)?);
    }
    let whole: Vec<String> = topics.iter().filter(|topic| !topic.contains(':')).cloned().collect();
    if !whole.is_empty() {
        for topic in cluster.describe_topics(&whole, 2000).map_err(Exception::executed)? {
            out.extend(topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index)));
        }
    }
    // ListOffsets rejects duplicate partitions.
    let mut seen = BTreeSet::new();
    out.retain(|name| seen.insert(name.clone()));
    Ok(out)
}

pub(crate) fn plan(
    options: &Options,
    cluster: &mut Cluster,
    group: &str,
    from_file: Option<&Plan>,
    streams: &mut Streams<'_>,
) -> Result<Plan, EarlyExit> {
    let partitions = match () {
        () if options.has("all-topics") => {
            cluster.committed(group).map_err(Exception::wrapped)?.into_keys().collect()
        }
        () if options.has("topic") => partitions(cluster, options.values("topic")).map_err(unwrapped)?,
        () if options.has("from-file") => Vec::new(),
        () => {
            return Err(EarlyExit::Usage(
                "One of the reset scopes should be defined: --all-topics, --topic.".to_owned(),
            ));
        }
    };
    targets(options, cluster, group, &partitions, |cluster| committed(cluster, group), from_file, streams)
}

pub(crate) fn check_scenarios(options: &Options) -> Result<(), EarlyExit> {
    SCENARIOS.into_iter().try_for_each(|scenario| {
        let others: Vec<&str> = SCENARIOS.into_iter().filter(|other| *other != scenario).collect();
        options.exclude(scenario, &others)
    })
}

pub(crate) fn print_active_group_error(
    group: &str,
    state: &str,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let why = format!(
        "Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
    );
    super::print_error(streams, &why)
}

pub(crate) fn committed(
    cluster: &mut Cluster,
    group: &str,
) -> Result<BTreeMap<PartitionName, i64>, Exception> {
    let committed = cluster.committed(group).map_err(Exception::wrapped)?;
    Ok(committed.into_iter().map(|(name, at)| (name, at.offset)).collect())
}

/// The new offsets of these partitions. `current` reads the group's present ones.
pub(crate) fn targets(
    options: &Options,
    cluster: &mut Cluster,
    group: &str,
    partitions: &[PartitionName],
    current: impl FnOnce(&mut Cluster) -> Result<BTreeMap<PartitionName, i64>, Exception>,
    from_file: Option<&Plan>,
    streams: &mut Streams<'_>,
) -> Result<Plan, EarlyExit> {
    check(cluster, partitions)?;
    let mut plan = match target(options)? {
        Some(target) => report_adjustments(resolve(cluster, partitions, target, current)?, streams)?,
        None if options.has("from-file") => match from_file {
            Some(wanted) => {
                let names: Vec<PartitionName> = wanted.iter().map(|(name, _)| name.clone()).collect();
                check(cluster, &names)?;
                report_adjustments(clamp(cluster, wanted.clone())?, streams)?
            }
            None => {
                writeln!(streams.out, "\nError: No reset plan for group {group} found")?;
                Plan::new()
            }
        },
        None if options.has("to-current") => {
            let committed = current(cluster)?;
            let (known, new): (Vec<PartitionName>, Vec<PartitionName>) =
                partitions.iter().cloned().partition(|name| committed.contains_key(name));
            let mut plan: Plan =
                known.into_iter().filter_map(|name| Some((name.clone(), *committed.get(&name)?))).collect();
            plan.extend(list_offsets(cluster, new.into_iter().map(|name| (name, LATEST)).collect())?);
            plan
        }
        None => {
            let all: Vec<String> = SCENARIOS.iter().map(|name| format!("[{name}]")).collect();
            return Err(EarlyExit::Usage(format!(
                "Option '[reset-offsets]' requires one of the following scenarios: [{}]",
                all.join(", ")
            )));
        }
    };
    let buckets = hashed::buckets_grown_to(plan.len());
    hashed::sort(&mut plan, buckets, |((topic, index), _)| hashed::partition(topic, *index));
    Ok(plan)
}

fn report_adjustments(resolution: Resolution, streams: &mut Streams<'_>) -> Result<Plan, EarlyExit> {
    for ((topic, index), adjustment) in resolution.adjustments {
        match adjustment {
            Adjustment::NoRecord => writeln!(
                streams.out,
                "\nWarn: Partition {index} from topic {topic} is empty. Falling back to latest known offset."
            )?,
            Adjustment::Clamped { requested, offset } => {
                let relation = if requested > offset { "higher than latest" } else { "lower than earliest" };
                let text = format!(
                    "New offset ({requested}) is {relation} offset for topic partition {topic}-{index}. \
                     Value will be set to {offset}."
                );
                streams.log("WARN", "GroupOffsetsResetter", &text);
            }
        }
    }
    Ok(resolution.plan)
}

fn target(options: &Options) -> Result<Option<Target>, EarlyExit> {
    Ok(Some(match () {
        () if options.has("to-offset") => Target::Offset(options.number("to-offset")?.unwrap_or(0)),
        () if options.has("to-earliest") => Target::Earliest,
        () if options.has("to-latest") => Target::Latest,
        () if options.has_if_known("shift-by") => Target::Shift(options.number("shift-by")?.unwrap_or(0)),
        () if options.has("to-datetime") => {
            let time = options.value("to-datetime").unwrap_or_default();
            Target::Time(calendar::date_time(time).map_err(Exception::caused)?)
        }
        () if options.has_if_known("by-duration") => {
            let duration = calendar::duration(options.value("by-duration").unwrap_or_default())?;
            Target::Time(calendar::ago(duration))
        }
        () => return Ok(None),
    }))
}

/// Unwraps the cause of an `ExecutionException`.
pub(crate) fn unwrapped(exception: Exception) -> Exception {
    match exception.cause {
        Some(cause) => *cause,
        None => exception,
    }
}

pub(crate) fn print(plans: &[(String, Plan)], streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let groups = plans.iter().map(|(group, _)| group.len()).max().unwrap_or(0).max(15);
    let topics = plans.iter().flat_map(|(_, plan)| plan).map(|((topic, _), _)| topic.len());
    let topics = topics.max().unwrap_or(0).max(15);
    if !plans.is_empty() {
        write!(streams.out, "\n{:groups$} {:topics$} {:10} NEW-OFFSET", "GROUP", "TOPIC", "PARTITION")?;
    }
    for (group, plan) in plans {
        for ((topic, index), offset) in plan {
            write!(streams.out, "\n{group:groups$} {topic:topics$} {index:<10} {offset}")?;
        }
    }
    Ok(writeln!(streams.out)?)
}

/// Rows of `topic,partition,offset`, with the group in front where there are several.
pub(crate) fn csv(plans: &[(String, Plan)], is_single: bool) -> String {
    let mut out = String::new();
    for (group, plan) in plans {
        for ((topic, index), offset) in plan {
            let group = if is_single { String::new() } else { format!("{},", quoted(group)) };
            out += &format!("{group}{},{index},{offset}\n", quoted(topic));
        }
    }
    out
}

/// Kafka's CSV writer quotes every long value, whatever its content.
fn quoted(text: &str) -> String {
    const UNQUOTED_MAX: usize = 24;
    if text.len() > UNQUOTED_MAX || text.chars().any(|c| c < '-') {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}

/// Reads the offsets of `--from-file` by group, and validates them before any group is reset. If a partition
/// has two rows, the later row wins.
pub(crate) fn read(options: &Options, groups: &[String]) -> Result<BTreeMap<String, Plan>, Exception> {
    let Some(path) = options.value("from-file") else { return Ok(BTreeMap::new()) };
    for name in ["topic", "input-topic"].into_iter().filter(|name| options.has_if_known(name)) {
        warn(&format!("--{name} does not limit --from-file: every partition in {path} is reset."));
    }
    let groups = BTreeSet::from_iter(groups);
    let mut plans: BTreeMap<String, BTreeMap<PartitionName, i64>> = BTreeMap::new();
    let rows = super::csv::read(path)?;
    let has_short_rows = rows.iter().any(|row| row.group.is_none());
    for Row { line, group, partition, offset } in rows {
        let group = match (group, options.values("group")) {
            // Rejects an offset with a thousands separator: `orders,0,1,234` would be parsed as a row of the
            // group `orders`, and that partition would not be reset.
            (Some(group), _)
                if has_short_rows && !groups.contains(&group) && partition.0.parse::<i32>().is_ok() =>
            {
                let why = "expected topic,partition,offset; write the offset without a thousands separator";
                return Err(invalid(path, line, why));
            }
            (Some(group), _) => group,
            (None, [group]) => group.clone(),
            _ => return Err(invalid(path, line, "a row without a group needs exactly one --group")),
        };
        if offset < 0 {
            return Err(Exception::argument(format!("Invalid negative offset: {path}, line {line}")));
        }
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if groups.contains(&group) && (partition.0.is_empty() || !partition.0.chars().all(is_legal)) {
            let why = format!("{path}, line {line}: {:?} is not a valid topic name", partition.0);
            return Err(Exception::kafka(ErrorCode::InvalidTopicException, why));
        }
        if !groups.contains(&group) && !plans.contains_key(&group) {
            warn(&format!(
                "{path}, line {line}: ignoring the rows of group {group:?}, which is not selected."
            ));
        }
        let name = shown(&partition);
        if plans.entry(group).or_default().insert(partition, offset).is_some_and(|old| old != offset) {
            warn(&format!("{path}, line {line}: overrides an earlier row for {}.", name.escape_debug()));
        }
    }
    Ok(plans.into_iter().map(|(group, plan)| (group, plan.into_iter().collect())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan_of(text: &str) -> Result<Vec<i64>, Exception> {
        let file = kafka_client::stub::TempFile::new(text);
        let args = ["--group", "g", "--from-file", &file.path].map(str::to_owned);
        let plans = read(&Options::parse(&super::super::TOOL, &args).unwrap(), &["g".to_owned()])?;
        Ok(plans["g"].iter().map(|(_, offset)| *offset).collect())
    }

    #[test]
    fn from_file_is_parsed_as_in_kafka() {
        assert_eq!(plan_of("\u{feff}g,t,0,5\r\ng,t,1,7\r\nother,t,0,1\r\n"), Ok(vec![5, 7]));
        assert_eq!(plan_of("t,0,5\nt,0,9\n"), Ok(vec![9]));
        assert!(plan_of("t,0,-1\n").unwrap_err().message().starts_with("Invalid negative offset"));
    }

    #[test]
    fn topic_option_accepts_only_numeric_partitions() {
        let name = |index| ("t".to_owned(), index);
        assert_eq!(partitions_of("t:0,2"), Ok(vec![name(0), name(2)]));
        assert!(partitions_of("t:a").is_err() && partitions_of("t:0:1").is_err());
    }

    #[test]
    fn an_offset_with_a_thousands_separator_is_rejected() {
        let error = plan_of("t,0,5\nt,1,1,234\n").unwrap_err();
        assert!(error.message().contains("line 2: ") && error.message().contains("thousands"), "{error}");
        assert_eq!(plan_of("t,0,5\ng,t,1,7\nother,t,2,1\n"), Ok(vec![5, 7]));
    }

    #[test]
    fn an_invalid_topic_name_is_reported_with_its_line() {
        let error = plan_of("t,0,5\n't',1,7\n").unwrap_err();
        assert!(
            error.is(ErrorCode::InvalidTopicException) && error.message().contains("line 2: \"'t'\""),
            "{error}"
        );
    }

    #[test]
    fn a_partition_that_is_named_twice_is_reset_once() {
        let mut cluster = Cluster::new("127.0.0.1:1", false, Default::default()).unwrap();
        let found = partitions(&mut cluster, &["t:1,0".to_owned(), "t:0".to_owned()]);
        assert_eq!(found, Ok(vec![("t".to_owned(), 1), ("t".to_owned(), 0)]));
    }
}
