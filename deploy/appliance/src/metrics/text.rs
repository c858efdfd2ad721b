//! Prometheus's text format. Pure.
//!
//! Invariant: all series of a name are contiguous, after its `# HELP` and `# TYPE` lines.

use std::collections::BTreeMap;

/// The lines of each name.
#[derive(Default)]
pub struct Metrics(BTreeMap<String, String>);

impl Metrics {
    /// A name that ends with `_total` is a counter, and any other a gauge.
    pub fn add(&mut self, name: &str, labels: &[(&str, &str)], value: f64) {
        let escape = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let labels: Vec<_> =
            labels.iter().map(|(label, text)| format!("{label}=\"{}\"", escape(text))).collect();
        let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
        *self.0.entry(name.into()).or_default() += &format!("{name}{labels} {value}\n");
    }

    pub fn text(self) -> String {
        let family = |(name, series): (String, String)| {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            format!("# HELP {name} As in the node exporter.\n# TYPE {name} {kind}\n{series}")
        };
        self.0.into_iter().map(family).collect()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn series_are_grouped_and_labels_escaped() {
        let mut metrics = super::Metrics::default();
        metrics.add("a_total", &[("x", "\"\\\n"), ("y", "")], 1.0);
        metrics.add("b", &[], 0.5);
        metrics.add("a_total", &[("x", "2")], 2.0);
        let text = metrics.text();
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("# HELP")).collect();
        let first = r#"a_total{x="\"\\\n",y=""} 1"#;
        assert_eq!(lines, ["# TYPE a_total counter", first, "a_total{x=\"2\"} 2", "# TYPE b gauge", "b 0.5"]);
    }
}
