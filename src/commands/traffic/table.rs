//! The tables of `corelog slow-requests` and `corelog clients`.
//!
//! Invariant: every cell is escaped, since clients choose their own names.

use super::{Options, fullest_quota, number};
use crate::output::visible;
use serde_json::Value;
use std::fmt::Write as _;
use tools::cli::numbers::size;

/// A heading, and the cell of a row.
type Column = (&'static str, fn(&Value) -> String);

const CAUSES: [Column; 5] = [
    ("NODE", |row| text(&row["nodeId"])),
    ("CAUSE", |row| text(&row["cause"])),
    ("REQUESTS", |row| text(&row["count"])),
    ("WORST-MS", |row| ms(&row["worstMs"])),
    ("CULPRIT", |row| text(&row["culprit"])),
];

const WAITING: [Column; 9] = [
    ("NODE", |row| text(&row["nodeId"])),
    ("API", |row| text(&row["api"])),
    ("WAITING-MS", |row| ms(&row["delayMs"])),
    ("CAUSE", |row| text(&row["cause"])),
    ("CULPRIT", |row| text(&row["culprit"])),
    ("PARTITION", partition),
    ("CLIENT-ID", |row| text(&row["clientId"])),
    ("PRINCIPAL", |row| text(&row["principal"])),
    ("ADDRESS", |row| text(&row["address"])),
];

const REQUESTS: [Column; 16] = [
    ("TIME", |row| kafka_client::calendar::log_time(row["time"].as_i64().unwrap_or_default())),
    ("NODE", |row| text(&row["nodeId"])),
    ("API", |row| text(&row["api"])),
    ("TOTAL-MS", |row| ms(&row["totalMs"])),
    ("CAUSE", |row| text(&row["cause"])),
    ("CULPRIT", |row| text(&row["culprit"])),
    ("PARTITION", partition),
    ("CLIENT-ID", |row| text(&row["clientId"])),
    ("PRINCIPAL", |row| text(&row["principal"])),
    ("ADDRESS", |row| text(&row["address"])),
    ("QUEUE-MS", |row| ms(&row["queueMs"])),
    ("LOCAL-MS", |row| ms(&row["localMs"])),
    ("REMOTE-MS", |row| ms(&row["remoteMs"])),
    ("THROTTLE-MS", |row| ms(&row["throttleMs"])),
    ("RESPONSE-QUEUE-MS", |row| ms(&row["responseQueueMs"])),
    ("SEND-MS", |row| ms(&row["sendMs"])),
];

const CLIENTS: [Column; 14] = [
    ("NODE", |row| text(&row["nodeId"])),
    ("CLIENT-ID", client_id),
    ("PRINCIPAL", |row| text(&row["principal"])),
    ("HOST", |row| text(&row["host"])),
    ("SOFTWARE", |row| text(&row["software"])),
    ("VERSION", |row| text(&row["version"])),
    ("CONNECTIONS", |row| text(&row["connections"])),
    ("IN/S", |row| size(number(row, "bytesInRate") as u64)),
    ("OUT/S", |row| size(number(row, "bytesOutRate") as u64)),
    ("REQUESTS/S", |row| text(&row["requestRate"])),
    ("BYTES", |row| size((number(row, "bytesIn") + number(row, "bytesOut")) as u64)),
    ("REQUESTS", |row| text(&row["requests"])),
    ("SLOW", |row| text(&row["slowRequests"])),
    ("QUOTA", |row| {
        fullest_quota(row).map_or(NONE.into(), |(key, part)| format!("{:.0}% of {key}", 100.0 * part))
    }),
];

const NONE: &str = "-";

pub fn slow_requests(report: &Value, options: &Options) -> String {
    let mut parts = vec![stalls(report)];
    if number(report, "waitingCount") > 0.0 {
        parts.push(
            table(&WAITING, &report["waiting"])
                + &footer(report, "waiting", "waitingCount", "waiting requests"),
        );
    }
    if number(report, "count") > 0.0 {
        parts.push(table(&CAUSES, &report["causes"]));
        parts.push(
            table(&REQUESTS, &report["requests"]) + &footer(report, "requests", "count", "slow requests"),
        );
    }
    parts.retain(|part| !part.is_empty());
    if parts.is_empty() {
        let cause = options.cause.map_or_default(|it| format!(" with the cause {it}"));
        let period = if options.last_s.is_some() { " in this period" } else { "" };
        return format!("No slow requests{cause} on {}{period}.\n", nodes(report));
    }
    parts.join("\n")
}

pub fn clients(report: &Value) -> String {
    table(&CLIENTS, &report["clients"]) + &footer(report, "clients", "count", "clients")
}

/// A line for each alert of a watchdog, and for each core that has not listed its requests.
fn stalls(report: &Value) -> String {
    let rows = |list: &str| report[list].as_array().into_iter().flatten();
    let stuck = rows("stuck").map(|row| {
        (row, format!("the watchdog reports that {} is stuck. See docs/sick-nodes.md.", text(&row["name"])))
    });
    let silent = rows("silent").map(|row| {
        let [core, cause, culprit] = ["core", "cause", "culprit"].map(|field| text(&row[field]));
        let what = match row["blockedMs"].as_f64() {
            Some(ms) => {
                format!("shard {core} has been blocked for {ms:.0} ms ({cause}: {culprit}). Its requests are")
            }
            None => format!("core {core} did not respond. Its requests may be"),
        };
        (row, what + " waiting, and cannot be listed.")
    });
    let mut lines = String::new();
    for (row, sentence) in stuck.chain(silent) {
        let _ = writeln!(lines, "Node {}: {}", text(&row["nodeId"]), visible(&sentence));
    }
    lines
}

fn footer(report: &Value, list: &str, count: &str, things: &str) -> String {
    let shown = report[list].as_array().map_or(0, Vec::len);
    format!("\n{shown} of {} {things} on {}.\n", report[count], nodes(report))
}

fn nodes(report: &Value) -> String {
    let ids: Vec<String> = report["nodes"].as_array().into_iter().flatten().map(text).collect();
    format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "))
}

fn table(columns: &[Column], rows: &Value) -> String {
    let mut lines: Vec<Vec<String>> =
        vec![columns.iter().map(|(heading, _)| (*heading).to_owned()).collect()];
    for row in rows.as_array().into_iter().flatten() {
        lines.push(columns.iter().map(|(_, cell)| visible(&cell(row))).collect());
    }
    let width = |index: usize| lines.iter().map(|line| line[index].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    let mut text = String::new();
    for line in &lines {
        for (cell, width) in line.iter().zip(&widths) {
            let _ = write!(text, "{cell}{}  ", " ".repeat(width - cell.chars().count()));
        }
        text.truncate(text.trim_end().len());
        text.push('\n');
    }
    text
}

fn partition(request: &Value) -> String {
    request["topic"].as_str().map_or(NONE.into(), |topic| format!("{topic}-{}", request["partition"]))
}

fn client_id(client: &Value) -> String {
    let id = if client["clientId"].is_null() { "(hidden)".into() } else { text(&client["clientId"]) };
    if client["isFollower"] == true { id + " (follower)" } else { id }
}

fn text(value: &Value) -> String {
    match value {
        Value::String(text) if !text.is_empty() => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => NONE.to_owned(),
    }
}

fn ms(value: &Value) -> String {
    value.as_f64().map_or(NONE.to_owned(), |ms| format!("{ms:.0}"))
}
