//! A line plot as inline SVG. It knows nothing of runs.

use std::fmt::Write as _;

/// Okabe and Ito's colours, which stay distinct under colour blindness. Further series are dashed.
const COLOURS: [&str; 6] = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9"];
const WIDTH: f64 = 560.0;
const LEFT: f64 = 56.0;
const RIGHT: f64 = WIDTH - 24.0;
const TOP: f64 = 34.0;
const BOTTOM: f64 = 234.0;
const LEGEND_CHARS_MAX: usize = 64;

pub struct Series {
    pub name: String,
    /// The line has a gap where a value is `None`.
    pub points: Vec<(f64, Option<f64>)>,
}

#[derive(Clone, Copy)]
pub enum Across {
    /// The first `warmup_s` are shaded.
    Seconds {
        warmup_s: f64,
    },
    /// A percentile axis that counts nines: 1 is p90, 2 is p99, and so on.
    Nines,
    Count,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scale {
    Linear,
    Logarithmic,
}

/// Empty if no series has a value.
#[must_use]
pub fn svg(title: &str, across: Across, scale: Scale, series: &[Series]) -> String {
    let points = || series.iter().flat_map(|one| &one.points);
    let project = |y: f64| if scale == Scale::Logarithmic { y.max(0.001).log10() } else { y };
    let values = || points().filter_map(|(_, y)| y.map(project));
    let (Some(low), Some(high)) = (values().reduce(f64::min), values().reduce(f64::max)) else {
        return String::new();
    };
    let (low, step) = if scale == Scale::Logarithmic { (low.floor(), 1.0) } else { (0.0, step_for(high)) };
    let steps = ((high - low) / step).floor() + 1.0;
    let x_max = points().map(|(x, _)| *x).fold(1.0, f64::max);
    let to_x = |x: f64| LEFT + x / x_max * (RIGHT - LEFT);
    let to_y = |y: f64| BOTTOM - (y - low) / (steps * step) * (BOTTOM - TOP);

    let mut body =
        format!(r#"<text x="8" y="18" font-size="14" font-weight="bold">{}</text>"#, escape(title));
    if let Across::Seconds { warmup_s } = across
        && warmup_s > 0.0
    {
        let width = to_x(warmup_s.min(x_max)) - LEFT;
        let height = BOTTOM - TOP;
        let _ = write!(
            body,
            r##"<rect x="{LEFT}" y="{TOP}" width="{width:.1}" height="{height}" fill="#eee"/>"##
        );
        let _ = write!(body, r##"<text x="{}" y="{}" fill="#666">warm-up</text>"##, LEFT + 4.0, TOP + 13.0);
    }
    for value in (0..=steps as u32).map(|index| low + f64::from(index) * step) {
        let y = to_y(value);
        let label = short(if scale == Scale::Logarithmic { 10f64.powf(value) } else { value });
        let _ = write!(body, r##"<path d="M{LEFT} {y:.1}H{RIGHT}" stroke="#ddd"/>"##);
        let _ =
            write!(body, r#"<text x="{}" y="{:.1}" text-anchor="end">{label}</text>"#, LEFT - 6.0, y + 4.0);
    }
    let x_step = if matches!(across, Across::Nines) { 1.0 } else { step_for(x_max) };
    for index in 0..=(x_max / x_step) as usize {
        let label = match across {
            Across::Seconds { .. } => format!("{} s", index as f64 * x_step),
            Across::Count => short(index as f64 * x_step),
            Across::Nines => {
                ["p0", "p90", "p99", "p99.9", "p99.99", "p99.999"].get(index).copied().unwrap_or("").into()
            }
        };
        let x = to_x(index as f64 * x_step);
        let _ = write!(body, r##"<path d="M{x:.1} {BOTTOM}v4" stroke="#666"/>"##);
        let _ = write!(body, r#"<text x="{x:.1}" y="{}" text-anchor="middle">{label}</text>"#, BOTTOM + 17.0);
    }
    let mut legend_x = LEFT;
    let mut legend_y = BOTTOM + 38.0;
    for (index, one) in series.iter().enumerate() {
        let dashes = if index >= COLOURS.len() { "6 5" } else { "none" };
        let stroke = format!(
            r#"fill="none" stroke="{}" stroke-width="2" stroke-linecap="round" stroke-linejoin="round" stroke-dasharray="{dashes}""#,
            COLOURS[index % COLOURS.len()]
        );
        let mut path = String::new();
        let mut is_drawing = false;
        for &(x, y) in &one.points {
            if let Some(y) = y {
                // The zero-length SVG line `h0` draws an isolated point as a dot.
                let (command, dot) = if is_drawing { ('L', "") } else { ('M', "h0") };
                let _ = write!(path, "{command}{:.1} {:.1}{dot}", to_x(x), to_y(project(y)));
            }
            is_drawing = y.is_some();
        }
        let name: String = one.name.chars().take(LEGEND_CHARS_MAX).collect();
        let width = 38.0 + 7.0 * name.chars().count() as f64;
        if legend_x > LEFT && legend_x + width > WIDTH {
            legend_x = LEFT;
            legend_y += 16.0;
        }
        let _ = write!(body, r#"<path d="{path}M{legend_x} {}h18" {stroke}/>"#, legend_y - 4.0);
        let _ = write!(body, r#"<text x="{}" y="{legend_y}">{}</text>"#, legend_x + 24.0, escape(&name));
        legend_x += width;
    }
    format!(
        r##"<svg viewBox="0 0 {WIDTH} {}" role="img" font-family="sans-serif" font-size="12" fill="#222"><title>{}</title>{body}</svg>"##,
        legend_y + 12.0,
        escape(title)
    ) + "\n"
}

/// Text for an element or a quoted attribute.
pub(crate) fn escape(text: &str) -> String {
    let replacements = [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&#39;")];
    replacements.iter().fold(crate::visible(text), |text, (from, to)| text.replace(*from, to))
}

/// 1, 2 or 5 times a power of ten, at least 1, that divides `span` into at most six parts.
fn step_for(span: f64) -> f64 {
    let least = (span / 6.0).max(1.0);
    let power = 10f64.powf(least.log10().floor());
    [1.0, 2.0, 5.0]
        .map(|factor| factor * power)
        .into_iter()
        .find(|step| *step >= least)
        .unwrap_or(10.0 * power)
}

fn short(value: f64) -> String {
    let (unit, suffix) = [(1e9, "G"), (1e6, "M"), (1e3, "k")]
        .into_iter()
        .find(|(unit, _)| value >= *unit)
        .unwrap_or((1.0, ""));
    format!("{}{suffix}", (value / unit * 1000.0).round() / 1000.0)
}
