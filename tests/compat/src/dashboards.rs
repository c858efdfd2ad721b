//! Prometheus scrapes Corelog, and Kafka with the JMX exporter, after the same client traffic. Every series
//! of the dashboards in `tests/it/dashboards` must exist. Counts of records, bytes, partitions and
//! connections must be equal, and process metrics must be in a plausible range.

use crate::here;
use crate::host::{Broker, Host};
use crate::report::Report;
use client::{Connection, FetchOptions, ProduceOptions};
use it::node::free_ports;
use it::prometheus::{Prometheus, dashboard_series};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::process::Command;
use std::time::{Duration, Instant};

const TOPIC: &str = "shown";
const WAIT_MAX: Duration = Duration::from_mins(2);

/// Ranges for the metrics that cannot be equal, by a substring of the name.
const RANGES: [(&str, RangeInclusive<f64>); 7] = [
    ("idle_percent", 0.01..=1.0),
    ("jvm_gc_", 0.0..=1e3),
    ("jvm_memory_", 1e6..=1e10),
    ("jvm_threads_", 1.0..=1e3),
    ("linux_disk_", 0.0..=1e10),
    ("process_cpu_seconds", 1e-3..=1e3),
    ("process_open_fds", 10.0..=1e4),
];

/// Returns how many checks failed.
pub fn run() -> u32 {
    let mut report = Report::new("dashboards");
    let mut running = None;
    report.check("Prometheus scrapes both brokers", || {
        running = Some(scraped()?);
        Ok(String::new())
    });
    let Some((prometheus, _hosts)) = running else { return report.close() };
    for (name, labels) in dashboard_series().collect::<BTreeMap<_, _>>() {
        report.check(name, || {
            let ours = prometheus.sum("corelog", name, &labels).ok_or("no series")?;
            let kafkas = match name {
                // The JMX exporter used this name before version 1.
                "jvm_memory_bytes_used" => prometheus.sum("kafka", "jvm_memory_used_bytes", &labels),
                // Kafka has these series per topic only after a request has failed.
                _ if name.contains("_failed") => prometheus.sum("kafka", name, &[]),
                _ => prometheus.sum("kafka", name, &labels),
            };
            let kafkas = kafkas.ok_or("no series of Kafka")?;
            let range = RANGES.into_iter().find(|(part, _)| name.contains(part));
            let range = range.map_or(kafkas..=kafkas, |(_, range)| range);
            let text = format!("{ours}, Kafka {kafkas}");
            if range.contains(&ours) && range.contains(&kafkas) { Ok(text) } else { Err(text) }
        });
    }
    report.close()
}

/// Starts both brokers, runs a client on each, and waits until Prometheus has scraped them.
fn scraped() -> Result<(Prometheus, Vec<(Host, Connection)>), String> {
    let [ours, kafkas] = free_ports::<2>().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let fetched = Command::new(here().join("peer/clients")).arg("exporter").output();
    let jar = crate::exchange::output_text(fetched.map_err(|e| e.to_string())?)?;
    let rules = here().join("../it/dashboards/rules.yml");
    let agent = format!("-javaagent:{}={kafkas}:{}", jar.lines().next().unwrap_or_default(), rules.display());
    let mut hosts = Vec::new();
    for broker in [Broker::Corelog, Broker::KAFKA] {
        let mut host = Host::format(broker, "dashboards", &[("corelog.admin.listener", &ours.to_string())]);
        host.jvm_options = Some(agent.clone());
        host.start();
        host.create_topic(TOPIC, 3)?;
        let connection = write_and_read(&host).map_err(|e| e.to_string())?;
        hosts.push((host, connection));
    }
    let jobs = [("corelog", ours), ("kafka", kafkas)];
    // Scraping a JVM takes seconds.
    let prometheus = Prometheus::start("prometheus", 10, &jobs);
    let began = Instant::now();
    while let Some((job, _)) = jobs.iter().find(|(job, _)| prometheus.sum(job, "up", &[]) != Some(1.0)) {
        if began.elapsed() > WAIT_MAX {
            return Err(format!("{job} is not scraped"));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok((prometheus, hosts))
}

fn write_and_read(host: &Host) -> Result<Connection, client::Error> {
    let mut connection = Connection::connect(host.address(), "dashboards", WAIT_MAX)?;
    for (partition, count) in [(0, 1), (1, 5), (2, 7), (0, 2)] {
        let mut batch = BatchBuilder::new(Offset(0));
        (0..count).for_each(|_| batch.append(Timestamp::NONE, None, Some(&[7; 100]), []));
        connection.produce(TOPIC, partition, &batch.finish(), &ProduceOptions::default())?;
        connection.fetch(TOPIC, partition, Offset(0), &FetchOptions::default())?;
    }
    Ok(connection)
}
