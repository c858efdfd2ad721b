//! Runs Prometheus and lists the series that well-known dashboards query.

use crate::folder::Folder;
use crate::http::call;
use crate::node::free_ports;
use crate::process::Process;
use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};

/// Excludes series that only Kafka has: its metadata log, and a combined node's connections to its own
/// controller.
const OF_CLIENTS: &str = r#"topic!="__cluster_metadata",listener!="CONTROLLER""#;

/// The series that dashboards query, each with the labels that they select or sum by.
pub fn dashboard_series() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    let lists =
        [include_str!("../dashboards/strimzi-kafka.txt"), include_str!("../dashboards/grafana-721.txt")];
    lists.into_iter().flat_map(series_of)
}

/// Parses a list of `dashboards/`.
pub fn series_of(list: &str) -> impl Iterator<Item = (&str, Vec<&str>)> {
    list.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let (name, labels) = line.split_once(' ').unwrap_or((line, ""));
        (name, labels.split_whitespace().collect())
    })
}

/// Killed on drop.
pub struct Prometheus {
    address: SocketAddr,
    _process: Process,
    _folder: Folder,
}

impl Prometheus {
    /// Starts Prometheus with the shipped alerts, and one named scrape job per target. The interval also
    /// limits a scrape's duration.
    pub fn start(program: impl AsRef<OsStr>, interval_s: u32, jobs: &[(&str, SocketAddr)]) -> Prometheus {
        let [address] = free_ports::<1>().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let folder = Folder::new("prometheus");
        let alerts = folder.file("alerts.yaml", include_str!("../../../deploy/monitoring/alerts.yaml"));
        let mut config =
            format!("global: {{scrape_interval: {interval_s}s, evaluation_interval: {interval_s}s}}\n");
        config += &format!("rule_files: ['{}']\nscrape_configs:\n", alerts.display());
        for (job, target) in jobs {
            config += &format!("- {{job_name: {job}, static_configs: [{{targets: ['{target}']}}]}}\n");
        }
        let mut command = Command::new(program);
        command.arg(format!("--config.file={}", folder.file("prometheus.yml", &config).display()));
        command.arg(format!("--storage.tsdb.path={}", folder.join("data").display()));
        command.arg(format!("--web.listen-address={address}"));
        let process = Process::start(command.stdout(Stdio::null()).stderr(Stdio::null()));
        Prometheus { address, _process: process, _folder: folder }
    }

    /// Sums a job's series with this name and these labels. Returns `None` if there are none or Prometheus is
    /// not up yet.
    pub fn sum(&self, job: &str, name: &str, labels: &[&str]) -> Option<f64> {
        let labels: String = labels.iter().map(|label| format!(",{label}!=\"\"")).collect();
        self.value(&format!("sum({name}{{job=\"{job}\"{labels},{OF_CLIENTS}}})"))
    }

    /// The first value of a query's result. Returns `None` if it is empty or Prometheus is not up yet.
    pub fn value(&self, query: &str) -> Option<f64> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let (_, body) = call(self.address, "GET", &format!("/api/v1/query?query={encoded}"), "").ok()?;
        // The response ends like this: `"value":[1797916534.1,"3"]}]}}`.
        let (_, value) = body.split_once("\"value\":[")?;
        value.split('"').nth(1)?.parse().ok()
    }
}
