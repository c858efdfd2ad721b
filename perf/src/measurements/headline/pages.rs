//! Renders a headline result: the pairs for the summary, the comparisons, the plot, and all rounds.
//!
//! Invariants:
//! - The goals are on the terminal and in the JSON, and on no page.
//! - A page and the plot have a ratio to Kafka only for a fair pair.

use std::fmt::{self, Write};
use std::fs;
use std::io;
use std::path::Path;

use serde_json::{Value, json};

use super::goals::{self, BUSY_CPU, FETCH, GOALS, Goal, GoalResult, KEYED_GOALS, Reference};
use super::results::baseline_key;
use super::{ROWS, Row, plot};
use crate::rig::baseline::COMPILER_PERCENT_MAX;
use crate::rig::pairing::{self, Pair, ROUNDS_MIN, Shown, Side};
use crate::rig::pauses::{HOSTS_MARK, HOSTS_NOTE};
use crate::rig::report::{Bound, HELD_PERCENT_MIN, Medium};
use crate::rig::results::{Results, number};
use crate::rig::servers::KAFKA_ZGC;
use crate::rig::table::{Table, cells, text};

pub(super) const FAIR_PAIRS_NOTE: &str = "Kafka is shown only in [fair pairs](../README.md#fair-pairs), \
    and with its best round if its JIT compiler was busy in any.";

/// Renders the table of goals for the terminal, with the probe, the warm-ups and any failures.
#[must_use]
pub fn figures(results: &Results) -> String {
    text(|out| {
        put_goals(out, &evaluate_all(results))?;
        put_conditions(out, results, &ROWS, Medium::Terminal)
    })
}

/// Adds the goals to the JSON `file`, and writes the plot and the page beside it.
pub fn save(results: &Results, file: &Path) -> io::Result<()> {
    save_goals(&evaluate_all(results), file)?;
    fs::write(file.with_extension("svg"), text(|out| plot::put_svg(out, &against_kafka(results))))?;
    fs::write(file.with_extension("md"), text(|out| put_rounds(out, results)))
}

/// Replaces the field `goals` of the JSON `file`. A goal whose figures were not compared is left out.
pub(super) fn save_goals(goal_results: &[GoalResult], file: &Path) -> io::Result<()> {
    let goals = goal_results.iter().filter_map(|result| {
        Some(json!({
            "row": result.goal.row.name(),
            "figure": format!("`{}` / {}", result.goal.quantity, result.goal.reference_name()),
            "measured": goals::ratio(result.ratio()?),
            "goal": limit_of(result.goal),
            "met": if result.is_met()? { "yes" } else { "no" },
        }))
    });
    let mut saved = Results(serde_json::from_slice(&fs::read(file)?)?);
    saved.0["goals"] = goals.collect();
    saved.write(file)
}

/// Puts external text into a code span, in which Markdown and HTML have no effect.
pub(crate) fn quoted(text: &str) -> String {
    format!("`{}`", text.replace('`', "'").replace(['\n', '\r'], " "))
}

fn against_kafka(results: &Results) -> Vec<GoalResult> {
    let goals = KEYED_GOALS.into_iter().chain([BUSY_CPU]).chain(GOALS).chain([FETCH]);
    let fair = goals.filter(|goal| pair_of(results, *goal).is_some());
    fair.map(|goal| goal.evaluate_for_page(results)).collect()
}

fn ratio_of(result: &GoalResult) -> String {
    result.ratio().map_or(String::new(), |ratio| goals::ratio(ratio) + &result.marks())
}

fn limit_of(goal: Goal) -> String {
    let bound = if matches!(goal.bound, Bound::AtLeast(_)) { "≥" } else { "≤" };
    goal.limit().map_or(String::new(), |limit| format!("{bound} {}", goals::ratio(limit)))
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

fn all_goals() -> impl Iterator<Item = Goal> {
    GOALS.into_iter().flat_map(|goal| (goal.row == Row::Fetch).then_some(FETCH).into_iter().chain([goal]))
}

fn evaluate_all(results: &Results) -> Vec<GoalResult> {
    all_goals().map(|goal| goal.evaluate_as_published(results)).collect()
}

/// The table of a page. An unfair pair keeps Corelog's figure alone.
pub(super) fn put_comparisons(
    out: &mut String,
    results: &Results,
    goals: impl Iterator<Item = Goal>,
) -> fmt::Result {
    let mut rows: Vec<Vec<String>> = Vec::new();
    for goal in goals {
        let result = goal.evaluate_for_page(results);
        let is_fair = goal.kafka_row().is_none() || pair_of(results, goal).is_some();
        let [own, other] = result.figures();
        let ratio = result.ratio().filter(|_| is_fair);
        let comparison =
            ratio.map(|it| cells![format!("{}: {other}", goal.reference_name()), goals::ratio(it)]);
        match (rows.last_mut().filter(|row| row[0] == goal.title), comparison) {
            _ if own.is_empty() => {}
            (Some(row), Some(comparison)) if row[1..] == [own.as_str()] => row.extend(comparison),
            (Some(row), Some(comparison)) => {
                // The take that is best for Kafka need not be the latest.
                let own = if row[1] == own { "" } else { &own };
                rows.push([cells!["", own], comparison].concat());
            }
            (Some(_), None) => {}
            (None, comparison) => {
                rows.push([cells![goal.title, own], comparison.unwrap_or_default()].concat())
            }
        }
    }
    let has_mark = rows.iter().flatten().any(|cell| cell.contains(HOSTS_MARK));
    let mut table = Table::begin(out, cells!["Workload", "Corelog", "Compared with", "Ratio"]);
    rows.into_iter().for_each(|row| table.push(row));
    if has_mark { writeln!(out, "\n{HOSTS_NOTE}") } else { Ok(()) }
}

/// The table for the terminal.
pub(super) fn put_goals(out: &mut String, goal_results: &[GoalResult]) -> fmt::Result {
    let mut table =
        Table::begin(out, cells!["Workload", "Corelog", "Compared with", "Ratio", "Goal", "Result"]);
    let mut title = "";
    for result in goal_results {
        let goal = result.goal;
        let [own, other] = result.figures();
        let absence = result.mismatch.map_or("not measured".to_owned(), |why| format!("not compared: {why}"));
        let verdict = match result.is_met() {
            Some(true) => "met",
            Some(false) if result.are_hosts()[0] => "**missed**, the host's",
            Some(false) => "**missed**",
            None if result.ratio().is_some() => "",
            None if result.is_skipped => "skipped",
            None => &absence,
        };
        let verdict = if result.ratio().is_some() && result.rounds < ROUNDS_MIN {
            format!("{verdict} ({} of {ROUNDS_MIN} rounds)", result.rounds)
        } else {
            verdict.to_owned()
        };
        let is_repeated = std::mem::replace(&mut title, goal.title) == goal.title;
        let (title, own) = if is_repeated { ("", "") } else { (goal.title, own.as_str()) };
        let other = format!("{}{}{other}", goal.reference_name(), if other.is_empty() { "" } else { ": " });
        table.push(cells![title, own, other, ratio_of(result), limit_of(goal), verdict.trim()]);
    }
    put_footnotes(out, goal_results)
}

pub(super) fn put_conditions(
    out: &mut String,
    results: &Results,
    rows: &[Row],
    medium: Medium,
) -> fmt::Result {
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
    for (is_idempotent, kind) in [(true, "with"), (false, "without")] {
        let alike = rows.iter().filter(|row| row.is_idempotent() == Some(is_idempotent));
        let names =
            Vec::from_iter(alike.filter(|row| !results.row(row).is_null()).map(|row| format!("`{row}`")));
        if !names.is_empty() {
            writeln!(out, "- Produces {kind} idempotence: {}.", names.join(", "))?;
        }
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
            let seconds = warm_up["seconds"].as_f64()?;
            let percent = warm_up["compiler_percent"].as_f64()?;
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
    // A page has no figure of a Kafka that fell behind.
    let is_listed = |side: &&str| medium == Medium::Terminal || *side == "corelog";
    for row in [Row::Steady, Row::Ext4, Row::Xfs, Row::Cold, Row::Replicated] {
        for server in ["corelog", "kafka"].into_iter().filter(is_listed) {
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
        for side in ["corelog", "kafka", KAFKA_ZGC].into_iter().filter(is_listed) {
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

/// Corelog's and Kafka's figures of a goal, if their rows are complete and the pair is fair.
pub(crate) fn fair_pair(results: &Results, row: Row, quantity: &str) -> Option<Pair> {
    let goals = KEYED_GOALS.into_iter().chain(GOALS);
    goals.filter(|goal| (goal.row, goal.quantity) == (row, quantity)).find_map(|goal| pair_of(results, goal))
}

/// A Kafka that was still compiling counts only if a warmed one was further behind Corelog in another take.
fn pair_of(results: &Results, goal: Goal) -> Option<Pair> {
    let row = goal.row;
    let kafka_row = goal.kafka_row()?;
    // Only complete takes are kept beside the latest.
    let is_complete = [row, kafka_row].iter().all(|row| results.row(row)["state"] == "done");
    let mut takes = results.takes(goal).map(|take| goal.evaluate(&take));
    let has_warm_take = takes.any(|take| take.pair().is_some() && !take.is_kafka_cold);
    let take = results.take_for_page(goal);
    let best = goal.evaluate(&take);
    // Throughput falls with the length of a round, as the page cache fills.
    let has_one_length = take.seconds(row) == take.seconds(kafka_row);
    let kafka = Side { row: &kafka_row.name(), name: if best.is_of_zgc { KAFKA_ZGC } else { "kafka" } };
    pairing::check_rounds(&take, goal.quantity, Side { row: &row.name(), name: "corelog" }, kafka).ok()?;
    Some(Pair {
        figures: best.pair().filter(|_| is_complete && has_warm_take && has_one_length)?,
        is_of_zgc: best.is_of_zgc,
        rounds: best.rounds,
        seconds: take.seconds(row),
        origin: take.row(row).clone(),
    })
}

/// The series of a row that a page shows: all but those of an unfair Kafka.
pub(super) fn shown_series(take: &Results, row: Row) -> Vec<&str> {
    let all = take.row(row)["series"].as_object().into_iter().flat_map(|series| series.keys());
    let mut shown: Vec<&str> = all.map(String::as_str).collect();
    for name in ["kafka", KAFKA_ZGC] {
        let prefix = format!("{name}.");
        let quantities: Vec<&str> = shown.iter().filter_map(|series| series.strip_prefix(&prefix)).collect();
        let is_on_xfs = name == KAFKA_ZGC && take.row(row)[pairing::ZGC_IN_DATA_FOLDER] != true;
        let own_row = match row {
            Row::Steady if is_on_xfs => Row::Xfs,
            Row::Saturated if is_on_xfs => Row::SaturatedXfs,
            _ => row,
        };
        let sides @ [corelog, kafka] =
            [Side { row: &own_row.name(), name: "corelog" }, Side { row: &row.name(), name }];
        let is_fair = |quantity: &str| {
            kafka.is_warm(take) != Some(false)
                && pairing::check(take, quantity, corelog, kafka).is_ok()
                && pairing::check_rounds(take, quantity, corelog, kafka).is_ok()
        };
        for (quantity, it) in quantities.iter().zip(pairing::shown(take, &quantities, sides, is_fair)) {
            shown.retain(|series| it != Shown::Nothing || series.strip_prefix(&prefix) != Some(quantity));
        }
    }
    shown
}

fn put_rounds(out: &mut String, results: &Results) -> fmt::Result {
    writeln!(
        out,
        "# Headline figures\n\n[The method](../README.md#method). The table compares medians, of the take that is best for Kafka. {FAIR_PAIRS_NOTE}\n"
    )?;
    writeln!(out, "![How many times better than Kafka Corelog is in each workload](headline.svg)\n")?;
    put_comparisons(out, results, all_goals())?;
    put_conditions(out, results, &ROWS, Medium::Page)?;
    for row in ROWS {
        if results.row(row).is_null() {
            continue;
        }
        writeln!(out, "\n## {}\n", row.name())?;
        if let Some(tuning) = results.row(row)["baseline"]["tuning"].as_array().filter(|it| !it.is_empty()) {
            let settings: Vec<_> = tuning.iter().filter_map(Value::as_str).map(quoted).collect();
            writeln!(out, "Both brokers have {}.\n", settings.join(", "))?;
        }
        for goal in GOALS.into_iter().filter(|goal| goal.row == row) {
            let result = goal.evaluate_for_page(results);
            if let (Reference::KafkaIn(other), Some(_)) = (goal.reference, pair_of(results, goal)) {
                let [own, kafka] = result.figures();
                writeln!(
                    out,
                    "The median `{}` is {own}. On the same file system Kafka had {kafka}, in the rounds of [`{other}`](#{other}).\n",
                    goal.quantity
                )?;
            }
        }
        for (index, take) in results.takes_of(row).iter().enumerate() {
            if index > 0 {
                writeln!(out, "\nEarlier take {index}:\n")?;
            }
            let length = take.seconds(row).map(|seconds| format!(" of {} s", number(seconds)));
            let header = cells!["Server and quantity", format!("Rounds{}", length.unwrap_or_default())];
            let mut table = Table::begin(out, header);
            for name in shown_series(take, row) {
                let values: Vec<String> = take.values(row, name).into_iter().map(number).collect();
                table.push(cells![quoted(name), values.join("; ")]);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::rig::pairing::ZGC_IN_DATA_FOLDER;

    fn pair(results: &Results, row: Row, quantity: &str) -> Option<[f64; 2]> {
        fair_pair(results, row, quantity).map(|pair| pair.figures)
    }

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
        for row in [Row::Large, Row::Cold] {
            results.row_mut(row)["state"] = json!("done");
        }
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
    fn saved_goals_are_in_the_json_and_not_on_the_page() {
        let dir = std::env::temp_dir().join(format!("headline-goals-{}", std::process::id()));
        let file = dir.join("headline.json");
        results().write(&file).unwrap();
        save(&results(), &file).unwrap();
        let [json, page] = ["json", "md"].map(|it| fs::read_to_string(file.with_extension(it)).unwrap());
        fs::remove_dir_all(dir).unwrap();
        let json: Value = serde_json::from_str(&json).unwrap();
        let missed = json!({
            "row": "cold", "figure": "`read_mb_per_s` / Kafka", "measured": "0.5", "goal": "≥ 1.3", "met": "no"
        });
        assert!(json["goals"].as_array().unwrap().contains(&missed), "{json}");
        assert_eq!(json["rows"], results().0["rows"]);
        assert!(page.contains("| 1,200 MB/s | bare: 1,250 MB/s | 0.96 |"), "{page}");
        assert!(["Goal", "missed", "| met", "≥", "≤"].iter().all(|word| !page.contains(word)), "{page}");
    }

    #[test]
    fn disturbed_kafka_is_shown_if_it_beats_corelog_or_the_other_kafka() {
        for [disturbed, calm] in [[KAFKA_ZGC, "kafka"], ["kafka", KAFKA_ZGC]] {
            for (own, tail, expected) in [(28.0, 3.0, 3.0), (1.0, 3.0, 3.0), (1.0, 50.0, 38.0)] {
                let mut results = Results::default();
                results.add_rounds(Row::Paced, "corelog", &[("p99_ms", own)]);
                results.add_rounds(Row::Paced, calm, &[("p99_ms", 38.0)]);
                results.add_rounds(Row::Paced, disturbed, &[("p99_ms", tail), ("probe_p99_ms", tail / 2.0)]);
                results.row_mut(Row::Paced)["state"] = json!("done");
                results.row_mut(Row::Paced)[ZGC_IN_DATA_FOLDER] = json!(true);
                assert_eq!(pair(&results, Row::Paced, "p99_ms"), Some([own, expected]), "{disturbed}");
            }
        }
    }

    #[test]
    fn page_and_plot_have_a_ratio_to_kafka_only_for_a_fair_pair() {
        let mut results = Results::default();
        for (row, quantity, [own, other], condition) in [
            (Row::Large, "mb_per_s", [1200.0, 400.0], ("compiler_percent", 1.0)),
            (Row::Cold, "read_mb_per_s", [500.0, 1000.0], ("server_percent", 95.0)),
            (Row::Saturated, "mb_per_s", [122.0, 777.0 / 10.0], ("compiler_percent", 6.0)),
            (Row::Steady, "p99_ms", [7.0, 777.0], ("machine_percent", 99.0)),
            (Row::Batches, "neighbour_mb_per_s", [888.0, 777.0], ("held_percent", 49.0)),
        ] {
            results.add_rounds(row, "corelog", &[(quantity, own)]);
            results.add_rounds(row, "kafka", &[(quantity, other), condition]);
            results.row_mut(row)["state"] = json!("done");
        }
        let page = text(|out| put_rounds(out, &results));
        for expected in [
            "| Kafka: 400 MB/s | 3 |",
            "| Kafka: 1,000 MB/s | 0.5 |",
            "| 122 MB/s | | |",
            "| 7 ms | | |",
            "| 888 MB/s | | |",
        ] {
            assert!(page.contains(expected), "{expected}\n\n{page}");
        }
        assert!(
            ["777", "77.7", "49", "†", "‡", "not compared"].iter().all(|it| !page.contains(it)),
            "{page}"
        );
        let svg = text(|out| plot::put_svg(out, &against_kafka(&results)));
        assert_eq!(svg.matches("height=\"16\"").count(), 2, "{svg}");
        assert!(svg.contains("bold\">3</text>") && svg.contains("bold\">0.5</text>"), "{svg}");
        let empty = text(|out| plot::put_svg(out, &against_kafka(&Results::default())));
        assert!(empty.ends_with("</svg>\n") && !empty.contains("NaN"), "{empty}");
    }

    #[test]
    fn saved_pages_and_plot_match_their_results() {
        let folder = crate::rig::repository().join("perf/results");
        let keyed = Results::read(&folder.join("keyed.json")).unwrap();
        let results = Results::read(&folder.join("headline.json")).unwrap().with_keyed(&keyed);
        for (name, expected) in [
            ("headline.md", text(|out| put_rounds(out, &results))),
            ("headline.svg", text(|out| plot::put_svg(out, &against_kafka(&results)))),
            ("keyed.md", super::super::keyed::report::render(&keyed, Medium::Page)),
        ] {
            if std::env::var_os("UPDATE_EXPECT").is_some() {
                fs::write(folder.join(name), &expected).unwrap();
            }
            let saved = fs::read_to_string(folder.join(name)).unwrap();
            assert!(saved == expected, "{name} is outdated: run `cargo run -p perf -- headline --render`");
        }
    }

    #[test]
    fn each_figure_is_compared_with_the_better_kafka_on_its_file_system() {
        let mut results = Results::default();
        for (side, p99, rate) in [("corelog", 40.0, 600.0), ("kafka", 80.0, 200.0), (KAFKA_ZGC, 60.0, 150.0)]
        {
            results.add_rounds(Row::Cold, side, &[("p99_ms", p99), ("read_mb_per_s", rate)]);
        }
        results.row_mut(Row::Cold)["state"] = json!("done");
        assert_eq!(pair(&results, Row::Cold, "p99_ms"), Some([40.0, 80.0]));
        results.row_mut(Row::Cold)[ZGC_IN_DATA_FOLDER] = json!(true);
        for (quantity, expected) in
            [("read_mb_per_s", ([600.0, 200.0], false)), ("p99_ms", ([40.0, 60.0], true))]
        {
            let pair = fair_pair(&results, Row::Cold, quantity).unwrap();
            assert_eq!((pair.figures, pair.is_of_zgc), expected);
        }
    }

    #[test]
    fn latencies_behind_a_backlog_or_at_different_rates_reach_no_table() {
        let mut results = Results::default();
        for (side, ms, held, rate) in [("corelog", 0.2, 100.0, 4000.0), ("kafka", 1120.0, 35.0, 1700.0)] {
            results.add_rounds(Row::Requests, side, &[("p50_ms", ms), ("held_percent", held)]);
            results.add_rounds(Row::Saturated, side, &[("p999_ms", ms), ("requests_per_s", rate)]);
        }
        results.row_mut(Row::Requests)["state"] = json!("done");
        let pages = figures(&results);
        assert!(!pages.contains("1,120"), "{pages}");
        for expected in
            ["| 100 % | Kafka: 35 % |", "not compared: a rate was not held", "not compared: the rates differ"]
        {
            assert!(pages.contains(expected), "{expected}\n\n{pages}");
        }
        assert_eq!(pair(&results, Row::Requests, "p50_ms"), None);
    }

    #[test]
    fn each_file_system_has_a_line_with_the_kafka_that_ran_on_it() {
        let mut results = results();
        results.add_rounds(Row::Steady, KAFKA_ZGC, &[("p99_ms", 36.0)]);
        results.add_rounds(Row::Xfs, "corelog", &[("p99_ms", 0.7)]);
        for row in [Row::Steady, Row::Xfs] {
            results.row_mut(row)["seconds"] = json!(30.0);
            results.row_mut(row)["state"] = json!("done");
        }
        let text = figures(&results);
        assert!(text.contains("on XFS: p99 | 0.7 ms | Kafka: 36 ms with ZGC |"), "{text}");
        let page = super::text(|out| put_rounds(out, &results));
        assert!(page.contains("Kafka had 36 ms with ZGC, in the rounds of [`steady`](#steady)."), "{page}");
    }

    #[test]
    fn table_without_footnotes_gets_no_figure_of_a_kafka_that_was_still_compiling() {
        assert_eq!(pair(&results(), Row::Large, "mb_per_s"), None);
        let mut warmed = results();
        warmed.row_mut(Row::Large)["series"]["kafka.compiler_percent"] = json!([1.0]);
        assert_eq!(pair(&warmed, Row::Large, "mb_per_s"), Some([1200.0, 400.0]));
    }

    #[test]
    fn failed_or_unfinished_row_has_no_pair_for_the_manual() {
        for (own, kafka) in [("done", "done"), ("failed", "done"), ("done", "failed"), ("pending", "done")] {
            let mut results = Results::default();
            for (row, side, state) in
                [(Row::SaturatedXfs, "corelog", own), (Row::Saturated, KAFKA_ZGC, kafka)]
            {
                results.add_rounds(row, side, &[("mb_per_s", 100.0)]);
                results.row_mut(row)["state"] = json!(state);
            }
            let is_published = pair(&results, Row::SaturatedXfs, "mb_per_s").is_some();
            assert_eq!(is_published, own == kafka, "{own}, {kafka}");
        }
    }

    #[test]
    fn only_complete_keyed_rows_join_the_headline() {
        let mut keyed = Results::default();
        for (row, state) in [(Row::Keyed, "failed"), (Row::Busy, "done")] {
            keyed.add_rounds(row, "corelog", &[("p99_ms", 10.0)]);
            keyed.add_rounds(row, "kafka", &[("p99_ms", 500.0)]);
            keyed.row_mut(row)["state"] = json!(state);
        }
        let results = results().with_keyed(&keyed);
        assert_eq!(
            [Row::Keyed, Row::Busy].map(|row| pair(&results, row, "p99_ms")),
            [None, Some([10.0, 500.0])]
        );
    }

    #[test]
    fn rows_keep_their_machine_when_others_are_retaken_on_another() {
        let machine = |cpu: &str| json!({ "cpu": cpu, "cpus": 2, "memory_mib": 1024 });
        let series = json!({ "corelog.p99_ms": [1.0], "kafka.p99_ms": [8.0] });
        let rows = json!({ "steady": { "series": series, "notes": [], "environment": machine("Old") } });
        let mut results = Results(json!({ "rows": rows }));
        results.0["environment"] = machine("New(R)");
        for row in [Row::Cold, Row::Xfs] {
            results.reset(row);
            results.add(row, "corelog.p99_ms", 2.0);
        }
        results.add(Row::Cold, "kafka.p99_ms", 6.0);
        let pages = figures(&results);
        for expected in [
            "- Machine for `steady`: 2 CPUs (Old)",
            "- Machine for `cold`, `xfs`: 2 CPUs (New(R))",
            "| 1 ms | Kafka: 8 ms | 0.125 |",
            "| 2 ms | Kafka: 6 ms | 0.333 |",
            "on XFS: p99 | 2 ms | Kafka |  | ≤ 1/100 | not compared: Kafka ran on another machine |",
        ] {
            assert!(pages.contains(expected), "{expected}\n\n{pages}");
        }
    }
}
