//! The Java classes that the values of Kafka 4.4's gauges have, since JMX clients cast them.
//!
//! A gauge that is not listed is a `Long` or a `Double`, as its value is. An attribute of Kafka's own metrics
//! library that is not listed is a `Double`.

use super::Datum;
use crate::view::metric::{Kind, Metric, parts_of};

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Class {
    Byte,
    Short,
    Int,
    Long,
    Double,
}

/// A class, the `type` of a bean, and the names of its gauges or attributes.
const LISTED: [(Class, &str, &str); 34] = [
    (Class::Byte, "KafkaServer", "BrokerState"),
    (Class::Short, "MetadataLoader", "FinalizedLevel"),
    (Class::Short, "node-metrics", "maximum-supported-level minimum-supported-level"),
    (Class::Int, "AssignmentsManager", "QueuedReplicaToDirAssignments"),
    (Class::Int, "DelayedOperationPurgatory", "NumDelayedOperations PurgatorySize"),
    (Class::Int, "FetchSessionCache", "NumIncrementalFetchSessions"),
    (
        Class::Int,
        "KafkaController",
        "ActiveBrokerCount ActiveControllerCount BrokerRegistrationState ControlledShutdownBrokerCount \
         FencedBrokerCount GlobalPartitionCount GlobalTopicCount IgnoredStaticVoters MetadataErrorCount \
         OfflinePartitionsCount PreferredReplicaImbalanceCount TimeSinceLastHeartbeatReceivedMs",
    ),
    (Class::Int, "Log", "NumLogSegments RetentionSizeInPercent"),
    (
        Class::Int,
        "LogCleaner",
        "DeadThreadCount cleaner-recopy-percent max-buffer-utilization-percent max-clean-time-secs \
         max-compaction-delay-secs",
    ),
    // Kafka's `uncleanable-bytes` is an `Integer` only while it is 0.
    (Class::Int, "LogCleanerManager", "max-dirty-percent uncleanable-bytes uncleanable-partitions-count"),
    (
        Class::Int,
        "LogManager",
        "CordonedLogDirectoryCount LogDirectoryCordoned LogDirectoryOffline OfflineLogDirectoryCount",
    ),
    (Class::Int, "MetadataLoader", "CurrentControllerId CurrentMetadataVersion"),
    (Class::Int, "Partition", "AtMinIsr InSyncReplicasCount ReplicasCount UnderMinIsr UnderReplicated"),
    (Class::Int, "RemoteLogManager", "LocalRetentionSizeInPercent RetentionSizeInPercent"),
    (Class::Int, "RemoteStorageThreadPool", "RemoteLogReaderTaskQueueSize"),
    (Class::Int, "ReplicaAlterLogDirsManager", "DeadThreadCount FailedPartitionsCount"),
    (Class::Int, "ReplicaFetcherManager", "DeadThreadCount FailedPartitionsCount"),
    (
        Class::Int,
        "ReplicaManager",
        "AtMinIsrPartitionCount LeaderCount OfflineReplicaCount PartitionCount \
         PartitionsWithLateTransactionsCount ProducerIdCount ReassigningPartitions \
         UnderMinIsrPartitionCount UnderReplicatedPartitions",
    ),
    (Class::Int, "RequestChannel", "RequestQueueSize ResponseQueueSize"),
    (Class::Int, "ShareSessionCache", "ShareSessionsCount"),
    (Class::Int, "Threading", "ThreadCount"),
    (Class::Int, "TransactionMarkerChannelManager", "LogAppendRetryQueueSize UnknownDestinationQueueSize"),
    (Class::Int, "broker-metadata-metrics", "ignored-static-voters"),
    (Class::Int, "plugins", "acls-total-count"),
    (
        Class::Int,
        "raft-metrics",
        "current-epoch current-leader current-vote log-end-epoch number-of-observers number-of-voters \
         number-unknown-voter-connections uncommitted-voter-change",
    ),
    (Class::Int, "socket-server-metrics", "connections"),
    (Class::Long, "Acceptor", "Count"),
    (Class::Long, "app-info", "StartTimeMs start-time-ms"),
    (
        Class::Long,
        "broker-metadata-metrics",
        "last-applied-record-lag-ms last-applied-record-offset last-applied-record-timestamp \
         metadata-apply-error-count metadata-load-error-count",
    ),
    (
        Class::Long,
        "group-coordinator-metrics",
        "classic-group-count consumer-group-count event-queue-size group-count num-partitions offset-count \
         share-group-count streams-group-count",
    ),
    (Class::Long, "raft-metrics", "high-watermark log-end-offset"),
    (Class::Long, "share-coordinator-metrics", "event-queue-size num-partitions"),
    (Class::Double, "ReplicaFetcherManager", "MinFetchRate"),
    (Class::Double, "SocketServer", "ExpiredConnectionsKilledCount"),
];

/// The class of a metric's numbers; `None` if they stay as they are.
pub fn of(metric: &Metric) -> Option<Class> {
    let (domain, keys) = parts_of(metric.bean);
    let key = |wanted: &str| keys.clone().find(|(key, _)| *key == wanted).map(|(_, value)| value);
    let name = match metric.kind {
        _ if domain.starts_with("corelog") => return None,
        Kind::Gauge => key("name")?,
        Kind::Attribute | Kind::Total => metric.attribute,
        Kind::Meter(_) | Kind::Histogram | Kind::Timer(_) | Kind::Buckets | Kind::Ratio => return None,
    };
    let listed = LISTED.iter().find(|(_, of_type, names)| {
        key("type") == Some(*of_type) && names.split(' ').any(|listed| listed == name)
    });
    let default = (metric.kind != Kind::Gauge && domain != "java.lang").then_some(Class::Double);
    listed.map(|(class, ..)| *class).or(default)
}

/// What `MBeanInfo` says of a metric's attributes. Only Kafka's own metrics library has descriptions.
pub fn description(metric: &Metric) -> &'static str {
    match metric.kind {
        Kind::Attribute | Kind::Total if metric.bean.starts_with("java.lang:") => metric.attribute,
        Kind::Attribute | Kind::Total => metric.help,
        _ => "Attribute exposed for management",
    }
}

impl Class {
    /// An integer that does not fit stays a `Long`.
    pub fn cast(self, value: Datum) -> Datum {
        let number = match value {
            Datum::Long(number) => number,
            Datum::Double(number) if self != Class::Double => number as i64,
            other => return other,
        };
        let narrow = match self {
            Class::Byte => number.try_into().ok().map(Datum::Byte),
            Class::Short => number.try_into().ok().map(Datum::Short),
            Class::Int => number.try_into().ok().map(Datum::Int),
            Class::Long => None,
            Class::Double => Some(Datum::Double(number as f64)),
        };
        narrow.unwrap_or(Datum::Long(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::table::TABLE;

    #[test]
    fn gauges_have_the_java_classes_of_kafkas() {
        for (bean, attribute, expected) in [
            ("name=BrokerState", "Value", Datum::Byte(3)),
            ("name=FinalizedLevel", "Value", Datum::Short(3)),
            ("name=UnderReplicatedPartitions", "Value", Datum::Int(3)),
            ("name=LogEndOffset", "Value", Datum::Long(3)),
            ("name=ExpiredConnectionsKilledCount", "Value", Datum::Double(3.0)),
            ("name=MessagesInPerSec", "Count", Datum::Long(3)),
            ("type=socket-server-metrics", "connection-count", Datum::Double(3.0)),
            ("type=raft-metrics", "current-leader", Datum::Int(3)),
            ("type=raft-metrics", "high-watermark", Datum::Long(3)),
            ("type=Threading", "ThreadCount", Datum::Int(3)),
            ("type=Runtime", "Uptime", Datum::Long(3)),
        ] {
            let metric = TABLE.iter().find(|it| it.bean.contains(bean) && it.attribute == attribute).unwrap();
            assert_eq!(of(metric).map_or(Datum::Long(3), |it| it.cast(Datum::Long(3))), expected, "{bean}");
        }
        assert_eq!(Class::Int.cast(Datum::Long(1 << 40)), Datum::Long(1 << 40));
    }
}
