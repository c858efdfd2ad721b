//! Tiered storage for the topic `t`.

use metadata::records::Resource;

use crate::offset_checker::list_offsets;
use crate::rig::Rig;
use crate::rig::records::config;

pub const SETTINGS: [(&str, &str); 9] = [
    ("remote.log.storage.system.enable", "true"),
    (
        "remote.log.storage.manager.class.name",
        "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    ),
    ("rsm.config.dir", "/remote"),
    ("remote.log.metadata.manager.listener.name", "PLAIN"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
    ("remote.log.manager.task.interval.ms", "100"),
    ("log.retention.check.interval.ms", "100"),
    ("log.initial.task.delay.ms", "100"),
    ("transaction.partition.verification.enable", "false"),
];

pub fn set(rig: &mut Rig, configs: &[(&str, &str)]) {
    rig.apply(&Vec::from_iter(configs.iter().map(|(key, value)| config(Resource::topic("t"), key, value))));
}

/// Enables tiered storage for `t`, with two small batches per segment. Only the active segment stays local.
pub fn tier(rig: &mut Rig) {
    rig.topic("__remote_log_metadata", 9, 1);
    set(
        rig,
        &[
            ("internal.segment.bytes", "160"),
            ("remote.storage.enable", "true"),
            ("local.retention.bytes", "1"),
        ],
    );
}

/// The error code and offset that ListOffsets returns.
pub fn listed(rig: &mut Rig, timestamp: i64) -> (i16, i64) {
    let row = rig.request_and_wait(11, &list_offsets("t", 0, timestamp)).topics[0].partitions[0];
    (row.error_code, row.offset)
}

/// The log start offset and the local log start offset.
pub fn starts(rig: &mut Rig) -> (i64, i64) {
    (listed(rig, -2).1, listed(rig, -4).1)
}
