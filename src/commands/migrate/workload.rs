//! `--workload`: writes the file, and reports what it has and what could not be observed.

use super::describe;
use super::report::Report;
use crate::output;
use crate::workload::bursts::Timeline;
use crate::workload::{INTERVAL_MIN, Source, Traffic, file, watch};
use kafka_client::cluster::Cluster;
use std::time::Duration;

pub fn write(cluster: &mut Cluster, file: &str, period: Duration, report: &mut Report) -> Result<(), String> {
    // An unwritable file fails before the wait, and an earlier workload stays until there is a new one.
    let existed = std::fs::symlink_metadata(file).is_ok();
    std::fs::File::options().append(true).create(true).open(file).map_err(|error| error.to_string())?;
    if !existed {
        std::fs::remove_file(file).map_err(|error| error.to_string())?;
    }
    output::print_error(&format!("Watching the traffic for {} s", period.as_secs()));
    let traffic = watch(cluster, period).map_err(|exception| describe(&exception))?;
    std::fs::write(file, file::to_yaml(&traffic)).map_err(|error| error.to_string())?;
    let message = format!(
        "{file} has the traffic of {} s: {} records a second of {:.0} bytes, to {} partitions",
        period.as_secs(),
        file::short(traffic.rate()),
        traffic.size_mean(),
        traffic.partitions()
    );
    let file = output::shell_word(file);
    report.note(
        "workload",
        message,
        &format!("Run `corelog bench {file} --bootstrap-server HOST:PORT` on a test cluster."),
    );
    report_unseen(&traffic, report);
    Ok(())
}

fn report_unseen(traffic: &Traffic, report: &mut Report) {
    const READ: &str = "To measure it, run as a user with Read on all topics.";
    report.unseen(
        "workload",
        "The producers' batching, acks and idempotence were not observed, and latency depends on them",
        "Give `corelog bench` their linger.ms, batch.size, acks and enable.idempotence with --command-config.",
    );
    let has = |is_source: fn(Source) -> bool| traffic.topics.iter().any(|it| is_source(it.records.source));
    if has(|source| matches!(source, Source::Logs { .. })) {
        let message = "The records of topics that could not be read: their size is estimated from the logs, so it \
                       includes keys, is after compression, and is too low if logs were compacted meanwhile; \
                       transaction markers count as records";
        report.unseen("workload", message, READ);
    }
    if has(|source| matches!(source, Source::Logs { size_min: Some(_) })) {
        let min = traffic.mean(|records| match records.source {
            Source::Logs { size_min: Some(min) } => min,
            _ => records.size_mean(),
        });
        let message = format!(
            "The share of batch headers in the logs: the record size is between {min:.0} and {:.0} bytes",
            traffic.size_mean()
        );
        report.unseen("workload", message, "Correct messageSize, or run as a user with Read on all topics.");
    }
    if has(|source| source == Source::Sampled) {
        let message =
            "Rare large records in busy topics whose logs were not seen to grow: a sample may lack them";
        report.unseen("workload", message, "Grant Describe on the cluster, or watch for a shorter time.");
    }
    if traffic.missed_topics > 0 {
        let message =
            format!("The record size of topics that are left out for it: {}", traffic.missed_topics);
        report.unseen("workload", message, READ);
    }
    let timelines =
        traffic.topics.iter().map(|it| (it.rate, Timeline { times: &traffic.times, counts: &it.counts }));
    let irregular =
        timelines.filter_map(|(rate, it)| it.burst().filter(|it| !it.is_periodic).map(|it| rate * it.share));
    if irregular.sum::<f64>() > traffic.rate() / 10.0 {
        let message =
            "How often bursts come: some did not recur evenly, so the rate is that of this watch alone";
        report.unseen("workload", message, "Raise --workload-seconds to several times their period.");
    }
    let interval_s = Timeline { times: &traffic.times, counts: &[] }.interval_s();
    if interval_s > 5.0 * INTERVAL_MIN.as_secs_f64() {
        let message = format!("Short bursts: the end offsets were polled every {interval_s:.1} s");
        report.unseen("workload", message, "If you know of some, add `burst` to the file.");
    }
    if traffic.missed_partitions > 0 {
        let message =
            format!("The traffic of partitions that reported no offset: {}", traffic.missed_partitions);
        report.unseen("workload", message, "Run it again when all brokers are up.");
    }
    if traffic.topics.iter().all(|topic| topic.groups.is_none()) {
        let message =
            "Consumers: no group with these topics was seen, so the workload has one consumer per topic";
        report.unseen("workload", message, "If there are groups, grant Describe on them.");
    }
}
