//! The settings that a container has when neither a file nor a variable gives them.
//!
//! Invariant: a key that is set keeps its items; `listeners` and the protocol map may gain the controller
//! listener.

use super::Draft;
use crate::admin::java::options::Options;
use std::path::Path;
use storage::meta_properties;

pub const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
pub const VOTERS: &str = "controller.quorum.voters";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const SINGLE_BROKER_KEYS: [&str; 5] = [
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
];
const ADMIN_ADDRESS: &str = "0.0.0.0:9404";
const DATA_DIR: &str = "/var/lib/kafka/data";
const BITNAMI_DATA_DIR: &str = "/bitnami/kafka/data";
/// Apache's image stores data there unless `log.dirs` is set. Corelog's image has neither directory, so an
/// existing one is a mounted volume.
const APACHE_DATA_DIRS: [&str; 2] = ["/tmp/kraft-combined-logs", "/tmp/kafka-logs"];

pub fn apply(draft: &mut Draft) {
    // Kafka 3 accepted a trailing comma, and Testcontainers for .NET writes one.
    for key in ["listeners", "advertised.listeners", PROTOCOL_MAP] {
        if draft.get(key).is_some_and(|value| value.ends_with(',')) {
            draft.props.insert(key.to_owned(), draft.list(key).join(","));
        }
    }
    let roles = draft.list("process.roles");
    let has_role = |role: &str| roles.is_empty() || roles.iter().any(|it| it == role);
    // An empty value still counts as a configured quorum: after a failed substitution, a member of a cluster
    // must not elect itself as the only voter.
    let has_quorum = [VOTERS, BOOTSTRAP_SERVERS].iter().any(|key| draft.props.contains_key(*key));
    if draft.get("listeners").is_none() && draft.get("advertised.listeners").is_some() {
        let on_all_addresses = |listener: &String| match parts(listener) {
            Some((name, _, port)) => format!("{name}://0.0.0.0:{port}"),
            None => listener.clone(),
        };
        let listeners: Vec<_> = draft.list("advertised.listeners").iter().map(on_all_addresses).collect();
        draft.set_default("listeners", listeners.join(","));
    }
    let is_alone = !has_quorum && has_role("broker") && has_role("controller");
    if is_alone {
        make_single_node(draft);
    }
    // Bitnami's image starts from Kafka's sample file, whatever the size of the cluster.
    if is_alone || draft.is_bitnami {
        SINGLE_BROKER_KEYS.iter().for_each(|key| draft.set_default(key, "1"));
    }
    if draft.get("log.dirs").or(draft.get("log.dir")).is_none() {
        let dir = data_dir(draft);
        draft.set_default("log.dirs", dir);
    }
    // Metrics reveal topic names, so they are served on all interfaces only if the node has no TLS, SASL or
    // authorizer.
    let is_open = !draft.protocols().values().any(|it| it.ends_with("SSL") || it.starts_with("SASL"));
    let is_confined = Options::read(&draft.variables, true).confines(ADMIN_ADDRESS);
    if is_open && draft.get("authorizer.class.name").is_none() && !is_confined {
        draft.props.entry("corelog.admin.listener".to_owned()).or_insert_with(|| ADMIN_ADDRESS.to_owned());
    }
}

fn make_single_node(draft: &mut Draft) {
    if draft.get("listeners").is_none() {
        draft.set_default("listeners", "PLAINTEXT://:9092");
        draft.set_default("advertised.listeners", "PLAINTEXT://localhost:9092");
    }
    let id = draft.get("node.id").or(draft.get("broker.id")).unwrap_or("1").to_owned();
    draft.set_default("node.id", &id);
    draft.set_default("process.roles", "broker,controller");
    draft.set_default("controller.listener.names", "CONTROLLER");
    let name = draft.list("controller.listener.names").into_iter().next().unwrap_or_default();
    let listeners = draft.list("listeners");
    let all = || listeners.iter().filter_map(|listener| parts(listener));
    let address = match all().find(|(known, ..)| known.eq_ignore_ascii_case(&name)) {
        Some((_, "" | "0.0.0.0" | "[::]", port)) => format!("localhost:{port}"),
        Some((_, host, port)) => format!("{host}:{port}"),
        None => {
            let port = (9093..).find(|port| all().all(|(.., used)| used != *port)).unwrap_or_default();
            let address = format!("localhost:{port}");
            draft.props.insert("listeners".to_owned(), format!("{},{name}://{address}", listeners.join(",")));
            draft.set_default(
                PROTOCOL_MAP,
                "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
            );
            let mut map = draft.list(PROTOCOL_MAP);
            if !map.iter().any(|pair| pair.split(':').next().is_some_and(|it| it.eq_ignore_ascii_case(&name)))
            {
                map.push(format!("{name}:PLAINTEXT"));
            }
            draft.props.insert(PROTOCOL_MAP.to_owned(), map.join(","));
            address
        }
    };
    draft.set_default(VOTERS, format!("{id}@{address}"));
}

/// Name, host and port.
fn parts(listener: &str) -> Option<(&str, &str, u16)> {
    let (name, address) = listener.split_once("://")?;
    let (host, port) = address.rsplit_once(':')?;
    Some((name, host, port.parse().ok()?))
}

/// Prefers data that one of the images left, then a volume at another image's path, then this image's own
/// volume.
fn data_dir(draft: &Draft) -> String {
    let mounts = std::fs::read(draft.path("/proc/self/mountinfo")).unwrap_or_default();
    let mounts = String::from_utf8_lossy(&mounts);
    let mut points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
    let has_bitnami_volume =
        points.any(|point| point != "/" && Path::new(BITNAMI_DATA_DIR).starts_with(point));
    let own = if has_bitnami_volume { BITNAMI_DATA_DIR } else { DATA_DIR };
    let known = [own, DATA_DIR, BITNAMI_DATA_DIR].into_iter().chain(APACHE_DATA_DIRS);
    let formatted = known.map(|dir| draft.path(dir)).find(|dir| dir.join(meta_properties::FILE).exists());
    let mounted = || APACHE_DATA_DIRS.iter().map(|dir| draft.path(dir)).find(|dir| dir.is_dir());
    formatted.or_else(mounted).unwrap_or_else(|| draft.path(own)).display().to_string()
}
