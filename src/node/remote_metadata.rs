//! Prevents the start of a broker whose remote log metadata is in another cluster.
//!
//! Kafka keeps `__remote_log_metadata` wherever the `bootstrap.servers` of its metadata manager point, and
//! Corelog always in its own cluster. Most such settings name this cluster, by an address that the config
//! alone does not distinguish from another cluster's. A broker that missed the difference would find no
//! remote segments, and raise the log start offsets past them.

use std::path::Path;
use std::sync::mpsc::channel;
use std::time::Duration;

use client::{Connection, Security};
use metadata::config::remote_log::RemoteLogConfig;
use metadata::config::static_config::StaticConfig;
use storage::jobs::disk::StdDisk;
use storage::remote::records::METADATA_TOPIC;

/// How long startup waits for the bootstrap servers. They are down when the whole cluster starts.
const TIMEOUT: Duration = Duration::from_secs(3);
const SERVERS_COUNT_MAX: usize = 16;

pub fn check_cluster(config: &StaticConfig, cluster_id: &str) -> Result<(), String> {
    let Some(remote) = config.remote_log.as_ref().filter(|it| !it.other_servers.is_empty()) else {
        return Ok(());
    };
    let image = shards::examine::image(&StdDisk, Path::new(&config.node.metadata_log_dir));
    if image.topic_named(METADATA_TOPIC).is_some() {
        return Ok(());
    }
    let is_tiered = |topic: &str| {
        let value = image.topic_config(topic).and_then(|config| config.get("remote.storage.enable"));
        value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    };
    let evidence = match cluster_of(remote) {
        Some(id) if id == cluster_id => return Ok(()),
        Some(id) => format!("belongs to cluster {id}, not to {cluster_id}"),
        // Kafka creates `__remote_log_metadata` at its first start, before any tiered topic. If tiered topics
        // exist without it, it must be in another cluster.
        None if image.topics_from("").any(|topic| is_tiered(&topic.name)) => {
            format!("does not respond, and this cluster has tiered topics but no {METADATA_TOPIC}")
        }
        None => return Ok(()),
    };
    Err(format!(
        "bootstrap.servers of the remote log metadata manager ({}) {evidence}. Corelog keeps {METADATA_TOPIC} only in its own \
         cluster. Remove the setting if no other cluster has metadata of this one's remote segments",
        remote.other_servers.join(",")
    ))
}

/// The cluster id of the first server that responds in time.
fn cluster_of(remote: &RemoteLogConfig) -> Option<String> {
    let mut properties = remote.client.clone();
    properties.entry("security.protocol".to_owned()).or_insert_with(|| remote.protocol.name().to_owned());
    let security = Security::from_properties(&properties).ok()?;
    let (sender, ids) = channel();
    for server in remote.other_servers.iter().take(SERVERS_COUNT_MAX) {
        let server = server.clone();
        let sender = sender.clone();
        let security = security.clone();
        // A name lookup has no timeout of its own.
        let _ = std::thread::Builder::new().spawn(move || {
            let mut connection = Connection::connect_with(&server, "corelog", TIMEOUT, &security).ok()?;
            let id = connection.metadata(Some(&[])).ok()?.cluster_id?.into_owned();
            sender.send(id).ok()
        });
    }
    drop(sender);
    ids.recv_timeout(TIMEOUT).ok()
}
