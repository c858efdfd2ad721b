//! The fixed limits that a client or an operator can hit. The constants are private to their modules, so
//! their values are read from the source.

use std::path::Path;

/// A description, the file, and the constant in it. A constant with `SIZE` or `BYTES` in its name counts
/// bytes.
type Limit = (&'static str, &'static str, &'static str);

#[rustfmt::skip]
const SECTIONS: [(&str, &[Limit]); 6] = [
    ("Requests", &[
        ("A request other than Produce, JoinGroup or SyncGroup, and one metadata change", "raft/src/config.rs", "BATCH_BYTES_MAX"),
        ("Array elements in one request", "protocol/src/wire.rs", "REQUEST_ELEMENTS_MAX"),
        ("Produce requests in progress on one connection; more wait", "shards/broker/src/connections/mod.rs", "PRODUCES_IN_FLIGHT_MAX"),
        ("Fetch sessions on one shard", "shards/broker/src/api/fetch/session.rs", "SESSIONS_SIZE_MAX"),
        ("Repeated or unknown resources in a DescribeConfigs response", "shards/broker/src/api/describe_configs.rs", "SURPLUS_SIZE_MAX"),
        ("Quotas in use", "shards/broker/src/node/quotas.rs", "USAGES_COUNT_MAX"),
        ("Controller mutation quotas in use", "raft/metadata/src/controller/mutations.rs", "BUCKETS_COUNT_MAX"),
    ]),
    ("Groups and transactions", &[
        ("Protocols in a JoinGroup", "shards/coordinator/src/checks.rs", "PROTOCOLS_COUNT_MAX"),
        ("Pending members of a group", "shards/coordinator/src/classic/join.rs", "PENDING_MEMBERS_COUNT_MAX"),
        ("Topics in a share member's subscription", "shards/coordinator/src/share/heartbeat.rs", "TOPICS_COUNT_MAX"),
        ("Requests that wait for a share group's state operation", "shards/coordinator/src/share/state.rs", "QUEUED_COUNT_MAX"),
        ("Partitions that a DescribeShareGroupOffsets names", "shards/broker/src/api/groups/share_offsets.rs", "PARTITIONS_COUNT_MAX"),
        ("Subtopologies, topics and configs of a streams topology", "shards/coordinator/src/streams/validation.rs", "TOPOLOGY_ENTRIES_COUNT_MAX"),
        ("Input partitions of a streams topology", "shards/coordinator/src/streams/topology.rs", "INPUT_PARTITIONS_COUNT_MAX"),
        ("Bytes of a subtopology id", "shards/coordinator/src/streams/validation.rs", "SUBTOPOLOGY_ID_LEN_MAX"),
        ("Client tags of a streams member", "shards/coordinator/src/streams/validation.rs", "CLIENT_TAGS_COUNT_MAX"),
        ("A compiled subscription regex", "shards/coordinator/src/consumer/expression.rs", "SIZE_MAX"),
        ("Names in the records of one offset commit", "shards/coordinator/src/offsets.rs", "KEYS_SIZE_MAX"),
        ("Repeated partitions in an OffsetFetch", "shards/broker/src/api/groups/offset_fetch.rs", "PARTITIONS_REPEATED_MAX"),
        ("Partitions in one share session", "shards/broker/src/share/sessions.rs", "SESSION_PARTITIONS_COUNT_MAX"),
        ("Partitions in all share sessions of a broker", "shards/broker/src/share/sessions.rs", "ALL_PARTITIONS_COUNT_MAX"),
        ("Errors, acknowledged and new partitions with which a ShareFetch waits for records", "shards/broker/src/messages/share.rs", "WAITING_ROWS_COUNT_MAX"),
        ("Share-partitions in the memory of one shard", "shards/broker/src/share/mod.rs", "PARTITIONS_COUNT_MAX"),
        ("Offsets of one batch that are acquired beyond `share.partition.max.record.locks`", "shards/broker/src/share/window.rs", "OVERSHOOT_COUNT_MAX"),
        ("State batches of one share-partition", "shards/coordinator/src/share_state/mod.rs", "BATCHES_COUNT_MAX"),
        ("Record keys of one request to the share coordinator", "shards/broker/src/coordinators/persister/mod.rs", "KEYS_SIZE_MAX"),
        ("Milliseconds for which a request to the share coordinator is retried", "shards/broker/src/coordinators/persister/mod.rs", "RETRY_MS_MAX"),
        ("Filters in a ListTransactions", "shards/broker/src/api/transactions/administration.rs", "FILTERS_COUNT_MAX"),
    ]),
    ("Metadata", &[
        ("Characters in a topic name", "raft/metadata/src/topics.rs", "NAME_LENGTH_MAX"),
        ("Metadata records from one request", "raft/metadata/src/controller/mod.rs", "RECORDS_PER_REQUEST_MAX"),
        ("Replicas created by one request", "raft/metadata/src/controller/mod.rs", "REPLICAS_PER_REQUEST_MAX"),
        ("The voter set, with its listeners", "raft/src/config.rs", "VOTERS_BYTES_MAX"),
        ("Epochs that a quorum request may be ahead", "raft/src/config.rs", "EPOCH_STEP_MAX"),
    ]),
    ("Queues, per shard", &[
        ("`peer-request`: requests of one API for another node", "shards/broker/src/peers/link.rs", "QUEUED_COUNT_MAX"),
        ("`peer-connection`: connections to other nodes", "shards/broker/src/peers/links.rs", "LINKS_COUNT_MAX"),
        ("`controller-request`: requests while no controller is known", "shards/broker/src/quorum/forward.rs", "DEFERRED_COUNT_MAX"),
        ("`transaction-request`: markers or partitions for another broker", "shards/broker/src/coordinators/remote.rs", "QUEUED_COUNT_MAX"),
        ("`share-state-request`: pending requests to share coordinators", "shards/broker/src/coordinators/persister/mod.rs", "PENDING_COUNT_MAX"),
        ("`listing`: ListGroups and ListTransactions queries", "shards/broker/src/coordinators/listing.rs", "WAITING_COUNT_MAX"),
        ("`coordinator-request`: partitions, members and topics in the requests that wait for one coordinator; a request counts as 10 more", "shards/broker/src/coordinators/queue.rs", "ITEMS_COUNT_MAX"),
        ("`topic-creation`: topics being auto-created", "shards/broker/src/broker_lifecycle/auto_create.rs", "IN_FLIGHT_COUNT_MAX"),
    ]),
    ("Node and storage", &[
        ("Shards", "shards/topology/src/cpus.rs", "SHARDS_MAX"),
        ("A decompressed batch that can be compacted", "storage/src/jobs/clean/filter.rs", "DECOMPRESSED_BYTES_MAX"),
        ("Records from remote storage in one Fetch response", "shards/broker/src/api/fetch/remote.rs", "RESPONSE_BYTES_MAX"),
        ("Pending remote reads; more get no records", "storage/objects/src/store.rs", "PENDING_READS_MAX"),
        ("Pending copies and deletions of remote segments", "storage/objects/src/store.rs", "PENDING_WRITES_MAX"),
        ("One partition's remote records in a Fetch response", "storage/objects/src/read.rs", "READ_BYTES_MAX"),
        ("An index or producer snapshot of a remote segment", "storage/objects/src/load.rs", "INDEX_BYTES_MAX"),
        ("Chunks of a compressed remote segment", "storage/objects/src/manifest.rs", "CHUNKS_COUNT_MAX"),
        ("Log messages waiting for a slow reader", "src/log/writer.rs", "QUEUE_BYTES_MAX"),
        ("`server.log`, before it is rolled", "src/node/start_script.rs", "SERVER_LOG_BYTES_MAX"),
        ("Nodes of `corelog cluster start`", "src/commands/cluster/local.rs", "NODES_MAX"),
    ]),
    ("Admin listener", &[
        ("Connections", "src/admin/connections.rs", "CONNECTIONS_MAX"),
        ("A request body", "src/admin/server.rs", "BODY_SIZE_MAX"),
        ("Jolokia requests in one body", "src/metrics/jolokia.rs", "REQUESTS_MAX"),
        ("The responses to one Jolokia body", "src/admin/server.rs", "BULK_SIZE_MAX"),
        ("Their allowance beyond that, for each topic and each replica", "src/admin/server.rs", "BULK_ALLOWANCE_SIZE"),
        ("An MBean name or pattern", "src/metrics/jolokia.rs", "BEAN_SIZE_MAX"),
        ("Slow requests kept of each of the last 15 minutes", "src/admin/console/day.rs", "RECENT_REQUESTS_COUNT_MAX"),
        ("Slow requests kept of each earlier minute, for a day", "src/admin/console/day.rs", "REQUESTS_COUNT_MAX"),
        ("Clients that a node lists, loudest first", "src/admin/console/clients.rs", "CLIENTS_COUNT_MAX"),
        ("Telemetry series of one client", "shards/broker/src/messages/series.rs", "SERIES_MAX"),
    ]),
];

/// The page below its title.
pub fn body() -> String {
    let mut text = "\
These limits are fixed; configurable ones are in [config.md](config.md). For what a client sees at a limit, read
[differences.md](differences.md#resource-limits). A full queue is counted as a [drop](../run/monitoring.md#dropped-work).
"
    .to_owned();
    for (title, limits) in SECTIONS {
        text += &format!("\n## {title}\n\n| What | At most | Source |\n|---|---|---|\n");
        for (what, file, name) in limits {
            text += &format!("| {what} | {} | [`{name}`](../../{file}) |\n", shown(name, value(file, name)));
        }
    }
    text
}

/// Evaluates a constant that is a number, or one number shifted by another.
fn value(file: &str, name: &str) -> u64 {
    let source =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).unwrap_or_default();
    let evaluate = || {
        let (_, declaration) = source.split_once(&format!("const {name}: "))?;
        let expression = declaration.split_once('=')?.1.split_once(';')?.0.replace(['_', ' '], "");
        let (number, shift) = expression.split_once("<<").unwrap_or((&expression, "0"));
        Some(number.parse::<u64>().ok()? << shift.parse::<u32>().ok()?)
    };
    evaluate()
        .unwrap_or_else(|| panic!("{file} has no constant {name} that is a plain number: update {}", file!()))
}

fn shown(name: &str, value: u64) -> String {
    let is_size = name.contains("SIZE") || name.contains("BYTES");
    match value.trailing_zeros() {
        20.. if is_size => format!("{} MiB", value >> 20),
        10.. if is_size => format!("{} KiB", value >> 10),
        _ => {
            let digits = value.to_string();
            let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
            groups.collect::<Vec<_>>().join(",") + if is_size { " bytes" } else { "" }
        }
    }
}
