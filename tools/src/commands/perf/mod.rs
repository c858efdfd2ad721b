//! The performance tools: producer throughput, consumer throughput and end-to-end latency.

pub mod consumer;
mod dates;
pub mod latency;
pub mod producer;
pub mod share_consumer;
mod stats;

use std::io::{self, Write};

/// Prints client metrics under Kafka's names, sorted by name.
fn print_metrics(rows: &[(&str, f64)], group: &str, client_id: &str, out: &mut dyn Write) -> io::Result<()> {
    let mut rows: Vec<(String, f64)> = rows
        .iter()
        .map(|&(name, value)| (format!("{group}:{name}:{{client-id={client_id}}}"), value))
        .collect();
    rows.sort_by(|a, b| a.0.cmp(&b.0));
    let width = rows.iter().map(|row| row.0.len()).max().unwrap_or_default();
    writeln!(out, "\n{:width$}   Value", "Metric Name")?;
    for (name, value) in rows {
        writeln!(out, "{name:width$} : {value:.3}")?;
    }
    Ok(())
}
