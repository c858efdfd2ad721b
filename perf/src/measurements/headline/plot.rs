//! The plot of `perf headline`: how many times better than Kafka each workload is, as one SVG that needs no
//! font, script or style sheet.

use std::fmt::{self, Write};

use super::goals::GoalResult;
use crate::rig::results::number;

const WIDTH: usize = 900;
const TOP: usize = 58;
const LINE_HEIGHT: usize = 26;
/// Where the axis begins, and its length.
const LEFT: f64 = 330.0;
const AXIS_LENGTH: f64 = 420.0;
const TICKS: [f64; 13] = [0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0];

/// Results without a ratio are left out.
pub(super) fn put_svg(out: &mut String, goal_results: &[GoalResult]) -> fmt::Result {
    let bars: Vec<_> = goal_results.iter().filter_map(|it| Some((it, it.times_better()?))).collect();
    let values = bars.iter().map(|(_, times)| *times);
    let (low, high) = values.fold((1.0_f64, 2.0_f64), |(low, high), value| (low.min(value), high.max(value)));
    let x = |value: f64| LEFT + AXIS_LENGTH * (value / low).ln() / (high / low).ln();
    let bottom = TOP + LINE_HEIGHT * bars.len();
    let height = bottom + 52;
    writeln!(
        out,
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="13" fill="#1f2328" role="img">
<title>Corelog against a warmed Apache Kafka</title>
<rect width="{WIDTH}" height="{height}" rx="6" fill="#fff"/>
<text x="16" y="26" font-size="16" font-weight="bold">Times better than a warmed Apache Kafka</text>
<text x="16" y="45" fill="#59636e">More throughput, or less latency or CPU. Logarithmic scale; Kafka is at 1.</text>"##
    )?;
    for tick in TICKS.into_iter().filter(|tick| (low..=high).contains(tick)) {
        let x = x(tick);
        let colour = if tick == 1.0 { "#59636e" } else { "#e1e4e8" };
        writeln!(out, r#"<path d="M{x:.1} {TOP}V{bottom}" stroke="{colour}"/>"#)?;
        writeln!(
            out,
            r##"<text x="{x:.1}" y="{}" text-anchor="middle" fill="#59636e">{tick}</text>"##,
            bottom + 16
        )?;
    }
    for (line, (result, times)) in bars.iter().enumerate() {
        let y = TOP + LINE_HEIGHT * line + 5;
        let label = number(*times);
        let from = x(times.min(1.0));
        let to = x(times.max(1.0));
        let colour = if *times < 1.0 { "#d1600f" } else { "#2f7ed8" };
        writeln!(
            out,
            r#"<text x="{}" y="{}" text-anchor="end">{}</text>"#,
            LEFT - 10.0,
            y + 13,
            result.goal.title
        )?;
        writeln!(
            out,
            r#"<rect x="{from:.1}" y="{y}" width="{:.1}" height="16" fill="{colour}"/>"#,
            to - from
        )?;
        writeln!(
            out,
            r#"<text x="{}" y="{}" font-weight="bold">{label}</text>"#,
            LEFT + AXIS_LENGTH + 12.0,
            y + 13
        )?;
    }
    writeln!(out, r##"<text x="16" y="{}" fill="#59636e">Below 1, Kafka is ahead.</text>"##, bottom + 40)?;
    writeln!(out, "</svg>")
}
