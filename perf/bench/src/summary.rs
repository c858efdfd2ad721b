//! The table of figures that the terminal and the page both show, with one column for each run.

use crate::latency::{self, Latency};
use crate::result::{PERCENTILES, Run};
use crate::target::SOFTWARE;
use crate::{compare, visible};
use std::fmt::Write as _;

/// A heading and one cell for each run.
pub type Row = (String, Vec<String>);

pub fn rows(runs: &[Run]) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut row = |heading: &str, cell: &dyn Fn(&Run) -> String| {
        rows.push((heading.to_owned(), runs.iter().map(cell).collect()))
    };
    // Every later run also shows its ratio to the first.
    let compared =
        |run: &Run, figure: &dyn Fn(&Run) -> Option<f64>, text: String| match (figure(run), figure(&runs[0]))
        {
            (Some(own), Some(base)) if base > 0.0 && !std::ptr::eq(run, &runs[0]) => {
                format!("{text} ({:.2}x)", own / base)
            }
            _ => text,
        };
    if runs.iter().any(|run| run.settings.contains_key(SOFTWARE)) {
        row("Brokers", &|run| run.settings.get(SOFTWARE).map_or("-".into(), |software| visible(software)));
    }
    if runs.iter().any(|run| run.ids.len() > 1) {
        row("Merged runs", &|run| run.ids.len().to_string());
    }
    row("Measured, s", &|run| format!("{:.0}", run.seconds));
    row("Target, records/s", &|run| {
        if run.target_rate == 0 { "maximum".into() } else { count(run.target_rate) }
    });
    for (index, verb) in [(0, "Published"), (2, "Consumed")] {
        row(&format!("{verb}, records/s"), &|run| {
            compared(run, &|run| Some(run.rates[index]), count(run.rates[index].round() as u64))
        });
        row(&format!("{verb}, MB/s"), &|run| format!("{:.2}", run.rates[index + 1] / 1e6));
    }
    for (kind, latency) in [("Publish", publish as fn(&Run) -> &Latency), ("End-to-end", end_to_end)] {
        for (name, at) in PERCENTILES {
            let figure = |run: &Run| latency(run).percentile_ms(at);
            row(&format!("{kind} {name}, ms"), &|run| compared(run, &figure, percentile(latency(run), at)));
        }
    }
    row("Acknowledged", &|run| count(run.check.acknowledged));
    row("Lost", &|run| if run.is_checked { count(run.check.lost) } else { "not checked".into() });
    row("Duplicates", &|run| if run.is_checked { count(run.check.duplicates) } else { "not checked".into() });
    rows
}

/// A percentile in milliseconds, with a `*` if it has too few samples.
pub fn percentile(latency: &Latency, at: f64) -> String {
    let is_unsure = (1..latency::samples_min(at)).contains(&latency.count());
    millis(latency.percentile_ms(at)) + if is_unsure { "*" } else { "" }
}

/// Explains the `*` of [`percentile`], if one of the cells has it.
pub fn footnote<'a>(mut cells: impl Iterator<Item = &'a String>) -> Option<&'static str> {
    cells
        .any(|cell| cell.starts_with(|c: char| c.is_ascii_digit()) && cell.contains('*'))
        .then_some("* Too few samples: p99 needs 1,000, p99.9 needs 10,000, and so on.")
}

pub fn publish(run: &Run) -> &Latency {
    &run.publish
}

pub fn end_to_end(run: &Run) -> &Latency {
    &run.end_to_end
}

/// One sentence or two on how the run ended and what the check found.
pub fn verdict(run: &Run) -> String {
    let check = run.check;
    let faults = [
        (check.lost, "lost"),
        (check.duplicates, "duplicated"),
        (check.unexpected, "not written by this run"),
        (check.unread, "acknowledged but not read in time"),
        (check.failed, "failed to send"),
        (check.pending, "without a response"),
    ];
    let faults: Vec<String> =
        faults.iter().filter(|(n, _)| *n > 0).map(|(n, what)| format!("{} {what}", count(*n))).collect();
    let ending = match &run.error {
        Some(error) => format!("Ended early ({error}). "),
        None if run.is_interrupted => "Interrupted. ".into(),
        None => String::new(),
    };
    match (faults.is_empty(), run.is_checked) {
        (false, _) => format!("{ending}Records: {}.", faults.join(", ")),
        (true, true) => format!("{ending}Every acknowledged record was consumed, and none was stored twice."),
        (true, false) => format!("{ending}The workload has no consumers, so loss was not checked."),
    }
}

pub fn text(runs: &[Run]) -> String {
    let mut table = vec![(String::new(), runs.iter().map(|run| visible(&run.label)).collect())];
    table.extend(rows(runs));
    let width = |column: usize| {
        table.iter().map(|(_, cells): &Row| cells[column].chars().count()).max().unwrap_or(0).min(80)
    };
    let mut text = String::new();
    for (heading, cells) in &table {
        let _ = write!(text, "{heading:22}");
        for (column, cell) in cells.iter().enumerate() {
            let _ = write!(text, "  {cell:>0$}", width(column));
        }
        text.push('\n');
    }
    text.extend(footnote(table.iter().flat_map(|(_, cells)| cells)).map(|note| format!("{note}\n")));
    let warnings = compare::warnings(runs);
    if !warnings.is_empty() {
        text.push('\n');
        text.extend(warnings.iter().map(|warning| format!("Warning: {}\n", visible(warning))));
    }
    for run in runs {
        let label = if runs.len() > 1 { format!("{}: ", run.label) } else { String::new() };
        let _ = writeln!(text, "\n{}", visible(&(label + &verdict(run))));
        text.extend(run.warnings.iter().map(|warning| format!("Warning: {}\n", visible(warning))));
    }
    text
}

/// Formats a count with commas as thousands separators.
pub fn count(number: u64) -> String {
    if number < 1000 { number.to_string() } else { format!("{},{:03}", count(number / 1000), number % 1000) }
}

/// Formats milliseconds with about three significant digits.
pub fn millis(ms: Option<f64>) -> String {
    match ms {
        None => "-".into(),
        Some(ms @ ..10.0) => format!("{ms:.2}"),
        Some(ms @ ..100.0) => format!("{ms:.1}"),
        Some(ms) => count(ms.round() as u64),
    }
}
