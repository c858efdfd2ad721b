//! Clusters of real processes: their quorum, faults under load, and what an operator does with them.

mod faults;
mod load;
mod network;
mod operator;
mod quorum;

/// Where a test has to wait for the end of a session.
const SHORT_SESSIONS: [(&str, &str); 2] =
    [("broker.session.timeout.ms", "2500"), ("broker.heartbeat.interval.ms", "300")];

/// Whether there is time for the long forms.
fn is_full() -> bool {
    std::env::var_os("CLUSTER_FULL").is_some()
}
