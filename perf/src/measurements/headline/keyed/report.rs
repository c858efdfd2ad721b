//! Renders a result of `perf keyed`, and decides whether the clients or the machine were the limit.

use std::fmt::Write;
use std::path::Path;
use std::{fs, io};

use super::ROWS;
use crate::measurements::headline::goals::{BUSY_CPU, GoalResult, KEYED_GOALS};
use crate::measurements::headline::{Row, pages};
use crate::rig::pairing::{BACKLOG_MS, FOREIGN_PERCENT_MAX};
use crate::rig::pauses;
use crate::rig::report::{HELD_PERCENT_MIN, Medium};
use crate::rig::results::{Results, number};
use crate::rig::servers::KAFKA_ZGC;
use crate::rig::table::{Table, cells, text};

const SIDES: [&str; 7] = ["corelog", "corelog.few", "baseline", "baseline.few", "kafka", KAFKA_ZGC, "bare"];
const SATURATED_PERCENT: f64 = 90.0;

/// Writes the JSON `file` with the goals, and the page beside it.
pub fn save(results: &Results, file: &Path) -> io::Result<()> {
    results.write(file)?;
    pages::save_goals(&evaluate_all(results), file)?;
    fs::write(file.with_extension("md"), render(results, Medium::Page))
}

/// The tables with the goals, for the terminal.
#[must_use]
pub fn markdown(results: &Results) -> String {
    render(results, Medium::Terminal)
}

fn evaluate_all(results: &Results) -> Vec<GoalResult> {
    let goals = KEYED_GOALS.into_iter().filter(|goal| !results.row(goal.row).is_null());
    goals.map(|goal| goal.evaluate_as_published(results)).collect()
}

pub(crate) fn render(results: &Results, medium: Medium) -> String {
    text(|out| {
        writeln!(out, "# Keyed records through real clients\n")?;
        match medium {
            Medium::Terminal => pages::put_goals(out, &evaluate_all(results))?,
            Medium::Page => {
                let (cpu, others) = KEYED_GOALS.split_at(3);
                pages::put_comparisons(out, results, [cpu, &[BUSY_CPU], others].concat().into_iter())?;
                writeln!(
                    out,
                    "\n{} A machine whose CPUs are all busy caps a CPU figure.",
                    pages::FAIR_PAIRS_NOTE
                )?;
            }
        }
        writeln!(
            out,
            "\nThat table has the take that is best for Kafka. Below are the medians of each take. `few` is the side with 1 shard or 12 partitions.\n"
        )?;
        let mut header = cells![
            "Row",
            "Side",
            "CPU, % of a core",
            "p50, ms",
            "p99, ms",
            "System calls a second",
            "Limit",
            "Round, s"
        ];
        header.extend((medium == Medium::Page).then(|| "Clients' CPU, % of a core".to_owned()));
        let mut table = Table::begin(out, header);
        let takes = ROWS.map(|row| (row, results.takes_of(row)));
        let takes = takes.iter().flat_map(|(row, takes)| takes.iter().enumerate().map(|take| (*row, take)));
        for ((row, (index, results)), side) in takes.flat_map(|take| SIDES.map(|side| (take, side))) {
            let shown = pages::shown_series(results, row);
            let figures = ["cpu_percent", "p50_ms", "p99_ms", "syscalls_per_s"].map(|quantity| {
                let series = format!("{side}.{quantity}");
                let is_shown = medium == Medium::Terminal || shown.contains(&series.as_str());
                let value = results.median(row, &series).filter(|_| is_shown)?;
                let before = series
                    .strip_prefix("corelog")
                    .and_then(|it| results.median(row, &format!("baseline{it}")));
                let change = before.map(|before| format!(" ({} of the baseline)", number(value / before)));
                Some(
                    number(value)
                        + &pauses::suffix(value, results.probe(row, &series), number)
                        + &change.unwrap_or_default(),
                )
            });
            if figures.iter().any(Option::is_some) {
                let [cpu, p50, p99, calls] = figures.map(Option::unwrap_or_default);
                let mut line = cells![
                    if index == 0 { row.name() } else { format!("{row}, earlier take {index}") },
                    side,
                    cpu,
                    p50,
                    p99,
                    calls,
                    limits(results, row, side).join("; "),
                    results.row(row)["seconds"].as_f64().map(number).unwrap_or_default()
                ];
                let clients = results.median(row, &format!("{side}.clients_cpu_percent"));
                line.extend((medium == Medium::Page).then(|| clients.map_or_default(number)));
                table.push(line);
            }
        }
        pages::put_conditions(out, results, &ROWS, medium)
    })
}

/// Returns the bottlenecks outside the brokers, in the clients or the machine, for one server's result in a
/// row.
pub(crate) fn limits(results: &Results, row: Row, side: &str) -> Vec<&'static str> {
    let median = |quantity: &str| results.median(row, &format!("{side}.{quantity}")).unwrap_or(f64::NAN);
    let limits = [
        (median("machine_percent") >= SATURATED_PERCENT, "machine: all CPUs busy"),
        (median("foreign_percent") >= FOREIGN_PERCENT_MAX, "machine: other work or steal time"),
        (median("clients_cpu_percent") >= SATURATED_PERCENT, "clients: a whole core busy"),
        (median("late_p99_ms") >= median("p99_ms") / 2.0, "clients: sent late"),
        (median("p50_ms") >= BACKLOG_MS, "a backlog: part of the work fell after the round"),
    ];
    let limits = limits.into_iter().filter(|_| ROWS.contains(&row));
    let backlog = (median("held_percent") < HELD_PERCENT_MIN, "a backlog: the rate was not held");
    limits.chain([backlog]).filter(|(applies, _)| *applies).map(|(_, it)| it).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_does_not_hold_the_rate_beside_a_flood_has_a_backlog() {
        let mut results = Results::default();
        results.add(Row::Requests, "kafka.held_percent", 44.0);
        results.add(Row::Requests, "corelog.held_percent", 100.0);
        assert_eq!(["kafka", "corelog"].map(|side| limits(&results, Row::Requests, side).len()), [1, 0]);
    }

    #[test]
    fn keyed_report_shows_the_baseline_and_the_bottleneck_of_each_run() {
        let mut results = Results::default();
        for (series, value) in [
            ("corelog.p99_ms", 8.0),
            ("corelog.late_p99_ms", 5.0),
            ("baseline.p99_ms", 16.0),
            ("baseline.late_p99_ms", 5.0),
            ("kafka.p99_ms", 160.0),
            ("kafka.machine_percent", 97.0),
            ("bare.p50_ms", 900.0),
        ] {
            results.add(Row::Keyed, series, value);
        }
        let text = markdown(&results);
        for expected in [
            "| 8 ms | Kafka: 160 ms | 1/20 ‡ |  | (1 of 3 rounds) |",
            "| 8 (0.5 of the baseline) |  | clients: sent late |",
            "| keyed | baseline |  |  | 16 |  |  |",
            "| 160 |  | machine: all CPUs busy |",
            "| 900 |  |  | a backlog: ",
        ] {
            assert!(text.contains(expected), "{expected}\n\n{text}");
        }
    }
}
