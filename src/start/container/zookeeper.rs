//! Settings that were written for a broker with ZooKeeper. A lone broker runs as a single KRaft node.
//!
//! Invariant: settings that suggest several brokers are rejected, since each would become a cluster.

use super::Draft;
use super::defaults::{BOOTSTRAP_SERVERS, VOTERS};
use crate::log::Level;

const OFFSETS_FACTOR: &str = "offsets.topic.replication.factor";

/// Rewrites the settings of a lone broker, so that the defaults of a single node apply.
pub fn maybe_convert(draft: &mut Draft) -> Result<(), String> {
    if draft.get("zookeeper.connect").is_none() || draft.props.contains_key(BOOTSTRAP_SERVERS) {
        return Ok(());
    }
    // With -1, ZooKeeper generated the id.
    if draft.get("broker.id") == Some("-1") {
        draft.props.remove("broker.id");
    }
    let roles = draft.list("process.roles");
    let own = format!("{}@", draft.get("node.id").or(draft.get("broker.id")).unwrap_or("1"));
    // Without `process.roles`, Kafka 3 ignored `controller.quorum.voters`.
    let is_only_voter =
        roles.is_empty() && matches!(&draft.list(VOTERS)[..], [voter] if voter.starts_with(&own));
    if is_only_voter {
        draft.props.remove(VOTERS);
    } else if roles.len() == 1 || draft.props.contains_key(VOTERS) {
        return Ok(());
    }
    let is_first_id = match draft.get("broker.id") {
        None | Some("0" | "1") => true,
        Some("100" | "101" | "1000" | "1001") => draft.get(OFFSETS_FACTOR) == Some("1"),
        Some(_) => false,
    };
    let is_replicated = |key: &&str| draft.get(key).is_some_and(|value| value != "1");
    let factor = [OFFSETS_FACTOR, "default.replication.factor"].into_iter().find(is_replicated);
    if let Some(key) = (!is_first_id && !is_only_voter).then_some("broker.id").or(factor) {
        return Err(format!(
            "zookeeper.connect is set and {key} is not 1, as in a cluster of several brokers. Kafka 4 has no ZooKeeper: set \
             KAFKA_PROCESS_ROLES and KAFKA_CONTROLLER_QUORUM_VOTERS, or remove zookeeper.connect to run a single node"
        ));
    }
    convert_host_and_port(draft);
    // One broker's settings cannot prove that its cluster has no other brokers.
    let hint = "any other broker with this zookeeper.connect is a separate cluster with its own topics; to form one \
                cluster, set KAFKA_PROCESS_ROLES and KAFKA_CONTROLLER_QUORUM_VOTERS on all and use empty volumes";
    draft.note(
        Level::Warn,
        "ZooKeeper is not used; running as a cluster of one KRaft node",
        &[("hint", hint)],
    );
    Ok(())
}

/// Before Kafka 3.0, four keys could be used instead of `listeners`.
fn convert_host_and_port(draft: &mut Draft) {
    let keys = ["host.name", "port", "advertised.host.name", "advertised.port"];
    if draft.get("advertised.listeners").is_some() {
        return;
    }
    let [host, port, advertised_host, advertised_port] = keys.map(|key| draft.get(key));
    let configured = draft.list("listeners");
    let port = match &configured[..] {
        [] => port,
        [only] if only.starts_with("PLAINTEXT://") && advertised_host.is_some() => only.rsplit(':').next(),
        _ => return,
    };
    let listener = |host: &str, port: Option<&str>| format!("PLAINTEXT://{host}:{}", port.unwrap_or("9092"));
    let advertised_host = advertised_host.or(host).filter(|host| *host != "0.0.0.0").unwrap_or("localhost");
    let advertised = listener(advertised_host, advertised_port.or(port));
    let listeners = listener(host.unwrap_or_default(), port);
    draft.set_default("listeners", listeners);
    draft.set_default("advertised.listeners", advertised);
    draft.props.retain(|key, _| !keys.contains(&key.as_str()));
}
