//! The saved results, their goals, and their table in the summary.
//!
//! The JSON has a *side* for each event and server: its rounds, and how they were taken. A figure is the
//! median of the rounds, but one round that was capped, overloaded or had a failed write misses the goal.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use serde_json::{Map, Value};

use super::causes::PHASES;
use super::{EVENTS, Event, plot};
use crate::measurements::headline::pages::quoted;
use crate::rig::pauses::{self, HOSTS_MARK, HOSTS_NOTE};
use crate::rig::results::{median, number, sorted};
use crate::rig::servers::Server;
use crate::rig::table::{Table, cells, text};

#[derive(Default)]
pub struct Results(Map<String, Value>);

#[derive(Clone, Copy)]
pub(super) struct Side<'a>(&'a Value);

/// The flags of a round that qualify its figures.
const MARKS: [&str; 2] = ["capped", "overloaded"];

impl Results {
    /// Empty if the folder has no results yet.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let path = folder.join("trouble.json");
        let read = || io::Result::Ok(Self(serde_json::from_slice(&fs::read(&path)?)?));
        match read() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            result => result.map_err(|error| io::Error::other(format!("{}: {error}", path.display()))),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn save(&self, folder: &Path) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        let draft = folder.join("trouble.json.tmp");
        fs::write(&draft, serde_json::to_string(&self.0)? + "\n")?;
        fs::rename(draft, folder.join("trouble.json"))?;
        fs::write(folder.join("trouble.svg"), text(|out| plot::put_svg(out, self)))
    }

    /// The table for users: without the goals, the machine and the builds. No event is a fair pair: Kafka has
    /// little CPU to spare at this load, keeps its default timeouts, and restarts with cold JVMs.
    pub(crate) fn manual(&self) -> String {
        let mut out = String::new();
        let mut table = Table::begin(&mut out, cells!["Event", "Figure", "Corelog"]);
        for (event, side) in self.published() {
            let (label, names, _) = columns(event);
            table.push(cells![self.title(event), label, side.cell(names, Side::with_mark)]);
        }
        let rounds = self.published().map(|(_, side)| side.rounds().count()).min().unwrap_or(0);
        format!("{out}\nRounds per event: {rounds}.\n")
    }

    /// Corelog's sides, each of which describes its machine and its binary, with the subject of each.
    pub(crate) fn own_sides(&self) -> impl Iterator<Item = (&'static str, &Value)> {
        let subject = |event| if event == Event::Roll { "the rolling restart" } else { "the sick node" };
        EVENTS
            .into_iter()
            .filter_map(move |event| Some((subject(event), self.side(event, Server::Corelog)?.0)))
    }

    /// Corelog's side of each event, unless a stall fell into a quiet period that its figures refer to.
    pub(super) fn published(&self) -> impl Iterator<Item = (Event, Side<'_>)> {
        EVENTS.into_iter().filter_map(|event| {
            let side = self.side(event, Server::Corelog)?;
            let refers_to_quiet =
                columns(event).1.iter().any(|name| matches!(*name, "quiet_p99_ms" | "settled_ms"));
            (!refers_to_quiet || !side.was_disturbed_while_quiet()).then_some((event, side))
        })
    }

    /// The table with the goals, for the terminal.
    #[must_use]
    pub fn markdown(&self) -> String {
        let mut out = String::new();
        let mut notes = BTreeSet::new();
        let mut table =
            Table::begin(&mut out, cells!["Event", "Figure", "Corelog", "Kafka", "Goal", "Result"]);
        for event in EVENTS {
            let sides @ [corelog, kafka] = [Server::Corelog, Server::Kafka].map(|it| self.side(event, it));
            let result = match corelog.map(|corelog| is_met(event, corelog, kafka)) {
                None => "not measured",
                Some(None) => "",
                Some(Some(true)) => "met",
                Some(Some(false)) => "**missed**",
            };
            let (label, names, goal) = columns(event);
            let [own, other] =
                sides.map(|side| side.map_or(String::new(), |it| it.cell(names, Side::with_probe)));
            table.push(cells![self.title(event), label, own, other, goal, result]);
            notes.extend(sides.into_iter().flatten().map(Side::note));
        }
        if out.contains(HOSTS_MARK) {
            out += &format!("\n{HOSTS_NOTE}\n");
        }
        let causes = EVENTS.into_iter().filter_map(|event| {
            Some(format!(
                "- Slow requests in `{}`. {}\n",
                event.name(),
                self.side(event, Server::Corelog)?.causes()?
            ))
        });
        out + "\n" + &notes.into_iter().chain(causes).collect::<String>()
    }

    pub(super) fn set(&mut self, event: Event, server: Server, side: Value) {
        self.0.insert(key(event, server), side);
    }

    pub(super) fn side(&self, event: Event, server: Server) -> Option<Side<'_>> {
        self.0.get(&key(event, server)).map(Side)
    }

    pub(super) fn title(&self, event: Event) -> String {
        let mib = self.side(event, Server::Corelog).and_then(|side| side.0["large_mib"].as_f64());
        let size = mib.map_or(String::new(), |mib| format!(" of {} GiB", number(mib / 1024.0)));
        let title = match event {
            Event::Stutter => "A follower stutters",
            Event::Follower => "A follower freezes",
            Event::Leader => "A leader freezes",
            Event::Controller => "A leader that is the active controller freezes",
            Event::Disk | Event::DiskFast => "A data disk hangs",
            Event::Rebuild => &format!("A replica{size} is rebuilt"),
            Event::Scrub => "Scrubbing runs",
            Event::Reassign => &format!("A reassignment{size}"),
            Event::Delete => &format!("A topic{size} is deleted"),
            Event::Roll => "A rolling restart",
        };
        format!("{title}{}", if event.is_fast() { " (fast)" } else { "" })
    }
}

impl<'a> Side<'a> {
    /// The round with the longest write.
    pub fn worst_round(self) -> Option<&'a Value> {
        self.rounds().max_by_key(|round| round["longest_ms"].as_f64().map(f64::to_bits))
    }

    fn rounds(self) -> impl Iterator<Item = &'a Value> {
        self.0["rounds"].as_array().into_iter().flatten()
    }

    /// NaN, which meets no goal, if no round has the figure.
    fn figure(self, name: &str) -> f64 {
        median(&sorted(self.rounds().filter_map(|round| round[name].as_f64()).collect())).unwrap_or(f64::NAN)
    }

    fn with_probe(self, name: &str) -> String {
        let probe = Some(self.figure(&format!("probe_{name}"))).filter(|late| !late.is_nan());
        duration(self.figure(name)) + &pauses::suffix(self.figure(name), probe, duration)
    }

    fn with_mark(self, name: &str) -> String {
        duration(self.figure(name)) + if self.is_hosts(name) { HOSTS_MARK } else { "" }
    }

    fn is_hosts(self, name: &str) -> bool {
        pauses::is_hosts(self.figure(name), self.figure(&format!("probe_{name}")))
    }

    /// No event halves the p99, so a quiet p99 of over twice the event's is a disturbance too.
    fn was_disturbed_while_quiet(self) -> bool {
        let quiet_p99_ms = self.figure("quiet_p99_ms");
        pauses::is_disturbed(self.figure("quiet_p50_ms"), quiet_p99_ms)
            || quiet_p99_ms > 2.0 * self.figure("p99_ms")
    }

    /// The slow requests of all rounds by phase, the commonest cause first.
    fn causes(self) -> Option<String> {
        self.rounds().find(|round| round["causes"].is_object())?;
        let phases = PHASES.map(|phase| {
            let mut sums = BTreeMap::new();
            for (cause, count) in
                self.rounds().filter_map(|round| round["causes"][phase].as_object()).flatten()
            {
                *sums.entry(cause).or_insert(0) += count.as_u64().unwrap_or(0);
            }
            let mut sums = Vec::from_iter(sums);
            sums.sort_by_key(|(_, count)| Reverse(*count));
            let causes: Vec<_> =
                sums.iter().map(|(cause, count)| format!("{count} {}", quoted(cause))).collect();
            format!("{phase}: {}", if causes.is_empty() { "none".to_owned() } else { causes.join(", ") })
        });
        Some(phases.join("; "))
    }

    fn failed_count(self) -> u64 {
        self.rounds().filter_map(|round| round["failed"].as_f64()).sum::<f64>() as u64
    }

    fn marks(self) -> Vec<&'static str> {
        MARKS.into_iter().filter(|mark| self.rounds().any(|round| round[*mark] == true)).collect()
    }

    fn cell(self, names: &[&str], show: fn(Self, &str) -> String) -> String {
        let mut parts: Vec<String> = names.iter().map(|name| show(self, name)).collect();
        parts.extend((self.failed_count() > 0).then(|| format!("failed writes: {}", self.failed_count())));
        let figures = parts.join("; ");
        let marks = self.marks().join(", ");
        if marks.is_empty() { figures } else { format!("{figures} ({marks})") }
    }

    fn note(self) -> String {
        let machine = &self.0["environment"];
        let warm_up = &self.0["baseline"]["warm_ups"][0];
        let [version, cpu] =
            [&self.0["version"], &machine["cpu"]].map(|it| quoted(it.as_str().unwrap_or("?")));
        let mut note = match self.rounds().count() {
            1 => format!("- {version}: one round"),
            count => format!("- {version}: medians of {count} rounds"),
        };
        note += &format!(" on {} CPUs ({cpu}).", machine["cpus"].as_u64().unwrap_or_default());
        if let (Some(seconds), Some(percent)) =
            (warm_up["seconds"].as_f64(), warm_up["compiler_percent"].as_f64())
        {
            note +=
                &format!(" After {seconds:.0} s of warm-up its JIT compiler used {percent:.1} % of a core");
            note += if warm_up["hit_cap"] == true { ", which favours Corelog." } else { "." };
        }
        note + "\n"
    }
}

/// A round's figures for the terminal.
pub(super) fn line(round: &Value) -> String {
    let figures = round.as_object().into_iter().flatten().filter_map(|(name, value)| match value {
        Value::Bool(true) => Some(name.clone()),
        _ => Some(format!("{name} {}", number(value.as_f64()?))),
    });
    figures.collect::<Vec<_>>().join(", ")
}

pub(crate) fn duration(ms: f64) -> String {
    if ms < 1000.0 { format!("{} ms", number(ms)) } else { format!("{} s", number(ms / 1e3)) }
}

fn key(event: Event, server: Server) -> String {
    format!("{}.{}", event.on(server).name(), server.name())
}

/// The label and the names of an event's figures, and its goal.
fn columns(event: Event) -> (&'static str, &'static [&'static str], &'static str) {
    let election = |goal| ("New leader takes writes; longest write", &["elected_ms", "longest_ms"][..], goal);
    let planned =
        |goal| ("p99; quiet p99; longest write", &["p99_ms", "quiet_p99_ms", "longest_ms"][..], goal);
    match event {
        Event::Stutter => ("p99 is back to twice its quiet value", &["settled_ms"], "5 s"),
        Event::Follower => ("Longest write", &["longest_ms"], "1 s"),
        Event::Leader => election("1.5 s; 2 s more"),
        Event::Controller => election("3 s; 2 s more"),
        Event::Disk => ("Writes resume", &["outage_ms"], "12 s"),
        Event::DiskFast => ("Writes resume", &["outage_ms"], "2 s"),
        Event::Rebuild | Event::Reassign => planned("3 times the quiet p99"),
        Event::Scrub => planned("1.2 times the quiet p99"),
        Event::Delete => planned(""),
        Event::Roll => ("p99.9", &["p999_ms"], "A tenth of Kafka's, no failed write"),
    }
}

/// `None` without a goal, or without an undisturbed reference for it.
fn is_met(event: Event, corelog: Side<'_>, kafka: Option<Side<'_>>) -> Option<bool> {
    if !corelog.marks().is_empty() || corelog.failed_count() > 0 {
        return Some(false);
    }
    let of = |name| corelog.figure(name);
    let elects_within = |ms| of("elected_ms") <= ms && of("longest_ms") <= of("elected_ms") + 2000.0;
    Some(match event {
        Event::Stutter => of("settled_ms") <= 5000.0,
        Event::Follower => of("longest_ms") < 1000.0,
        Event::Leader => elects_within(1500.0),
        Event::Controller => elects_within(3000.0),
        Event::Disk => of("outage_ms") <= 12_000.0,
        Event::DiskFast => of("outage_ms") <= 2000.0,
        Event::Rebuild | Event::Reassign | Event::Scrub if corelog.was_disturbed_while_quiet() => {
            return None;
        }
        Event::Rebuild | Event::Reassign => of("p99_ms") <= 3.0 * of("quiet_p99_ms"),
        Event::Scrub => of("p99_ms") <= 1.2 * of("quiet_p99_ms"),
        Event::Roll => of("p999_ms") <= kafka.filter(|it| it.marks().is_empty())?.figure("p999_ms") / 10.0,
        Event::Delete => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[track_caller]
    fn check(results: &mut Results, event: Event, server: Server, round: Value, expected: &str) {
        results.set(event, server, json!({ "rounds": [round] }));
        assert!(results.markdown().contains(expected), "{}", results.markdown());
    }

    #[test]
    fn rolling_restart_needs_kafkas_figure_and_no_failed_write() {
        let results = &mut Results::default();
        check(results, Event::Roll, Server::Corelog, json!({ "p999_ms": 20 }), "failed write |  |");
        check(results, Event::Roll, Server::Kafka, json!({ "p999_ms": 199 }), "failed write | **missed** |");
        check(results, Event::Roll, Server::Kafka, json!({ "p999_ms": 200 }), "failed write | met |");
        check(results, Event::Roll, Server::Corelog, json!({ "p999_ms": 1, "failed": 1 }), "**missed**");
    }

    #[test]
    fn rolling_restart_names_its_build_apart_from_the_sick_node() {
        let mut results = Results::default();
        results.set(Event::Leader, Server::Corelog, json!("old"));
        results.set(Event::Roll, Server::Corelog, json!("new"));
        let expected = [("the sick node", &json!("old")), ("the rolling restart", &json!("new"))];
        assert_eq!(Vec::from_iter(results.own_sides()), expected);
    }

    #[test]
    fn overloaded_kafka_is_marked_and_decides_no_goal() {
        let results = &mut Results::default();
        let round = json!({ "p999_ms": 900, "overloaded": true });
        check(results, Event::Roll, Server::Kafka, round, "| 900 ms (overloaded) |");
        check(results, Event::Roll, Server::Corelog, json!({ "p999_ms": 20 }), "failed write |  |");
    }

    #[test]
    fn tails_have_the_probe_beside_them_and_phases_their_causes() {
        let round = json!({
            "p99_ms": 20, "probe_p99_ms": 18, "quiet_p99_ms": 1, "probe_quiet_p99_ms": 0.1, "longest_ms": 50,
            "causes": { "quiet": {}, "event": { "disk": 2, "host": 70 }, "recovery": {} },
        });
        for expected in [
            "| 20 ms§ (probe 18 ms); 1 ms (probe 0.1 ms); 50 ms |",
            HOSTS_NOTE,
            "in `rebuild`. quiet: none; event: 70 `host`, 2 `disk`; recovery: none\n",
        ] {
            check(&mut Results::default(), Event::Rebuild, Server::Corelog, round.clone(), expected);
        }
    }

    #[test]
    fn manual_and_plot_leave_out_kafka_and_an_event_whose_baseline_was_disturbed() {
        let quiet = |p99: f64| json!({ "quiet_p50_ms": 0.5, "quiet_p99_ms": p99, "longest_ms": 900 });
        for (event, server, round, is_shown) in [
            (Event::Reassign, Server::Corelog, quiet(1.0), true),
            (Event::Reassign, Server::Corelog, quiet(53.0), false),
            (
                Event::Scrub,
                Server::Corelog,
                json!({ "quiet_p50_ms": 1, "quiet_p99_ms": 4, "p99_ms": 1.5 }),
                false,
            ),
            (Event::Stutter, Server::Corelog, quiet(31.0), false),
            (Event::Follower, Server::Corelog, quiet(53.0), true),
            (Event::Roll, Server::Kafka, json!({ "p999_ms": 900 }), false),
        ] {
            let mut results = Results::default();
            results.set(event, server, json!({ "rounds": [round] }));
            for page in [results.manual(), text(|out| plot::put_svg(out, &results))] {
                assert_eq!(page.contains(&results.title(event)), is_shown, "{page}");
            }
        }
    }

    #[test]
    fn capped_stall_is_marked_and_misses_its_goal() {
        let results = &mut Results::default();
        let round = json!({ "outage_ms": 1500, "capped": true });
        check(results, Event::Disk, Server::Kafka, round.clone(), "| 1.5 s (capped) | 2 s | not measured |");
        check(results, Event::DiskFast, Server::Corelog, round, "| 2 s | **missed** |");
    }
}
