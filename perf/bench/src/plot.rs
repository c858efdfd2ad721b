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
    /// Records a second, on a logarithmic axis.
    Load,
}

/// What a plot shows beside its lines.
#[derive(Default)]
pub(crate) struct Marks {
    /// Horizontal lines, each with its value and its name.
    pub levels: Vec<(f64, String)>,
    pub dots: Vec<Dot>,
}

pub(crate) struct Dot {
    /// The index of the series whose colour it has.
    pub series: usize,
    pub x: f64,
    pub y: f64,
    pub style: DotStyle,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DotStyle {
    Hollow,
    Full,
    Ringed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scale {
    Linear,
    Logarithmic,
}

/// Empty if no series has a value.
#[must_use]
pub fn svg(title: &str, across: Across, scale: Scale, series: &[Series]) -> String {
    marked_svg(title, across, scale, series, &Marks::default())
}

/// An SVG file that has these plots in rows of two.
pub(crate) fn sheet(plots: &[String]) -> String {
    const HEIGHT: f64 = BOTTOM + 84.0;
    let width = WIDTH * plots.len().clamp(1, 2) as f64;
    let height = HEIGHT * plots.len().div_ceil(2).max(1) as f64;
    let mut text = format!(r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}">"#);
    let _ = writeln!(text, r##"<rect width="{width}" height="{height}" fill="#fff"/>"##);
    for (index, plot) in plots.iter().enumerate() {
        let x = WIDTH * (index % 2) as f64;
        let y = HEIGHT * (index / 2) as f64;
        let _ = writeln!(text, r#"<svg x="{x}" y="{y}" width="{WIDTH}" height="{HEIGHT}">{plot}</svg>"#);
    }
    text + "</svg>\n"
}

pub(crate) fn marked_svg(
    title: &str,
    across: Across,
    scale: Scale,
    series: &[Series],
    marks: &Marks,
) -> String {
    let points = || series.iter().flat_map(|one| &one.points);
    let project = |y: f64| if scale == Scale::Logarithmic { y.max(0.001).log10() } else { y };
    let values = || points().filter_map(|(_, y)| y.map(project));
    let (Some(low), Some(high)) = (values().reduce(f64::min), values().reduce(f64::max)) else {
        return String::new();
    };
    let levels = || marks.levels.iter().map(|(value, _)| project(*value));
    let low = levels().fold(low, f64::min);
    let high = levels().fold(high, f64::max);
    let (low, step) = if scale == Scale::Logarithmic { (low.floor(), 1.0) } else { (0.0, step_for(high)) };
    let steps = ((high - low) / step).floor() + 1.0;
    let x_max = points().map(|(x, _)| *x).fold(1.0, f64::max);
    let is_load = matches!(across, Across::Load);
    let loads = load_ticks(points().map(|(x, _)| *x).fold(x_max, f64::min), x_max);
    let share =
        |x: f64| if is_load { (x / loads[0]).log(loads[loads.len() - 1] / loads[0]) } else { x / x_max };
    let to_x = |x: f64| LEFT + share(x) * (RIGHT - LEFT);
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
    let mut grid: Vec<f64> = (0..=steps as u32).map(|index| low + f64::from(index) * step).collect();
    if is_load && scale == Scale::Logarithmic && steps <= 3.0 {
        grid.extend(
            (0..steps as u32).flat_map(|index| [2.0, 5.0].map(|at| low + f64::from(index) + project(at))),
        );
    }
    for value in grid {
        let y = to_y(value);
        let label = short(if scale == Scale::Logarithmic { 10f64.powf(value) } else { value });
        let _ = write!(body, r##"<path d="M{LEFT} {y:.1}H{RIGHT}" stroke="#ddd"/>"##);
        let _ =
            write!(body, r#"<text x="{}" y="{:.1}" text-anchor="end">{label}</text>"#, LEFT - 6.0, y + 4.0);
    }
    let x_step = if matches!(across, Across::Nines) { 1.0 } else { step_for(x_max) };
    let even = (0..=(x_max / x_step) as usize).map(|index| index as f64 * x_step);
    let ticks = if is_load { loads.clone() } else { even.collect() };
    for (index, tick) in ticks.into_iter().enumerate() {
        let label = match across {
            Across::Seconds { .. } => format!("{tick} s"),
            Across::Count | Across::Load => short(tick),
            Across::Nines => {
                ["p0", "p90", "p99", "p99.9", "p99.99", "p99.999"].get(index).copied().unwrap_or("").into()
            }
        };
        let x = to_x(tick);
        let _ = write!(body, r##"<path d="M{x:.1} {BOTTOM}v4" stroke="#666"/>"##);
        let _ = write!(body, r#"<text x="{x:.1}" y="{}" text-anchor="middle">{label}</text>"#, BOTTOM + 17.0);
    }
    let mut legend_x = LEFT;
    let mut legend_y = BOTTOM + 38.0;
    if is_load {
        let x = LEFT.midpoint(RIGHT);
        let y = BOTTOM + 33.0;
        let _ = write!(
            body,
            r##"<text x="{x}" y="{y}" text-anchor="middle" fill="#666">records a second</text>"##
        );
        legend_y += 16.0;
    }
    for (value, name) in &marks.levels {
        let y = to_y(project(*value));
        let _ = write!(body, r##"<path d="M{LEFT} {y:.1}H{RIGHT}" stroke="#c00" stroke-dasharray="5 4"/>"##);
        let _ = write!(
            body,
            r##"<text x="{}" y="{:.1}" fill="#c00">{}</text>"##,
            LEFT + 4.0,
            y - 4.0,
            escape(name)
        );
    }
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
    for dot in &marks.dots {
        let colour = COLOURS[dot.series % COLOURS.len()];
        let circle =
            format!(r#"<circle cx="{:.1}" cy="{:.1}" stroke="{colour}""#, to_x(dot.x), to_y(project(dot.y)));
        let fill = if dot.style == DotStyle::Hollow { "#fff" } else { colour };
        let _ = write!(body, r#"{circle} r="3" fill="{fill}"/>"#);
        if dot.style == DotStyle::Ringed {
            let _ = write!(body, r#"{circle} r="7" fill="none" stroke-width="2"/>"#);
        }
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

/// At least two ticks of a logarithmic axis, which enclose the range: 1, 2 and 5 times the powers of ten, or
/// only the powers if the range is wide.
fn load_ticks(min: f64, max: f64) -> Vec<f64> {
    let factors: &[f64] = if max / min > 1000.0 { &[1.0] } else { &[1.0, 2.0, 5.0] };
    let all: Vec<f64> =
        (0..=20).flat_map(|power| factors.iter().map(move |factor| factor * 10f64.powi(power))).collect();
    let first = all.partition_point(|tick| *tick < min).saturating_sub(1).min(all.len() - 2);
    let last = all.partition_point(|tick| *tick <= max).clamp(first + 1, all.len() - 1);
    all[first..=last].to_vec()
}

fn short(value: f64) -> String {
    let (unit, suffix) = [(1e9, "G"), (1e6, "M"), (1e3, "k")]
        .into_iter()
        .find(|(unit, _)| value >= *unit)
        .unwrap_or((1.0, ""));
    format!("{}{suffix}", (value / unit * 1000.0).round() / 1000.0)
}
