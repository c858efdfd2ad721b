//! The tables of a described group, in the columns of Kafka's script.

use crate::Streams;
use crate::cli::EarlyExit;
use kafka_client::admin::groups::{Described, Member};
use kafka_client::admin::offsets::PartitionName;
use kafka_client::cluster::Node;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// A group's offsets in one partition.
pub(super) struct Row {
    pub(super) partition: PartitionName,
    pub(super) offset: Option<i64>,
    pub(super) leader_epoch: Option<i32>,
    pub(super) end: Option<i64>,
    /// The owner's member id, host and client id.
    pub(super) consumer: Option<(String, String, String)>,
}

pub(crate) fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Prints a notice if the group is dead, empty or rebalancing. Returns whether there is a table to print.
fn introduce(group: &Described, rows: usize, streams: &mut Streams<'_>) -> Result<bool, EarlyExit> {
    let id = &group.id;
    match group.state.as_str() {
        "Dead" => writeln!(streams.out, "\nError: Consumer group '{id}' does not exist.")?,
        "Empty" => streams.note(&format!("\nConsumer group '{id}' has no active members.\n")),
        "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" => {
            streams.note(&format!("\nWarning: Consumer group '{id}' is rebalancing.\n"));
        }
        _ => {}
    }
    Ok(group.state != "Dead" && rows > 0)
}

/// Formats a table with minimum column widths. A column that `grows` fits its widest cell. A last column
/// without a width is not padded.
fn table(head: &[&str], least: &[usize], grows: &[bool], rows: &[Vec<String>]) -> String {
    let widths: Vec<usize> = least
        .iter()
        .zip(grows)
        .enumerate()
        .map(|(at, (least, grows))| {
            let widest = rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
            if *grows { widest.max(*least) } else { *least }
        })
        .collect();
    let mut out = String::new();
    let head: Vec<String> = head.iter().map(|word| (*word).to_owned()).collect();
    for row in std::iter::once(&head).chain(rows) {
        out.push('\n');
        for (at, cell) in row.iter().enumerate() {
            let space = if at == 0 { "" } else { " " };
            let width = widths.get(at).copied().unwrap_or(0);
            let _ = write!(out, "{space}{cell:width$}");
        }
    }
    out
}

pub(super) fn offsets(
    group: &Described,
    rows: &[Row],
    is_verbose: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    if !introduce(group, rows.len(), streams)? {
        return Ok(());
    }
    let mut head = vec!["GROUP", "TOPIC", "PARTITION"];
    let mut least = vec![15, 15, 10];
    let mut grows = vec![true, true, false];
    if is_verbose {
        head.push("LEADER-EPOCH");
        least.push(15);
        grows.push(false);
    }
    head.extend(["CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"]);
    least.extend([15, 15, 15, 15, 15]);
    grows.extend([false, false, false, true, true]);
    let cells = |row: &Row| {
        let (topic, index) = &row.partition;
        let mut cells = vec![group.id.clone(), topic.clone(), index.to_string()];
        if is_verbose {
            cells.push(or_dash(row.leader_epoch));
        }
        let lag = row.offset.and_then(|offset| row.end.map(|end| end - offset));
        cells.extend([or_dash(row.offset), or_dash(row.end), or_dash(lag)]);
        let consumer = row.consumer.clone();
        let (id, host, client) = consumer.unwrap_or_else(|| ("-".into(), "-".into(), "-".into()));
        cells.extend([id, host, client]);
        cells
    };
    let rows: Vec<Vec<String>> = rows.iter().map(cells).collect();
    Ok(writeln!(streams.out, "{}", table(&head, &least, &grows, &rows))?)
}

/// Formats an assignment as `topic:0,1;other:2`.
pub(crate) fn assignment(partitions: &[PartitionName]) -> String {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions {
        topics.entry(topic).or_default().push(*index);
    }
    let mut parts: Vec<String> = topics
        .into_iter()
        .map(|(topic, mut indexes)| {
            indexes.sort_unstable();
            let indexes: Vec<String> = indexes.iter().map(ToString::to_string).collect();
            format!("{topic}:{}", indexes.join(","))
        })
        .collect();
    parts.sort();
    if parts.is_empty() { "-".to_owned() } else { parts.join(";") }
}

pub(super) fn members(
    group: &Described,
    is_verbose: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    // As in Kafka, the header is printed even for a group without members.
    introduce(group, group.members.len(), streams)?;
    let has_instances = group.members.iter().any(|member| member.instance_id.is_some());
    let is_mixed = [true, false].iter().all(|is| group.members.iter().any(|m| m.is_upgraded == Some(*is)));
    let mut head = vec!["GROUP", "CONSUMER-ID"];
    let mut least = vec![15, 15];
    let mut grows = vec![true, true];
    if has_instances {
        head.push("GROUP-INSTANCE-ID");
        least.push(17);
        grows.push(true);
    }
    head.extend(["HOST", "CLIENT-ID", "#PARTITIONS"]);
    least.extend([15, 15, 15]);
    grows.extend([true, true, false]);
    if is_verbose {
        head.extend(["CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT"]);
        least.extend([15, 20, 15, 20]);
        grows.extend([false, true, false, true]);
        if is_mixed {
            head.push("UPGRADED");
        }
    } else {
        // Kafka prints a space after the last column.
        head.push("");
    }
    let cells = |member: &Member| {
        let mut cells = vec![group.id.clone(), member.id.clone()];
        if has_instances {
            cells.push(member.instance_id.clone().unwrap_or_default());
        }
        cells.extend([member.host.clone(), member.client_id.clone(), member.assignment.len().to_string()]);
        if is_verbose {
            let target = group.epochs.map(|(_, target)| target);
            cells.extend([or_dash(member.epoch), assignment(&member.assignment)]);
            cells.extend([or_dash(target), assignment(&member.target)]);
            if is_mixed {
                cells.push(or_dash(member.is_upgraded));
            }
        } else {
            cells.push(String::new());
        }
        cells
    };
    let rows: Vec<Vec<String>> = group.members.iter().map(cells).collect();
    Ok(writeln!(streams.out, "{}", table(&head, &least, &grows, &rows))?)
}

pub(super) fn state(
    group: &Described,
    node: Option<&Node>,
    is_verbose: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    if !introduce(group, 1, streams)? {
        return Ok(());
    }
    let coordinator =
        node.map_or_else(String::new, |node| format!("{}:{}  ({})", node.host, node.port, node.id));
    let assignor = if group.assignor.is_empty() { "-".to_owned() } else { group.assignor.clone() };
    let mut head = vec!["GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE"];
    let mut least = vec![15, 25, 20, 20];
    let mut grows = vec![true, true, false, false];
    let mut row = vec![group.id.clone(), coordinator, assignor, group.state.clone()];
    if is_verbose {
        head.extend(["GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"]);
        least.extend([15, 25]);
        grows.extend([false, false]);
        row.extend([
            or_dash(group.epochs.map(|(epoch, _)| epoch)),
            or_dash(group.epochs.map(|(_, target)| target)),
        ]);
    }
    head.push("#MEMBERS");
    row.push(group.members.len().to_string());
    Ok(writeln!(streams.out, "{}", table(&head, &least, &grows, &[row]))?)
}
