//! Scrapes and parses a node's `/metrics`.

use crate::http;
use std::collections::BTreeMap;
use std::net::SocketAddr;

#[derive(Clone, PartialEq, Debug)]
pub struct Series {
    pub name: String,
    pub labels: BTreeMap<String, String>,
    pub value: f64,
}

#[derive(Debug)]
pub struct Scrape(pub Vec<Series>);

impl Scrape {
    /// Scrapes a node. Series of one name must be adjacent and unique.
    pub fn of(address: SocketAddr) -> Scrape {
        Scrape::parse(&http::get(address, "/metrics"))
    }

    pub fn parse(text: &str) -> Scrape {
        let mut all = Vec::new();
        let mut families = Vec::new();
        let mut described = None;
        for line in text.lines() {
            if let Some(help) = line.strip_prefix("# HELP ") {
                described = help.split_once(' ').filter(|(_, text)| !text.is_empty()).map(|(name, _)| name);
                continue;
            }
            if let Some(family) = line.strip_prefix("# TYPE ") {
                let family = family.split(' ').next().expect("a name").to_owned();
                assert!(!families.contains(&family), "{family} has two places");
                assert_eq!(described.take(), Some(&*family), "a help line comes before the type");
                families.push(family);
                continue;
            }
            let (series, value) = line.rsplit_once(' ').expect("a series and its value");
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            let of = families.last().expect("a type comes first");
            assert!(
                matches!(name.strip_prefix(of), Some("" | "_bucket" | "_count" | "_sum")),
                "{name} is not of {of}"
            );
            let labels = labels.strip_suffix('}').expect("labels end").split("\",");
            let labels = labels.filter(|label| !label.is_empty()).map(|label| {
                let (name, value) = label.split_once("=\"").expect("a label and its value");
                (name.to_owned(), value.trim_end_matches('"').to_owned())
            });
            let series = Series {
                name: name.to_owned(),
                labels: labels.collect(),
                value: value.parse().expect("a number"),
            };
            all.push(series);
        }
        Scrape(all)
    }

    /// The series of a name that have these labels.
    pub fn all<'a>(&'a self, name: &'a str, labels: &'a [(&str, &str)]) -> impl Iterator<Item = &'a Series> {
        let has = |series: &Series, (name, value): &(&str, &str)| {
            series.labels.get(*name).is_some_and(|other| other == value)
        };
        self.0
            .iter()
            .filter(move |series| series.name == name && labels.iter().all(|label| has(series, label)))
    }

    /// The value of the only series with exactly these labels.
    pub fn value(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let found: Vec<_> =
            self.all(name, labels).filter(|series| series.labels.len() == labels.len()).collect();
        assert_eq!(found.len(), 1, "{name} {labels:?}: {found:?}");
        found[0].value
    }

    /// Returns the drop counter for a resource and reason.
    pub fn drops(&self, what: &str, reason: &str) -> f64 {
        self.value("corelog_server_bounds_drops_total", &[("what", what), ("reason", reason)])
    }

    /// The sum of all series of a name that have these labels.
    pub fn sum(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        self.all(name, labels).map(|series| series.value).sum()
    }
}
