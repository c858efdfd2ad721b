//! The number of shards in a Kubernetes pod. It applies to every command that starts a node.

use crate::log;
use crate::settings::Settings;

/// A pod without a CPU limit sees all CPUs of a host that it shares.
const SHARDS_MAX: u16 = 4;

/// `None` leaves the number to the layout of the CPUs.
pub fn shards_count(settings: &Settings) -> Option<u16> {
    let cpus_count = std::thread::available_parallelism().map_or(1, usize::from);
    let Some(count) = limit(settings, cpus_count).filter(|_| shards::is_pod_without_cpu_limit()) else {
        return settings.shards;
    };
    let hint = "set corelog.shards, or KAFKA_CORELOG_SHARDS with --from-env, to the pod's CPU request";
    log::info(
        "the pod has no CPU limit; limiting the number of shards",
        &[("shards", &count), ("hint", &hint)],
    );
    Some(count)
}

fn limit(settings: &Settings, cpus_count: usize) -> Option<u16> {
    let is_configured = settings.shards.is_some() || settings.cpus.is_some();
    (!is_configured).then(|| cpus_count.min(SHARDS_MAX.into()) as u16)
}

#[cfg(test)]
mod tests {
    use crate::settings::tests::with;

    #[test]
    fn a_pod_without_a_cpu_limit_defaults_to_at_most_four_shards() {
        let limit = |lines, cpus_count| super::limit(&with(lines, &[]), cpus_count);
        assert_eq!([limit("", 2), limit("", 64)], [Some(2), Some(4)]);
        assert_eq!([limit("corelog.shards=9", 64), limit("corelog.cpus=0", 64)], [None, None]);
    }
}
