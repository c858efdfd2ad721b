//! The tables of `corelog slow-requests` and `corelog clients`.
//!
//! Invariant: every cell is escaped, since clients choose their own names.

use super::Options;
use super::report::{Clients, Coverage, OfNode, SlowRequests, fullest_quota};
use crate::output::visible;
use console::api::latency::{CauseSummary, Client, SilentCore, SlowRequest, WaitingRequest};
use std::fmt::Write as _;
use tools::cli::numbers::size;

/// A heading, and the cell of a row.
type Column<Row> = (&'static str, fn(&OfNode<Row>) -> String);

const CAUSES: [Column<CauseSummary>; 5] = [
    ("NODE", |it| it.node_id.to_string()),
    ("CAUSE", |it| text(&it.row.cause)),
    ("REQUESTS", |it| it.row.count.to_string()),
    ("WORST-MS", |it| it.row.worst_ms.map_or(NONE.to_owned(), ms)),
    ("CULPRIT", |it| optional(it.row.culprit.as_deref())),
];

const WAITING: [Column<WaitingRequest>; 9] = [
    ("NODE", |it| it.node_id.to_string()),
    ("API", |it| text(&it.row.api)),
    ("WAITING-MS", |it| ms(it.row.delay_ms)),
    ("CAUSE", |it| text(&it.row.cause)),
    ("CULPRIT", |it| text(&it.row.culprit)),
    ("PARTITION", |it| partition(&it.row)),
    ("CLIENT-ID", |it| optional(it.row.client_id.as_deref())),
    ("PRINCIPAL", |it| optional(it.row.principal.as_deref())),
    ("ADDRESS", |it| optional(it.row.address.as_deref())),
];

const REQUESTS: [Column<SlowRequest>; 16] = [
    ("TIME", |it| kafka_client::calendar::log_time(it.row.time)),
    ("NODE", |it| it.node_id.to_string()),
    ("API", |it| text(&it.row.request.api)),
    ("TOTAL-MS", |it| ms(it.row.total_ms)),
    ("CAUSE", |it| text(&it.row.request.cause)),
    ("CULPRIT", |it| text(&it.row.request.culprit)),
    ("PARTITION", |it| partition(&it.row.request)),
    ("CLIENT-ID", |it| optional(it.row.request.client_id.as_deref())),
    ("PRINCIPAL", |it| optional(it.row.request.principal.as_deref())),
    ("ADDRESS", |it| optional(it.row.request.address.as_deref())),
    ("QUEUE-MS", |it| ms(it.row.queue_ms)),
    ("LOCAL-MS", |it| ms(it.row.local_ms)),
    ("REMOTE-MS", |it| ms(it.row.remote_ms)),
    ("THROTTLE-MS", |it| ms(it.row.throttle_ms)),
    ("RESPONSE-QUEUE-MS", |it| ms(it.row.response_queue_ms)),
    ("SEND-MS", |it| ms(it.row.send_ms)),
];

const CLIENTS: [Column<Client>; 14] = [
    ("NODE", |it| it.node_id.to_string()),
    ("CLIENT-ID", |it| client_id(&it.row)),
    ("PRINCIPAL", |it| optional(it.row.principal.as_deref())),
    ("HOST", |it| optional(it.row.host.as_deref())),
    ("SOFTWARE", |it| text(&it.row.software)),
    ("VERSION", |it| text(&it.row.version)),
    ("CONNECTIONS", |it| it.row.connections.to_string()),
    ("IN/S", |it| size(it.row.bytes_in_rate as u64)),
    ("OUT/S", |it| size(it.row.bytes_out_rate as u64)),
    ("REQUESTS/S", |it| format!("{:.1}", it.row.request_rate)),
    ("BYTES", |it| size(it.row.bytes_in.saturating_add(it.row.bytes_out))),
    ("REQUESTS", |it| it.row.requests.to_string()),
    ("SLOW", |it| it.row.slow_requests.to_string()),
    ("QUOTA", |it| {
        fullest_quota(&it.row).map_or(NONE.into(), |(key, part)| format!("{:.0}% of {key}", 100.0 * part))
    }),
];

const NONE: &str = "-";

pub fn slow_requests(report: &SlowRequests, options: &Options) -> String {
    let nodes = nodes(&report.coverage);
    // Of the requests that a node has only counted, it cannot tell which match.
    let kept = if options.has_filters() { "kept " } else { "" };
    let mut parts = vec![stalls(report)];
    if report.waiting_count > 0 {
        let footer =
            format!("{} of {} waiting requests on {nodes}", report.waiting.len(), report.waiting_count);
        parts.push(format!("{}\n{footer}.\n", table(&WAITING, &report.waiting)));
    }
    if report.count > 0 {
        let footer = format!("{} of {} {kept}slow requests on {nodes}", report.requests.len(), report.count);
        parts.push(table(&CAUSES, &report.causes));
        parts.push(format!("{}\n{footer}.\n", table(&REQUESTS, &report.requests)));
    }
    parts.retain(|part| !part.is_empty());
    if parts.is_empty() {
        let cause = options.cause.map_or_default(|it| format!(" with the cause {it}"));
        let filters =
            String::from_iter(options.filters().map(|(name, value)| format!(" --{name} {}", visible(value))));
        let with = if filters.is_empty() {
            ""
        } else if cause.is_empty() {
            " with"
        } else {
            " and"
        };
        let period = if options.last_s.is_some() { " in this period" } else { "" };
        return format!("No {kept}slow requests{cause}{with}{filters} on {nodes}{period}.\n");
    }
    parts.join("\n")
}

pub fn clients(report: &Clients) -> String {
    let footer =
        format!("{} of {} clients on {}", report.clients.len(), report.count, nodes(&report.coverage));
    format!("{}\n{footer}.\n", table(&CLIENTS, &report.clients))
}

/// A line for each alert of a watchdog, and for each core that has not listed its requests.
fn stalls(report: &SlowRequests) -> String {
    let stuck = report.stuck.iter().map(|it| {
        (
            it.node_id,
            format!("the watchdog reports that {} is stuck. See docs/failures/sick-nodes.md.", it.row.name),
        )
    });
    let silent = report.silent.iter().map(|it| {
        let SilentCore { core, cause, culprit, blocked_ms } = &it.row;
        let what = match blocked_ms {
            Some(ms) => {
                format!("shard {core} has been blocked for {ms:.0} ms ({cause}: {culprit}). Its requests are")
            }
            None => format!("core {core} did not respond. Its requests may be"),
        };
        (it.node_id, what + " waiting, and cannot be listed.")
    });
    let mut lines = String::new();
    for (node_id, sentence) in stuck.chain(silent) {
        let _ = writeln!(lines, "Node {node_id}: {}", visible(&sentence));
    }
    lines
}

fn nodes(coverage: &Coverage) -> String {
    let ids: Vec<String> = coverage.nodes.iter().map(i32::to_string).collect();
    format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "))
}

fn table<Row>(columns: &[Column<Row>], rows: &[OfNode<Row>]) -> String {
    let mut lines: Vec<Vec<String>> =
        vec![columns.iter().map(|(heading, _)| (*heading).to_owned()).collect()];
    for row in rows {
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

fn partition(request: &WaitingRequest) -> String {
    let both = request.topic.as_ref().zip(request.partition);
    both.map_or(NONE.into(), |(topic, index)| format!("{topic}-{index}"))
}

fn client_id(client: &Client) -> String {
    let id = client.client_id.as_deref().map_or("(hidden)".into(), text);
    if client.is_follower { id + " (follower)" } else { id }
}

fn optional(cell: Option<&str>) -> String {
    text(cell.unwrap_or_default())
}

fn text(cell: &str) -> String {
    if cell.is_empty() { NONE } else { cell }.to_owned()
}

fn ms(ms: f64) -> String {
    format!("{ms:.0}")
}
