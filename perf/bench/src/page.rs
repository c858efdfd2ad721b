//! The HTML page of one run, or of several side by side.
//!
//! Invariants:
//! - the page has no script and loads nothing;
//! - all text of a result passes through [`escape`].

use crate::latency::{self, Latency};
use crate::plot::{self, Across, Scale, Series, escape};
use crate::result::{Interval, Run};
use crate::summary::{self, Row};
use crate::{Props, compare};
use std::collections::BTreeSet;
use std::fmt::Write as _;

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<style>
body { font: 15px/1.45 system-ui, sans-serif; color: #222; background: #fff; max-width: 1160px; margin: 2em auto; padding: 0 1em; overflow-wrap: anywhere }
h1 { font-size: 1.5em } h2 { font-size: 1.15em; margin-top: 1.6em }
.good, .bad, .warning { padding: .4em .8em; margin: .4em 0; border-left: 4px solid }
.good { border-color: #009e73; background: #eef8f4 } .bad { border-color: #c00; background: #fdeeee } .warning { border-color: #e69f00; background: #fdf6e6 }
.plots { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(100%, 460px), 1fr)); gap: 1em; align-items: start }
.table { overflow-x: auto } table { border-collapse: collapse; font-variant-numeric: tabular-nums; overflow-wrap: normal }
th, td { padding: .2em .8em; border-bottom: 1px solid #ddd; text-align: right } th[scope=row] { text-align: left; font-weight: normal }
.text { text-align: left } .settings td, .settings th[scope=col] { overflow-wrap: anywhere; min-width: 4em }
</style>
"#;

type OfInterval = fn(&Interval) -> &Latency;

/// `runs` is not empty.
pub fn html(runs: &[Run]) -> String {
    let title =
        if let [run] = runs { run.label.clone() } else { format!("Comparison of {} runs", runs.len()) };
    let mut page = begin(&title);
    for warning in compare::warnings(runs) {
        let _ = writeln!(page, "<p class=\"warning\">{}</p>", escape(&warning));
    }
    for run in runs {
        let label = if runs.len() > 1 { format!("<b>{}</b>: ", escape(&run.label)) } else { String::new() };
        let class = if run.exit_code() == 0 { "good" } else { "bad" };
        let _ = writeln!(page, "<p class=\"{class}\">{label}{}</p>", escape(&summary::verdict(run)));
        page.extend(
            run.warnings
                .iter()
                .map(|warning| format!("<p class=\"warning\">{label}{}</p>\n", escape(warning))),
        );
    }
    page += "<h2>Results</h2>\n<p>Latency is counted from the time at which a record was due to be sent. \
             Rates and percentiles leave out the warm-up.</p>\n";
    let labels: Vec<&str> = runs.iter().map(|run| run.label.as_str()).collect();
    let rows = summary::rows(runs);
    page += &table("table", &labels, &rows);
    let footnote = summary::footnote(rows.iter().flat_map(|(_, cells)| cells));
    page.extend(footnote.map(|note| format!("<p>{note}</p>\n")));
    let _ = writeln!(page, "<h2>Plots</h2>\n<div class=\"plots\">\n{}</div>\n<h2>Settings</h2>", plots(runs));
    page + &settings(&labels, &runs.iter().map(|run| &run.settings).collect::<Vec<_>>()) + "</html>\n"
}

/// A page up to its first heading.
pub fn begin(title: &str) -> String {
    let title = escape(title);
    format!("{HEAD}<title>{title}</title>\n<h1>{title}</h1>\n")
}

/// A table with one column of settings for each label. Its cells wrap, so that it fits the page.
pub fn settings(labels: &[&str], settings: &[&Props]) -> String {
    let keys: BTreeSet<&String> = settings.iter().flat_map(|one| one.keys()).collect();
    let row = |key: &String| {
        (key.clone(), settings.iter().map(|one| one.get(key).map_or("-", |value| value).to_owned()).collect())
    };
    table("table settings", labels, &keys.into_iter().map(row).collect::<Vec<Row>>())
}

fn table(class: &str, labels: &[&str], rows: &[Row]) -> String {
    let mut text = format!("<div class=\"{class}\"><table>\n");
    if labels.len() > 1 {
        let headings: String =
            labels.iter().map(|label| format!("<th scope=\"col\">{}</th>", escape(label))).collect();
        let _ = writeln!(text, "<tr><td></td>{headings}</tr>");
    }
    for (heading, cells) in rows {
        let cells: String = cells.iter().map(|cell| format!("<td>{}</td>", escape(cell))).collect();
        let _ = writeln!(text, "<tr><th scope=\"row\">{}</th>{cells}</tr>", escape(heading));
    }
    text + "</table></div>\n"
}

fn plots(runs: &[Run]) -> String {
    let warmup_s =
        |run: &Run| run.intervals.iter().filter(|one| one.is_warmup).map(|one| one.seconds).sum::<f64>();
    let time = Across::Seconds { warmup_s: runs.iter().map(warmup_s).fold(f64::MAX, f64::min) };
    let kinds: [(&str, OfInterval); 2] =
        [("Publish", |one| &one.publish), ("End-to-end", |one| &one.end_to_end)];
    let rate = |latency: OfInterval| move |one: &Interval| Some(latency(one).count() as f64 / one.seconds);
    let each = |value: &dyn Fn(&Interval) -> Option<f64>| -> Vec<Series> {
        runs.iter().map(|run| timeline(&run.label, run, value)).collect()
    };
    let mut text = String::new();
    if let [run] = runs {
        let mut rates =
            vec![timeline("published", run, &rate(kinds[0].1)), timeline("consumed", run, &rate(kinds[1].1))];
        rates.extend(
            (run.target_rate > 0).then(|| timeline("target", run, &|_| Some(run.target_rate as f64))),
        );
        text += &plot::svg("Records a second", time, Scale::Linear, &rates);
    } else {
        text += &plot::svg("Records published a second", time, Scale::Linear, &each(&rate(kinds[0].1)));
    }
    text +=
        &plot::svg("Consumer backlog, records", time, Scale::Linear, &each(&|one| Some(one.backlog as f64)));
    if let [run] = runs {
        for (kind, latency) in kinds {
            let series = [("p50", 50.0), ("p99", 99.0), ("p99.9", 99.9), ("max", 100.0)]
                .map(|(name, at)| timeline(name, run, &|one| latency(one).percentile_ms(at)));
            text += &plot::svg(&format!("{kind} latency, ms"), time, Scale::Logarithmic, &series);
        }
    } else {
        for (at, (kind, latency)) in [50.0, 99.0].into_iter().flat_map(|at| kinds.map(|kind| (at, kind))) {
            let series = each(&|one| latency(one).percentile_ms(at));
            text += &plot::svg(&format!("{kind} latency at p{at}, ms"), time, Scale::Logarithmic, &series);
        }
    }
    for (kind, latency) in
        [("Publish", summary::publish as fn(&Run) -> &Latency), ("End-to-end", summary::end_to_end)]
    {
        let distribution = |run: &Run| {
            let nines = (0..=50).map(|tenths| f64::from(tenths) / 10.0);
            // The line ends where the samples become too few.
            let points = nines.map(|nines| {
                let at = 100.0 - 100.0 / 10f64.powf(nines);
                (
                    nines,
                    latency(run)
                        .percentile_ms(at)
                        .filter(|_| latency(run).count() >= latency::samples_min(at)),
                )
            });
            Series { name: run.label.clone(), points: points.collect() }
        };
        let series: Vec<Series> = runs.iter().map(distribution).collect();
        text += &plot::svg(
            &format!("{kind} latency by percentile, ms"),
            Across::Nines,
            Scale::Logarithmic,
            &series,
        );
    }
    text
}

fn timeline(name: &str, run: &Run, value: &dyn Fn(&Interval) -> Option<f64>) -> Series {
    let points = run.intervals.iter().map(|one| (one.start_s + one.seconds, value(one)));
    Series { name: name.to_owned(), points: points.collect() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::tests::sample;

    #[test]
    fn result_text_is_escaped_in_reports() {
        let hostile = "<script src=\"x\">\u{1b}&";
        let mut run = sample(hostile, 100, 1500);
        run.error = Some(hostile.into());
        run.warnings = vec![hostile.into()];
        run.settings.insert(hostile.into(), hostile.into());
        for runs in [vec![run.clone()], vec![run, sample("b", 200, 750)]] {
            let page = html(&runs);
            assert!(page.contains("&lt;script src=&quot;x&quot;&gt;\\u{1b}&amp;") && page.contains("<svg"));
            assert!(["<script", "src=\"", "href", "//", "\u{1b}"].iter().all(|part| !page.contains(part)));
            assert!(!summary::text(&runs).contains('\u{1b}'));
        }
    }

    #[test]
    fn a_comparison_shows_ratios_to_the_first_run() {
        let runs = [sample("a", 1000, 1500), sample("b", 2000, 750)];
        assert!(html(&runs).contains("<td>1,000</td><td>2,000 (2.00x)</td>"));
        assert!(summary::text(&runs).contains("0.75 (0.50x)"));
    }

    #[test]
    fn percentiles_from_too_few_samples_are_marked() {
        let runs = [sample("a", 100, 1500)];
        for report in [html(&runs), summary::text(&runs)] {
            // Of 1,000 samples, those are p99.9 and p99.99.
            assert_eq!(
                (report.matches("1.50*").count(), report.matches("* Too few samples").count()),
                (2, 1)
            );
        }
        assert!(!summary::text(&[sample("a", 10_000, 1500)]).contains('*'));
    }

    #[test]
    fn an_empty_run_has_a_page_without_plots() {
        let page = html(&[Run::default()]);
        assert!(!page.contains("<svg") && !page.contains("NaN"));
    }
}
