//! The summary's plot: latency over time with a panel for each event, as one SVG without fonts or scripts.

use std::fmt::{self, Write};

use serde_json::Value;

use super::results::{Results, duration};
use super::round::PLOT_LEAD_SECONDS;
use super::timeline::STEP_SECONDS;

const WIDTH: usize = 820;
const TOP: usize = 62;
const PANEL_HEIGHT: usize = 166;
/// The area within a panel's axes.
const AXES_WIDTH: f64 = 330.0;
const AXES_HEIGHT: f64 = 104.0;
const MS_MIN: f64 = 0.3;
const MS_MAX: f64 = 40_000.0;
const COLOUR: &str = "#2f7ed8";

pub(super) fn put_svg(out: &mut String, results: &Results) -> fmt::Result {
    let panels: Vec<_> =
        results.published().filter_map(|(event, side)| Some((event, side.worst_round()?))).collect();
    let height = TOP + PANEL_HEIGHT * panels.len().div_ceil(2);
    writeln!(
        out,
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="11" fill="#59636e" role="img">
<title>Produce latency over time</title>
<rect width="{WIDTH}" height="{height}" rx="6" fill="#fff"/>
<text x="16" y="26" font-size="16" font-weight="bold" fill="#1f2328">Produce latency of Corelog</text>
<text x="16" y="45" font-size="13">The longest write due in each 100 ms, on a logarithmic scale. The bars show how long the event lasted.</text>"##
    )?;
    for (index, (event, round)) in panels.iter().enumerate() {
        let left = 62 + index % 2 * (WIDTH / 2 - 6);
        let top = TOP + 24 + index / 2 * PANEL_HEIGHT;
        writeln!(out, r#"<g transform="translate({left} {top})">"#)?;
        let title = results.title(*event);
        writeln!(out, r##"<text y="-6" font-size="12" font-weight="bold" fill="#1f2328">{title}</text>"##)?;
        put_panel(out, round)?;
        writeln!(out, "</g>")?;
    }
    writeln!(out, "</svg>")
}

fn put_panel(out: &mut String, round: &Value) -> fmt::Result {
    let span = series(round).count().max(1) as f64 * STEP_SECONDS;
    let x = |seconds: f64| AXES_WIDTH * (seconds + PLOT_LEAD_SECONDS) / span;
    let y = |ms: f64| AXES_HEIGHT * (MS_MAX / ms.clamp(MS_MIN, MS_MAX)).ln() / (MS_MAX / MS_MIN).ln();
    for ms in [1.0, 10.0, 100.0, 1000.0, 10_000.0] {
        writeln!(out, r##"<path d="M0 {:.1}H{AXES_WIDTH}" stroke="#e1e4e8"/>"##, y(ms))?;
        writeln!(out, r#"<text x="-5" y="{:.1}" text-anchor="end">{}</text>"#, y(ms) + 4.0, duration(ms))?;
    }
    let tick = [1, 2, 5, 10, 20].into_iter().find(|tick| span <= 7.0 * *tick as f64).unwrap_or(60);
    for seconds in (0..=(span - PLOT_LEAD_SECONDS) as usize).step_by(tick) {
        let x = x(seconds as f64);
        let y = AXES_HEIGHT + 22.0;
        writeln!(out, r##"<path d="M{x:.1} 0V{AXES_HEIGHT}" stroke="#e1e4e8"/>"##)?;
        writeln!(out, r#"<text x="{x:.1}" y="{y}" text-anchor="middle">{seconds} s</text>"#)?;
    }
    let begin = x(0.0);
    let end = x(round["seconds"].as_f64().unwrap_or_default());
    let bar = AXES_HEIGHT + 4.0;
    writeln!(
        out,
        r#"<path d="M{begin:.1} {bar}H{end:.1}" stroke="{COLOUR}" stroke-width="3" opacity=".5"/>"#
    )?;
    write!(out, r#"<polyline fill="none" stroke="{COLOUR}" stroke-linejoin="round" points=""#)?;
    for (step, ms) in series(round).enumerate() {
        write!(out, "{:.1},{:.1} ", x((step as f64 + 0.5) * STEP_SECONDS - PLOT_LEAD_SECONDS), y(ms))?;
    }
    writeln!(out, r#""/>"#)
}

fn series(round: &Value) -> impl Iterator<Item = f64> {
    round["series"].as_array().into_iter().flatten().filter_map(Value::as_f64)
}
