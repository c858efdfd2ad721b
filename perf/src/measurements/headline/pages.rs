//! Renders a headline result: the comparison for users, the goals, the plot, and the list of all rounds.

use std::fmt::{self, Write};
use std::fs;
use std::io;
use std::path::Path;

use serde_json::Value;

use super::goals::{self, BYTES, FETCH, GOALS, Goal, GoalResult, KEYED_GOALS, NO_GOAL, P99, P999, Reference};
use super::results::baseline_key;
use super::{ROWS, Row, plot};
use crate::rig::baseline::COMPILER_PERCENT_MAX;
use crate::rig::pauses::HOSTS_NOTE;
use crate::rig::report::{Bound, HELD_PERCENT_MIN};
use crate::rig::results::{Results, number};
use crate::rig::servers::KAFKA_ZGC;
use crate::rig::table::{Table, cells, text};

pub const ROUNDS_MIN: usize = 3;

/// Renders the table of goals, with the probe, the warm-ups and any failures.
#[must_use]
pub fn figures(results: &Results) -> String {
    text(|out| put_figures(out, results))
}

/// Writes the plot, the goals and all rounds beside the JSON `file`.
pub fn save(results: &Results, file: &Path) -> io::Result<()> {
    fs::write(file.with_extension("svg"), text(|out| plot::put_svg(out, &against_kafka(results))))?;
    fs::write(file.with_extension("md"), text(|out| put_rounds(out, results)))
}

/// Puts external text into a code span, in which Markdown and HTML have no effect.
pub(crate) fn quoted(text: &str) -> String {
    format!("`{}`", text.replace('`', "'").replace(['\n', '\r'], " "))
}

fn against_kafka(results: &Results) -> Vec<GoalResult> {
    let goals =
        KEYED_GOALS.into_iter().chain(GOALS).map(|goal| if goal.row == Row::Fetch { FETCH } else { goal });
    // That p99 depends on the file system, so it appears only beside the others, in `file_systems`.
    let is_compared =
        |goal: &Goal| goal.reference == Reference::Kafka && (goal.row, goal.quantity) != (Row::Steady, P99.0);
    goals.filter(is_compared).map(|goal| goal.evaluate(&results.best_for_kafka(goal))).collect()
}

fn ratio_of(result: &GoalResult) -> String {
    result.ratio().map_or(String::new(), |ratio| goals::ratio(ratio) + &result.marks())
}

fn put_footnotes(out: &mut String, goal_results: &[GoalResult]) -> fmt::Result {
    let cold = format!(
        "† Kafka's JIT compiler used {COMPILER_PERCENT_MAX} % of a core or more in these rounds, which favours Corelog."
    );
    let limited = "‡ The clients or the machine were the limit, or a backlog built up, which lengthens a tail and caps a CPU figure.";
    let marks: String = goal_results.iter().map(ratio_of).collect();
    let is_used = |note: &&str| note.chars().next().is_some_and(|mark| marks.contains(mark));
    let notes: Vec<&str> = [&cold, limited, HOSTS_NOTE].into_iter().filter(is_used).collect();
    if notes.is_empty() { Ok(()) } else { writeln!(out, "\n{}", notes.join("\n")) }
}

fn put_figures(out: &mut String, results: &Results) -> fmt::Result {
    let goals = GOALS
        .into_iter()
        .flat_map(|goal| (goal.row == Row::Fetch).then_some(FETCH).into_iter().chain([goal]));
    let goal_results: Vec<GoalResult> = goals.map(|goal| goal.evaluate(results)).collect();
    put_goals(out, &goal_results)?;
    put_conditions(out, results, &ROWS)
}

pub(super) fn put_goals(out: &mut String, goal_results: &[GoalResult]) -> fmt::Result {
    let mut table =
        Table::begin(out, cells!["Workload", "Corelog", "Compared with", "Ratio", "Goal", "Result"]);
    let mut title = "";
    for result in goal_results {
        let (goal, [own, other]) = (result.goal, result.figures());
        let absence = result.mismatch.map_or("not measured".to_owned(), |why| format!("not compared: {why}"));
        let mut verdict = match result.is_met() {
            Some(true) => "met",
            Some(false) if result.are_hosts()[0] => "**missed**, the host's",
            Some(false) => "**missed**",
            None if result.ratio().is_some() => "",
            None if result.is_skipped => "skipped",
            None => &absence,
        }
        .to_owned();
        if result.is_met().is_some() && result.rounds < ROUNDS_MIN {
            write!(verdict, " ({} of {ROUNDS_MIN} rounds)", result.rounds)?;
        }
        let bound = if matches!(goal.bound, Bound::AtLeast(_)) { "≥" } else { "≤" };
        let limit = goal.limit().map_or(String::new(), |limit| format!("{bound} {}", goals::ratio(limit)));
        let is_repeated = std::mem::replace(&mut title, goal.title) == goal.title;
        let (title, own) = if is_repeated { ("", "") } else { (goal.title, own.as_str()) };
        let other = format!("{}{}{other}", goal.reference_name(), if other.is_empty() { "" } else { ": " });
        table.push(cells![title, own, other, ratio_of(result), limit, verdict]);
    }
    put_footnotes(out, goal_results)
}

pub(super) fn put_conditions(out: &mut String, results: &Results, rows: &[Row]) -> fmt::Result {
    let word = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let machine = |row: &Value| {
        let machine = &row["environment"];
        let [cpus, cpu, filesystem, kernel] =
            ["cpus", "cpu", "filesystem", "kernel"].map(|key| word(&machine[key]));
        let gib = machine["memory_mib"].as_f64()? / 1024.0;
        Some(format!("{cpus} CPUs ({cpu}), {gib:.0} GiB of memory, {filesystem}, Linux {kernel}"))
    };
    writeln!(out)?;
    for (rows, machine) in grouped(results, rows, machine) {
        writeln!(out, "- Machine for {rows}: {machine}.")?;
    }
    if let Some(note) = results.0["note"].as_str() {
        writeln!(out, "- Note: {}", quoted(note))?;
    }
    for (rows, version) in grouped(results, rows, |row| row["corelog"].as_str().map(quoted)) {
        writeln!(out, "- Binary for {rows}: {version}.")?;
    }
    for (has_zgc, title) in [(false, "Kafka's warm-up"), (true, "The warm-up of Kafka with ZGC")] {
        let warm_up = |row: &Value| {
            let warm_up = &row[baseline_key(has_zgc)]["warm_ups"][0];
            let (seconds, percent) = (warm_up["seconds"].as_f64()?, warm_up["compiler_percent"].as_f64()?);
            let cap = if warm_up["hit_cap"] == true { ", **ended by the time limit**" } else { "" };
            Some(format!("{seconds:.0} s ({percent:.1} %{cap})"))
        };
        let warm_ups: Vec<_> =
            grouped(results, rows, warm_up).into_iter().map(|(rows, it)| format!("{rows} {it}")).collect();
        if !warm_ups.is_empty() {
            writeln!(
                out,
                "- {title}, and its compiler's share of a core in the last pass: {}.",
                warm_ups.join("; ")
            )?;
        }
    }
    for row in [Row::Steady, Row::Ext4, Row::Xfs, Row::Cold, Row::Replicated] {
        for server in ["corelog", "kafka"] {
            if let Some(rate) =
                results.median(row, &format!("{server}.requests_per_s")).filter(|rate| *rate < 990.0)
            {
                writeln!(
                    out,
                    "- `{}`: {server} held only {rate:.0} of 1,000 requests a second.",
                    row.name()
                )?;
            }
        }
    }
    for row in rows.iter().filter(|row| row.neighbour().is_some()) {
        for side in ["corelog", "kafka", KAFKA_ZGC] {
            if let Some(held) =
                results.median(row, &format!("{side}.held_percent")).filter(|held| *held < HELD_PERCENT_MIN)
            {
                writeln!(
                    out,
                    "- `{row}`: {side} held only {held:.0} % of the small produces, so its latencies grow with the round."
                )?;
            }
        }
    }
    for &row in rows {
        results.notes(row).try_for_each(|note| writeln!(out, "- `{}`: {}", row.name(), quoted(note)))?;
    }
    Ok(())
}

/// Groups the rows by description. Returns each group's row names and its description.
fn grouped(
    results: &Results,
    rows: &[Row],
    describe: impl Fn(&Value) -> Option<String>,
) -> Vec<(String, String)> {
    let groups = group(rows.iter().filter_map(|row| Some((format!("`{row}`"), describe(results.row(row))?))));
    let measured_count = rows.iter().filter(|row| !results.row(row).is_null()).count();
    let list = |names: Vec<String>| {
        if names.len() == measured_count { "all rows".to_owned() } else { names.join(", ") }
    };
    groups.into_iter().map(|(names, description)| (list(names), description)).collect()
}

/// Returns each description, in the order of its first use, with the names that have it.
pub(crate) fn group(named: impl Iterator<Item = (String, String)>) -> Vec<(Vec<String>, String)> {
    let mut groups: Vec<(Vec<String>, String)> = Vec::new();
    for (name, description) in named {
        match groups.iter_mut().find(|(_, known)| *known == description) {
            Some((names, _)) if names.contains(&name) => {}
            Some((names, _)) => names.push(name),
            None => groups.push((vec![name], description)),
        }
    }
    groups
}

/// The rows of [`comparison`].
pub(crate) fn compared_rows() -> impl Iterator<Item = Row> {
    against_kafka(&Results::default()).into_iter().map(|result| result.goal.row)
}

/// Corelog's and Kafka's figures in one line of [`comparison`], or their throughput on XFS, for a table
/// without footnotes. A Kafka that was still compiling needs none if a warmed one was further behind
/// Corelog in another take.
pub(crate) fn plain_pair(results: &Results, row: Row, quantity: &str) -> Option<[f64; 2]> {
    let on_xfs = highest_throughput(Row::SaturatedXfs);
    let mut lines = against_kafka(results);
    lines.push(on_xfs.evaluate(&results.best_for_kafka(on_xfs)));
    let best = lines.into_iter().find(|it| (it.goal.row, it.goal.quantity) == (row, quantity))?;
    let mut takes = results.takes(best.goal).map(|take| best.goal.evaluate(&take));
    best.pair().filter(|_| takes.any(|take| take.pair().is_some() && !take.is_kafka_cold))
}

/// Compares a saturated row with the Kafka that ran on the same file system.
fn highest_throughput(row: Row) -> Goal {
    goals::goal("", row, BYTES, Reference::KafkaIn(Row::Saturated), Bound::AtLeast(NO_GOAL))
}

/// Renders the table for users, which has the plot's ratios.
pub(crate) fn comparison(results: &Results) -> String {
    let mut goal_results = against_kafka(results);
    goal_results.retain(|result| result.ratio().is_some());
    text(|out| {
        let mut table = Table::begin(out, cells!["Workload", "Corelog", "Kafka", "Times better"]);
        for result in &goal_results {
            let Some((_, label)) = result.times_better() else { continue };
            let [own, other] = result.short_figures();
            table.push(cells![result.goal.title, own, other, label]);
        }
        put_footnotes(out, &goal_results)
    })
}

/// Renders the two loads of three replicas on each file system.
pub(crate) fn file_systems(results: &Results) -> String {
    let filesystem = |row| results.row(row)["environment"]["filesystem"].as_str().unwrap_or("disk");
    let lines = |rows: [Row; 3]| {
        let own = format!("The machine's own {}", filesystem(rows[0]));
        [own, "A new ext4 with a journal".to_owned(), "A new XFS".to_owned()].into_iter().zip(rows)
    };
    let goal = |row, quantity, kafka_row, bound| {
        goals::goal("", row, quantity, Reference::KafkaIn(kafka_row), bound)
    };
    let cells_of = |result: GoalResult| {
        let [own, other] = result.figures();
        [own, if result.is_kafka_cold { other + " †" } else { other }]
    };
    let mut out = String::new();
    let mut table = Table::begin(&mut out, cells!["Produce p99 at 16 MB/s", "Corelog", "Kafka"]);
    for (title, row) in lines([Row::Steady, Row::Ext4, Row::Xfs]) {
        let p99 = goal(row, P99, Row::Steady, Bound::AtMost(NO_GOAL));
        let [own, other] = cells_of(p99.evaluate(&results.best_for_kafka(p99)));
        table.push(cells![title, own, other]);
    }
    out.push('\n');
    let header = cells!["Highest throughput", "Corelog", "Kafka", "Corelog's p99.9 at that rate"];
    let mut table = Table::begin(&mut out, header);
    for (title, row) in lines([Row::Saturated, Row::SaturatedExt4, Row::SaturatedXfs]) {
        let throughput = highest_throughput(row);
        let take = results.best_for_kafka(throughput);
        let [own, other] = cells_of(throughput.evaluate(&take));
        let [tail, _] = cells_of(goal(row, P999, Row::Saturated, Bound::AtMost(NO_GOAL)).evaluate(&take));
        table.push(cells![title, own, other, tail]);
    }
    out
}

fn put_rounds(out: &mut String, results: &Results) -> fmt::Result {
    writeln!(out, "# Headline figures\n\n[The method](../README.md#method). The goals compare medians.\n")?;
    writeln!(out, "![How many times better than Kafka Corelog is in each workload](headline.svg)\n")?;
    put_figures(out, results)?;
    for row in ROWS {
        let Some(series) = results.row(row)["series"].as_object() else { continue };
        writeln!(out, "\n## {}\n", row.name())?;
        if let Some(tuning) = results.row(row)["baseline"]["tuning"].as_array().filter(|it| !it.is_empty()) {
            let settings: Vec<_> = tuning.iter().filter_map(Value::as_str).map(quoted).collect();
            writeln!(out, "Both brokers have {}.\n", settings.join(", "))?;
        }
        let mut table = Table::begin(out, cells!["Server and quantity", "Rounds"]);
        for name in series.keys() {
            let values: Vec<String> = results.values(row, name).into_iter().map(number).collect();
            table.push(cells![quoted(name), values.join("; ")]);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::measurements::pairing::ZGC_IN_DATA_FOLDER;

    fn results() -> Results {
        let mut results = Results::default();
        let series: [(Row, &str, &[f64]); 15] = [
            (Row::Steady, "corelog.p99_ms", &[2.0, 90.0, 3.0]),
            (Row::Steady, "corelog.p50_ms", &[0.5; 3]),
            (Row::Steady, "corelog.probe_p99_ms", &[1.5; 3]),
            (Row::Steady, "kafka.p99_ms", &[600.0; 3]),
            (Row::Steady, "kafka.requests_per_s", &[950.0; 3]),
            (Row::Ext4, "corelog.p99_ms", &[12.0]),
            (Row::Paced, "corelog.p99_ms", &[3.0; 3]),
            (Row::Paced, "corelog.probe_p99_ms", &[1.5; 3]),
            (Row::Paced, "kafka.p99_ms", &[600.0; 3]),
            (Row::Large, "corelog.mb_per_s", &[1200.0; 3]),
            (Row::Large, "kafka.mb_per_s", &[400.0; 3]),
            (Row::Large, "kafka.compiler_percent", &[9.0; 3]),
            (Row::Large, "bare.mb_per_s", &[1250.0; 3]),
            (Row::Cold, "corelog.read_mb_per_s", &[500.0]),
            (Row::Cold, "kafka.read_mb_per_s", &[1000.0; 3]),
        ];
        for (row, name, values) in series {
            values.iter().for_each(|value| results.add(row, name, *value));
        }
        results.row_mut(Row::Large)["baseline"] =
            json!({ "warm_ups": [{ "seconds": 140.0, "compiler_percent": 12.0, "hit_cap": true }] });
        results.row_mut(Row::Xfs)["state"] = json!("skipped");
        results.note(Row::Xfs, "no `mkfs.xfs`\n<b>");
        results
    }

    #[test]
    fn goals_table_has_each_verdict_and_its_caveats() {
        let text = figures(&results());
        for expected in [
            "| Three replicas, 16 MB/s for 5 minutes: p99 | 3 ms§ (probe 1.5 ms) | Kafka: 600 ms | 1/200 § | ≤ 1/100 | met |\n\
             |  |  | own p50: 0.5 ms | 6 § | ≤ 4 | **missed**, the host's |",
            "| 12 ms | Kafka |  | ≤ 1/100 | not compared: Kafka ran on another file system |",
            "on XFS: p99 |  | Kafka |  | ≤ 1/100 | skipped |",
            "| 500 MB/s | Kafka: 1,000 MB/s | 0.5 | ≥ 1.3 | **missed** (1 of 3 rounds) |",
            "| 1,200 MB/s | Kafka: 400 MB/s | 3 † |  |  |\n\
             |  |  | bare: 1,250 MB/s | 0.96 | ≥ 0.95 | met |",
            "| Compaction, per core |  | Kafka |  | ≥ 2.5 | not measured |",
            "† Kafka's JIT compiler used 5 % of a core or more",
            HOSTS_NOTE,
            "in the last pass: `large` 140 s (12.0 %, **ended by the time limit**).",
            "- `steady`: kafka held only 950 of 1,000 requests a second.",
            "- `xfs`: `no 'mkfs.xfs' <b>`\n",
        ] {
            assert!(text.contains(expected), "{expected}\n\n{text}");
        }
    }

    #[test]
    fn plot_has_a_bar_for_each_ratio_also_where_kafka_is_ahead() {
        let svg = text(|out| plot::put_svg(out, &against_kafka(&results())));
        assert_eq!(svg.matches("height=\"16\"").count(), 3, "{svg}");
        for expected in
            [">200 §</text>", ">3 †</text>", ">0.5</text>", "<rect x=\"330.0\" y=\"115\" width=\"48.6\""]
        {
            assert!(svg.contains(expected), "{expected}\n\n{svg}");
        }
        let empty = text(|out| plot::put_svg(out, &against_kafka(&Results::default())));
        assert!(empty.ends_with("</svg>\n") && !empty.contains("NaN"), "{empty}");
    }

    #[test]
    fn comparison_table_has_the_rows_and_ratios_of_the_plot() {
        let table = comparison(&results());
        let svg = text(|out| plot::put_svg(out, &against_kafka(&results())));
        let lines = table.lines().skip(2).take_while(|line| !line.is_empty());
        let rows: Vec<Vec<&str>> = lines.map(|line| line.split('|').map(str::trim).collect()).collect();
        assert_eq!(rows.iter().map(|row| row[4]).collect::<Vec<_>>(), ["200 §", "3 †", "0.5"]);
        for cell in rows.iter().flat_map(|row| [row[1], row[4]]) {
            assert!(svg.contains(&format!(">{cell}</text>")), "{cell}");
        }
    }

    #[test]
    fn each_figure_is_compared_with_the_better_kafka_on_its_file_system() {
        let mut results = Results::default();
        for (side, p99, rate) in [("corelog", 40.0, 600.0), ("kafka", 80.0, 200.0), (KAFKA_ZGC, 60.0, 150.0)]
        {
            results.add_round(Row::Cold, side, &[("p99_ms", p99), ("read_mb_per_s", rate)]);
        }
        assert!(comparison(&results).contains("readers: p99 | 40 ms | 80 ms | 2 |"));
        results.row_mut(Row::Cold)[ZGC_IN_DATA_FOLDER] = json!(true);
        let table = comparison(&results);
        for expected in ["throughput | 600 MB/s | 200 MB/s | 3 |", "p99 | 40 ms | 60 ms with ZGC | 1.5 |"] {
            assert!(table.contains(expected), "{expected}\n\n{table}");
        }
    }

    #[test]
    fn latencies_behind_a_backlog_or_at_different_rates_reach_no_table() {
        let mut results = Results::default();
        for (side, ms, held, rate) in [("corelog", 0.2, 100.0, 4000.0), ("kafka", 1120.0, 35.0, 1700.0)] {
            results.add_round(Row::Requests, side, &[("p50_ms", ms), ("held_percent", held)]);
            results.add_round(Row::Saturated, side, &[("p999_ms", ms), ("requests_per_s", rate)]);
        }
        let pages = comparison(&results) + &file_systems(&results) + &figures(&results);
        assert!(!pages.contains("1,120"), "{pages}");
        for expected in
            ["| 100 % | 35 % |", "not compared: a rate was not held", "not compared: the rates differ"]
        {
            assert!(pages.contains(expected), "{expected}\n\n{pages}");
        }
        assert_eq!(plain_pair(&results, Row::Requests, "p50_ms"), None);
    }

    #[test]
    fn each_file_system_has_a_line_with_the_kafka_that_ran_on_it() {
        let mut results = results();
        results.add(Row::Steady, "kafka-zgc.p99_ms", 36.0);
        results.add(Row::Xfs, "corelog.p99_ms", 0.7);
        let expected =
            "| 600 ms |\n| A new ext4 with a journal | 12 ms |  |\n| A new XFS | 0.7 ms | 36 ms with ZGC |";
        assert!(file_systems(&results).contains(expected), "{}", file_systems(&results));
    }

    #[test]
    fn table_without_footnotes_gets_no_figure_of_a_kafka_that_was_still_compiling() {
        assert_eq!(plain_pair(&results(), Row::Large, "mb_per_s"), None);
        assert_eq!(plain_pair(&results(), Row::Cold, "read_mb_per_s"), Some([500.0, 1000.0]));
    }

    #[test]
    fn complete_keyed_rows_come_first_in_the_comparison() {
        let mut keyed = Results::default();
        for (row, state) in [(Row::Keyed, "failed"), (Row::Busy, "done")] {
            keyed.add(row, "corelog.p99_ms", 10.0);
            keyed.add(row, "kafka.p99_ms", 500.0);
            keyed.row_mut(row)["state"] = json!(state);
        }
        let table = comparison(&results().with_keyed(&keyed));
        assert_eq!(
            table.lines().nth(2),
            Some("| Keyed, 10,000 a second: end-to-end p99 | 10 ms | 500 ms | 50 |")
        );
    }

    #[test]
    fn rows_keep_their_machine_when_others_are_retaken_on_another() {
        let machine = |cpu: &str| json!({ "cpu": cpu, "cpus": 2, "memory_mib": 1024 });
        let series = json!({ "corelog.p99_ms": [1.0], "kafka.p99_ms": [8.0] });
        let rows = json!({ "steady": { "series": series, "notes": [] } });
        let file = std::env::temp_dir().join(format!("headline-machines-{}.json", std::process::id()));
        Results(json!({ "environment": machine("Old"), "rows": rows })).write(&file).unwrap();
        let mut results = Results::read(&file).unwrap();
        fs::remove_file(file).unwrap();
        results.0["environment"] = machine("New(R)");
        for row in [Row::Cold, Row::Xfs] {
            results.reset(row);
            results.add(row, "corelog.p99_ms", 2.0);
        }
        results.add(Row::Cold, "kafka.p99_ms", 6.0);
        assert_eq!(
            [Row::Steady, Row::Cold].map(|row| results.cpus(row).unwrap()),
            ["2 CPUs (Old)", "2 CPUs (New)"]
        );
        let pages = figures(&results) + &comparison(&results);
        for expected in [
            "- Machine for `steady`: 2 CPUs (Old)",
            "- Machine for `cold`, `xfs`: 2 CPUs (New(R))",
            "| 1 ms | Kafka: 8 ms | 0.125 |",
            "| 2 ms | 6 ms | 3 |",
            "on XFS: p99 | 2 ms | Kafka |  | ≤ 1/100 | not compared: Kafka ran on another machine |",
        ] {
            assert!(pages.contains(expected), "{expected}\n\n{pages}");
        }
    }
}
