//! Latency against load: the summary and the page of capacity searches, and of runs at several rates.
//!
//! Each search is one line of the plots, and so are the runs of one cluster. The invariants of `page` hold
//! here too.

use crate::capacity::{Curve, Kind};
use crate::latency::{self, Latency};
use crate::plot::{self, Across, Dot, DotStyle, Marks, Scale, Series, escape};
use crate::result::Run;
use crate::summary::{self, count};
use crate::target::SOFTWARE;
use crate::{Props, compare, page, visible};
use std::collections::BTreeSet;
use std::fmt::Write as _;

const PERCENTILES: [f64; 3] = [50.0, 99.0, 99.9];
const KINDS: [Kind; 2] = [Kind::Publish, Kind::EndToEnd];

pub struct Overlay<'a> {
    lines: Vec<Line<'a>>,
}

/// Searches that belong in one plot.
pub struct Section<'a> {
    pub title: String,
    pub curves: Vec<&'a Curve>,
}

struct Line<'a> {
    label: String,
    source: Source<'a>,
}

enum Source<'a> {
    Search(&'a Curve),
    /// By rate; not empty.
    Runs(Vec<&'a Run>),
}

/// The first row has the headings. The first `left` columns and the last have text, the others figures.
struct Table {
    left: usize,
    rows: Vec<Vec<String>>,
}

/// A sentence, with its class on the page.
type Notice = (&'static str, String);

/// Whether these runs are points of a curve: their rates are fixed, and not all the same.
pub fn has_several_rates(runs: &[Run]) -> bool {
    runs.iter().all(|run| run.target_rate > 0)
        && runs.iter().any(|run| run.target_rate != runs[0].target_rate)
}

/// A page with several sections, after an introduction of one paragraph for each note.
#[must_use]
pub fn html(title: &str, notes: &[String], sections: &[Section<'_>]) -> String {
    let mut text = page::begin(title);
    text.extend(notes.iter().map(|note| format!("<p>{}</p>\n", escape(note))));
    for section in sections {
        let body = Overlay::new(&section.curves, &[]).body("h3");
        let _ = write!(text, "<h2>{}</h2>\n{body}", escape(&section.title));
    }
    text + "</html>\n"
}

/// An SVG file with one plot for each section, at the percentile of its first budget.
#[must_use]
pub fn sheet(sections: &[Section<'_>]) -> String {
    let plots = sections.iter().filter_map(|section| {
        let budget = section.curves.first()?.budget;
        let title =
            format!("{}: {}", section.title, plot_title(budget.latency, budget.percentile).to_lowercase());
        Some(Overlay::new(&section.curves, &[]).plot(&title, budget.latency, budget.percentile))
    });
    plot::sheet(&plots.collect::<Vec<_>>())
}

impl<'a> Overlay<'a> {
    /// Runs form a line by their label. If each has a label of its own, they do so by their cluster.
    pub fn new(curves: &[&'a Curve], runs: &'a [Run]) -> Self {
        let labels: BTreeSet<&String> = runs.iter().map(|run| &run.label).collect();
        let is_same_line = |one: &Run, other: &Run| {
            if labels.len() < runs.len() {
                return one.label == other.label;
            }
            compare::IDENTITY.iter().all(|key| one.settings.get(*key) == other.settings.get(*key))
        };
        let mut groups: Vec<Vec<&Run>> = Vec::new();
        for run in runs {
            // A second run at one rate begins another line.
            let fits = |group: &&mut Vec<&Run>| {
                is_same_line(group[0], run) && group.iter().all(|other| other.target_rate != run.target_rate)
            };
            match groups.iter_mut().find(fits) {
                Some(group) => group.push(run),
                None => groups.push(vec![run]),
            }
        }
        let mut lines: Vec<Line<'a>> = curves
            .iter()
            .map(|curve| Line { label: curve.label.clone(), source: Source::Search(curve) })
            .collect();
        for mut group in groups {
            group.sort_by_key(|run| run.target_rate);
            let mut labels: Vec<&str> = group.iter().map(|run| run.label.as_str()).collect();
            labels.dedup();
            lines.push(Line { label: labels.join(", "), source: Source::Runs(group) });
        }
        let labels: Vec<String> = lines.iter().map(|line| line.label.clone()).collect();
        for (index, line) in lines.iter_mut().enumerate() {
            let earlier = labels[..index].iter().filter(|label| **label == line.label).count();
            if earlier > 0 {
                let _ = write!(line.label, " ({})", earlier + 1);
            }
        }
        Self { lines }
    }

    pub fn html(&self) -> String {
        let title = match &self.lines[..] {
            [Line { label, source: Source::Search(curve) }] => {
                format!("Capacity of {}", quoted(label, curve))
            }
            _ => "Latency against load".to_owned(),
        };
        page::begin(&title) + &self.body("h2") + "</html>\n"
    }

    pub fn text(&self) -> String {
        let mut tables = vec![self.capacities(), self.runs()];
        if let [Line { source: Source::Search(curve), .. }] = self.lines[..] {
            tables.insert(0, steps(curve));
        }
        let mut text: String = tables.iter().map(Table::text).collect();
        for (class, sentence) in self.notices() {
            let _ =
                writeln!(text, "{}{}", if class == "warning" { "Warning: " } else { "" }, visible(&sentence));
        }
        text
    }

    /// `heading` is the element of the headings.
    fn body(&self, heading: &str) -> String {
        let mut text: String = self
            .notices()
            .iter()
            .map(|(class, sentence)| format!("<p class=\"{class}\">{}</p>\n", escape(sentence)))
            .collect();
        text += &self.capacities().html();
        let _ = write!(
            text,
            "<{heading}>Plots</{heading}>\n<p>Latency is counted from the time at which a record was due."
        );
        if self.curves().any(|(_, curve)| curve.capacity.records_per_second.is_some()) {
            text += " A ring marks the capacity.";
        }
        if self.curves().next().is_some() {
            text += " Hollow points are short steps.";
        }
        if self.all_runs().next().is_some() {
            text += " A hollow point of a run has too few samples.";
        }
        text += "</p>\n<div class=\"plots\">\n";
        // The plots of the budgets come first.
        let budgeted = self.curves().map(|(_, curve)| (curve.budget.latency, curve.budget.percentile));
        let usual = PERCENTILES.into_iter().rev().flat_map(|at| KINDS.map(|kind| (kind, at)));
        let mut drawn = Vec::new();
        for (kind, at) in budgeted.chain(usual) {
            if !drawn.contains(&(kind, at)) {
                drawn.push((kind, at));
                text += &self.plot(&plot_title(kind, at), kind, at);
            }
        }
        text += "</div>\n";
        if self.all_runs().next().is_some() {
            let _ = write!(text, "<{heading}>Runs</{heading}>\n{}", self.runs().html());
        }
        for (label, curve) in self.curves() {
            let name = escape(&quoted(label, curve));
            let _ = write!(text, "<{heading}>Steps of {name}</{heading}>\n{}", steps(curve).html());
        }
        let labels: Vec<&str> = self.lines.iter().map(|line| line.label.as_str()).collect();
        let settings: Vec<Props> = self.lines.iter().map(Line::settings).collect();
        let table = page::settings(&labels, &settings.iter().collect::<Vec<_>>());
        text + &format!("<{heading}>Settings</{heading}>\n{table}")
    }

    fn notices(&self) -> Vec<Notice> {
        let mut notices = Vec::new();
        let named = |label: &str, sentence: &str| {
            if self.lines.len() > 1 { format!("{label}: {sentence}") } else { sentence.to_owned() }
        };
        for (label, curve) in self.curves() {
            let class = if curve.exit_code() == 0 && curve.is_finished() { "good" } else { "bad" };
            notices.push((class, named(label, &curve.answer())));
        }
        let of_searches = self.curves().map(|(label, curve)| (named(label, ""), curve.ending()));
        let of_runs = self.all_runs().map(|(label, run)| {
            let ending = Run { check: run.check, error: run.error.clone(), ..Run::default() };
            let ending = Run { is_checked: run.is_checked, is_interrupted: run.is_interrupted, ..ending };
            (format!("{label} at {} records/s: ", target(run)), ending)
        });
        // One sentence stands for all results whose check found nothing.
        let (clean, faulty): (Vec<_>, Vec<_>) =
            of_searches.chain(of_runs).partition(|(_, ending)| ending.exit_code() == 0);
        notices.extend(
            faulty.iter().map(|(name, ending)| ("bad", format!("{name}{}", summary::verdict(ending)))),
        );
        match clean.iter().find(|(_, ending)| !ending.is_checked) {
            Some((name, ending)) => notices.push(("warning", format!("{name}{}", summary::verdict(ending)))),
            None if faulty.is_empty() => {
                notices.extend(clean.first().map(|(_, ending)| ("good", summary::verdict(ending))));
            }
            None => {}
        }
        for (label, curve) in self.curves() {
            for warning in &curve.warnings {
                let is_common = self.curves().all(|(_, other)| other.warnings.contains(warning));
                let notice = ("warning", if is_common { warning.clone() } else { named(label, warning) });
                if !notices.contains(&notice) {
                    notices.push(notice);
                }
            }
        }
        let flawed = self.all_runs().filter(|(_, run)| !compare::flaws(run).is_empty()).count();
        if flawed > 0 {
            let all = self.all_runs().count();
            notices
                .push(("warning", format!("{flawed} of {all} runs fell short: see the notes in the table.")));
        }
        let differences = self.differences();
        if !differences.is_empty() {
            notices.push(("warning", format!("Not directly comparable: {}.", differences.join("; "))));
        }
        notices
    }

    /// A clause for each setting but the rate that differs between the results.
    fn differences(&self) -> Vec<String> {
        let of_searches = self.curves().map(|(_, curve)| &curve.settings);
        let mut settings: Vec<Props> =
            of_searches.chain(self.all_runs().map(|(_, run)| &run.settings)).cloned().collect();
        settings.iter_mut().for_each(|settings| drop(settings.remove("producerRate")));
        let mut clauses = compare::distinct_values(&settings);
        let budgets: BTreeSet<String> = self.curves().map(|(_, curve)| curve.budget.to_string()).collect();
        if budgets.len() > 1 {
            clauses.push("the budgets differ".into());
        }
        let rates: BTreeSet<u64> = self.all_runs().map(|(_, run)| run.target_rate).collect();
        if budgets.is_empty() && self.lines.len() > 1 && rates.len() == self.all_runs().count() {
            clauses.push("no two lines have a rate in common".into());
        }
        clauses
    }

    fn capacities(&self) -> Table {
        let headings = ["", "Brokers", "Capacity, records/s", "MB/s", "Headroom", "Missed at", "Budget"];
        let mut rows = vec![headings.map(str::to_owned).to_vec()];
        let first = self.curves().next().map(|(_, curve)| curve);
        for (index, (label, curve)) in self.curves().enumerate() {
            let capacity = curve.capacity;
            // The ratio of two lower bounds says nothing.
            let exact =
                |curve: &Curve| curve.capacity.records_per_second.filter(|_| !curve.capacity.at_least);
            let base = first.filter(|first| index > 0 && first.budget == curve.budget).and_then(exact);
            let ratio = capacity.records_per_second.zip(base.filter(|base| *base > 0));
            let ratio =
                ratio.map_or(String::new(), |(own, base)| format!(" ({:.2}x)", own as f64 / base as f64));
            rows.push(vec![
                label.to_owned(),
                software(&curve.settings),
                curve.figure() + &ratio,
                capacity.bytes_per_second.map_or("-".into(), |bytes| format!("{:.2}", bytes as f64 / 1e6)),
                capacity.headroom.map_or("-".into(), |headroom| format!("{headroom:.2}x")),
                capacity.missed_at.map_or("-".into(), count),
                curve.budget.to_string(),
            ]);
        }
        Table { left: 2, rows }
    }

    fn runs(&self) -> Table {
        let mut headings = ["", "Brokers", "Target/s", "Published/s"].map(str::to_owned).to_vec();
        for kind in KINDS {
            headings.push(format!("{} p{}, ms", kind_name(kind), PERCENTILES[0]));
            headings.extend(PERCENTILES[1..].iter().map(|at| format!("p{at}")));
        }
        headings.push("Notes".into());
        let mut rows = vec![headings];
        for (label, run) in self.all_runs() {
            let published = count(run.rates[0].round() as u64);
            let mut row = vec![label.to_owned(), software(&run.settings), target(run), published];
            for latency in [&run.publish, &run.end_to_end] {
                row.extend(PERCENTILES.map(|at| summary::percentile(latency, at)));
            }
            row.push(compare::flaws(run).join(", "));
            rows.push(row);
        }
        Table { left: 2, rows }
    }

    fn plot(&self, title: &str, kind: Kind, at: f64) -> String {
        let mut marks = Marks::default();
        let mut series = Vec::new();
        for (index, line) in self.lines.iter().enumerate() {
            let mut points = Vec::new();
            for (rate, latency, style) in line.points(kind, at) {
                let x = rate as f64;
                let y = latency.percentile_ms(at);
                points.push((x, y));
                marks.dots.extend(y.map(|y| Dot { series: index, x, y, style }));
            }
            series.push(Series { name: line.label.clone(), points });
        }
        for budget in self.curves().map(|(_, curve)| curve.budget) {
            let level = (budget.ms, format!("budget, {} ms", budget.ms));
            if (budget.latency, budget.percentile) == (kind, at) && !marks.levels.contains(&level) {
                marks.levels.push(level);
            }
        }
        plot::marked_svg(title, Across::Load, Scale::Logarithmic, &series, &marks)
    }

    fn curves(&self) -> impl Iterator<Item = (&str, &'a Curve)> {
        self.lines.iter().filter_map(|line| match line.source {
            Source::Search(curve) => Some((line.label.as_str(), curve)),
            Source::Runs(_) => None,
        })
    }

    fn all_runs(&self) -> impl Iterator<Item = (&str, &'a Run)> {
        self.lines.iter().flat_map(|line| {
            let runs: &[&Run] = if let Source::Runs(runs) = &line.source { runs } else { &[] };
            runs.iter().map(|run| (line.label.as_str(), *run))
        })
    }
}

impl Line<'_> {
    /// By rate. A run at the maximum rate has no place on the axis.
    fn points(&self, kind: Kind, at: f64) -> Vec<(u64, &Latency, DotStyle)> {
        match &self.source {
            Source::Search(curve) => {
                let points = curve.points().into_iter().map(|step| {
                    let style = match step.is_long {
                        true if Some(step.rate) == curve.capacity.records_per_second => DotStyle::Ringed,
                        true => DotStyle::Full,
                        false => DotStyle::Hollow,
                    };
                    (step.rate, kind.choose(&step.publish, &step.end_to_end), style)
                });
                points.collect()
            }
            Source::Runs(runs) => {
                let points = runs.iter().filter(|run| run.target_rate > 0).map(|run| {
                    let latency = kind.choose(&run.publish, &run.end_to_end);
                    let is_sure = latency.count() >= latency::samples_min(at);
                    (run.target_rate, latency, if is_sure { DotStyle::Full } else { DotStyle::Hollow })
                });
                points.collect()
            }
        }
    }

    /// A setting that differs between the runs of this line lists its values.
    fn settings(&self) -> Props {
        let runs = match &self.source {
            Source::Search(curve) => return curve.settings.clone(),
            Source::Runs(runs) => runs,
        };
        let values = |key: &String| {
            let mut values: Vec<&str> =
                runs.iter().map(|run| run.settings.get(key).map_or("-", String::as_str)).collect();
            values.dedup();
            (key.clone(), values.join(" / "))
        };
        let keys: BTreeSet<&String> = runs.iter().flat_map(|run| run.settings.keys()).collect();
        keys.into_iter().map(values).collect()
    }
}

impl Table {
    /// Empty if the table has only its headings. Otherwise it ends with an empty line.
    fn text(&self) -> String {
        if self.rows.len() == 1 {
            return String::new();
        }
        let rows: Vec<Vec<String>> =
            self.rows.iter().map(|row| row.iter().map(|cell| visible(cell)).collect()).collect();
        let width =
            |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0).min(80);
        let widths: Vec<usize> = (0..rows[0].len()).map(width).collect();
        let mut text = String::new();
        for row in &rows {
            let cells = row.iter().zip(&widths).enumerate().map(|(column, (cell, &width))| {
                if self.is_text(column) { format!("{cell:width$}") } else { format!("{cell:>width$}") }
            });
            let _ = writeln!(text, "{}", cells.collect::<Vec<_>>().join("  ").trim_end());
        }
        text.extend(summary::footnote(self.rows.iter().flatten()).map(|note| format!("{note}\n")));
        text + "\n"
    }

    fn html(&self) -> String {
        if self.rows.len() == 1 {
            return String::new();
        }
        let mut text = String::from("<div class=\"table\"><table>\n");
        for (index, row) in self.rows.iter().enumerate() {
            let (element, scope) = if index == 0 { ("th", " scope=\"col\"") } else { ("td", "") };
            text += "<tr>";
            for (column, cell) in row.iter().enumerate() {
                let class = if self.is_text(column) { " class=\"text\"" } else { "" };
                let _ = write!(text, "<{element}{scope}{class}>{}</{element}>", escape(cell));
            }
            text += "</tr>\n";
        }
        text += "</table></div>\n";
        text.extend(summary::footnote(self.rows.iter().flatten()).map(|note| format!("<p>{note}</p>\n")));
        text
    }

    fn is_text(&self, column: usize) -> bool {
        column < self.left || column + 1 == self.rows[0].len()
    }
}

fn steps(curve: &Curve) -> Table {
    let budget = curve.budget;
    let latency = format!("{} p{}, ms", kind_name(budget.latency), budget.percentile);
    let headings = ["Step", "Records/s", "Seconds", "Samples", "p50, ms", &latency, "Outcome"];
    let mut rows = vec![headings.map(str::to_owned).to_vec()];
    for (number, step) in (1..).zip(&curve.steps) {
        let latency = budget.latency.choose(&step.publish, &step.end_to_end);
        rows.push(vec![
            format!("{number}{}", if step.is_long { " long" } else { "" }),
            count(step.rate),
            format!("{:.0}", step.seconds),
            count(latency.count()),
            summary::percentile(latency, 50.0),
            summary::percentile(latency, budget.percentile),
            step.describe(),
        ]);
    }
    Table { left: 1, rows }
}

/// The label for use in a sentence. A default label begins with the workload's name, which can be any word.
fn quoted(label: &str, curve: &Curve) -> String {
    let Some(name) = curve.settings.get("workload") else { return label.to_owned() };
    match label.strip_prefix(&format!("{name} on ")) {
        Some(cluster) => format!("“{name}” on {cluster}"),
        None => label.to_owned(),
    }
}

fn plot_title(kind: Kind, at: f64) -> String {
    format!("{} latency at p{at}, ms", kind_name(kind))
}

fn kind_name(kind: Kind) -> &'static str {
    kind.choose("Publish", "End-to-end")
}

fn software(settings: &Props) -> String {
    settings.get(SOFTWARE).map_or("-", String::as_str).to_owned()
}

fn target(run: &Run) -> String {
    if run.target_rate == 0 { "maximum".into() } else { count(run.target_rate) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capacity::Limit;
    use crate::capacity::curve::tests::sample as curve;
    use crate::result::tests::sample;

    fn run(label: &str, cluster: &str, rate: u64) -> Run {
        let mut run = sample(label, rate, 1500);
        run.settings.insert("cluster id".into(), cluster.into());
        run.settings.insert("producerRate".into(), rate.to_string());
        run
    }

    fn labels(runs: &[Run]) -> Vec<String> {
        Overlay::new(&[], runs).lines.into_iter().map(|line| line.label).collect()
    }

    #[test]
    fn runs_form_one_line_for_each_label_or_else_for_each_cluster() {
        assert_eq!(
            labels(&[run("a", "x", 9), run("b", "x", 9), run("a", "y", 5), run("b", "x", 5)]),
            ["a", "b"]
        );
        assert_eq!(labels(&[run("a9", "x", 9), run("b", "y", 9), run("a5", "x", 5)]), ["a5, a9", "b"]);
        assert_eq!(labels(&[run("a", "x", 9), run("a", "x", 9), run("a", "x", 5)]), ["a", "a (2)"]);
    }

    #[test]
    fn two_brokers_at_two_rates_have_one_banner_and_no_ratios() {
        let mut runs = [run("a", "x", 50), run("a", "x", 5000), run("b", "y", 50), run("b", "y", 5000)];
        assert!(has_several_rates(&runs) && !has_several_rates(&[run("a", "x", 50), run("b", "x", 0)]));
        let page = Overlay::new(&[], &runs).html();
        assert_eq!(page.matches("<p class=").count(), 1, "{page}");
        assert!(page.contains("records a second</text>") && !page.contains("x)<") && page.contains("1.50*"));

        runs[1].check.lost = 3;
        runs[2].is_rate_held = false;
        runs[3].settings.insert("acks".into(), "1".into());
        let text = Overlay::new(&[], &runs).text();
        for part in [
            "a at 5,000 records/s: Records: 3 lost.",
            "did not hold its rate",
            "1 of 4 runs fell short",
            "acks differs (not set / 1)",
        ] {
            assert!(text.contains(part), "{part}\n{text}");
        }
        assert!(!text.contains("Every acknowledged") && !text.contains("producerRate"));
    }

    #[test]
    fn searches_are_laid_over_one_another_with_their_budget_and_their_ratio() {
        let first = curve("a", Limit::Cluster, &[(1000, true, 900), (1090, false, 50_000)]);
        let mut second = curve("b", Limit::Generator, &[(4000, true, 900), (4360, false, 50_000)]);
        let page = Overlay::new(&[&first, &second], &[run("c", "x", 700)]).html();
        assert_eq!(page.matches("budget, 10 ms").count(), 1);
        assert!(page.contains("at least 4,000 (4.00x)") && page.contains(">c</text>"));
        assert!(!Overlay::new(&[&second, &first], &[]).text().contains("x)"));
        second.budget.ms = 50.0;
        let text = Overlay::new(&[&first, &second], &[]).text();
        assert!(text.contains("the budgets differ") && !text.contains("x)"));
    }

    #[test]
    fn the_text_of_a_search_is_escaped() {
        let hostile = "<script src=\"x\">\u{1b}&";
        let mut search = curve(hostile, Limit::Cluster, &[(1000, true, 900)]);
        search.error = Some(hostile.into());
        search.warnings = vec![hostile.into()];
        search.settings.insert(SOFTWARE.into(), hostile.into());
        let empty = curve("empty", Limit::Unfinished, &[]);
        for curves in [&[&search][..], &[&search, &empty], &[&empty]] {
            let runs = [run(hostile, hostile, 0), run(hostile, hostile, 1)];
            let overlay = Overlay::new(curves, &runs[..2 * (curves.len() - 1)]);
            let page = overlay.html();
            assert!(
                ["<script", "src=\"", "href", "//", "\u{1b}", "NaN"].iter().all(|part| !page.contains(part))
            );
            assert!(!overlay.text().contains('\u{1b}'));
        }
    }
}
