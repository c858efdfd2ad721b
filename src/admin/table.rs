//! The one table of metrics: each with Kafka's name for it among its MBeans, or with one of our own in the domain `corelog`.
//!
//! Where Kafka counts something that cannot happen here, the metric is there and says 0, since dashboards and alerts add it to others. What
//! would have to be made up is not there.

use crate::admin::metric::{
    CORE_TIME, MICROSECONDS, Metric, Out, Value, attribute, gauge, histogram, meter, ratio, timer, total,
};
use crate::admin::view::{Core, View};
use crate::settings::KAFKA_VERSION;
use shards::metrics::{ApiCounts, Histogram, LoadTimes, TopicCounts};
use shards::report::{PartitionReport, QuorumReport, ShardReport};

/// The newer and the older name of the JVM's exporter.
const MEMORY: &[&str] = &["jvm_memory_used_bytes", "jvm_memory_bytes_used"];

/// How far beyond the longest timeout a transaction counts as late (KIP-664).
const LATE_TRANSACTION_MARGIN_MS: i64 = 5 * 60_000;

macro_rules! table {
    ($($metric:expr;)*) => { &[$($metric,)*] };
}

/// See the module's comment.
pub static TABLE: &[Metric] = table! {
    // What clients write and read, for all topics and for each.
    meter("kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec", "messages", |v, out| all(v, out, |t| t.messages_in)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec,topic=*", "messages", |v, out| each(v, out, |t| t.messages_in)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec", "bytes", |v, out| all(v, out, |t| t.bytes_in)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec,topic=*", "bytes", |v, out| each(v, out, |t| t.bytes_in)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec", "bytes", |v, out| all(v, out, |t| t.bytes_out)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec,topic=*", "bytes", |v, out| each(v, out, |t| t.bytes_out)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalProduceRequestsPerSec", "requests", |v, out| all(v, out, |t| t.produces)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalProduceRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.produces)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalFetchRequestsPerSec", "requests", |v, out| all(v, out, |t| t.fetches)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalFetchRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.fetches)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec", "requests", |v, out| all(v, out, |t| t.failed_produces)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_produces)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec", "requests", |v, out| all(v, out, |t| t.failed_fetches)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_fetches)).of_topics();
    meter("kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesInPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.replication.bytes_in)));
    meter("kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesOutPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.replication.bytes_out)));
    meter("kafka.server:type=BrokerTopicMetrics,name=ReassignmentBytesInPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.replication.reassignment_bytes_in)));
    meter("kafka.server:type=BrokerTopicMetrics,name=ReassignmentBytesOutPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.replication.reassignment_bytes_out)));
    meter("kafka.server:type=BrokerTopicMetrics,name=ProduceMessageConversionsPerSec", "requests", |_, out| one(out, 0_u64));
    meter("kafka.server:type=BrokerTopicMetrics,name=FetchMessageConversionsPerSec", "requests", |_, out| one(out, 0_u64));
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesRejectedPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.faults.bytes_rejected)));
    meter("kafka.server:type=BrokerTopicMetrics,name=InvalidMessageCrcRecordsPerSec", "requests", |v, out| one(out, sum(v, |core| core.report.faults.invalid_checksums)));
    meter("kafka.server:type=BrokerTopicMetrics,name=InvalidOffsetOrSequenceRecordsPerSec", "requests", |v, out| one(out, sum(v, |core| core.report.faults.invalid_offsets)));
    meter("kafka.server:type=BrokerTopicMetrics,name=NoKeyCompactedTopicRecordsPerSec", "requests", |v, out| one(out, sum(v, |core| core.report.faults.missing_keys)));
    meter("kafka.server:type=BrokerTopicMetrics,name=InvalidMagicNumberRecordsPerSec", "requests", |_, out| one(out, 0_u64));
    // Requests. Times are those between two turns of a core: what is answered in the turn in which it came took 0.
    meter("kafka.network:type=RequestMetrics,name=RequestsPerSec,request=*,version=*", "requests", requests);
    meter("kafka.network:type=RequestMetrics,name=ErrorsPerSec,request=*,error=*", "requests", errors);
    histogram("kafka.network:type=RequestMetrics,name=TotalTimeMs,request=*", |v, out| times(v, out, |api| api.times.clone(), CORE_TIME));
    histogram("kafka.network:type=RequestMetrics,name=RemoteTimeMs,request=*", |v, out| times(v, out, |api| api.times.clone(), CORE_TIME));
    histogram("kafka.network:type=RequestMetrics,name=LocalTimeMs,request=*", |v, out| times(v, out, zeros, 1.0));
    histogram("kafka.network:type=RequestMetrics,name=RequestQueueTimeMs,request=*", |v, out| times(v, out, zeros, 1.0));
    histogram("kafka.network:type=RequestMetrics,name=ResponseQueueTimeMs,request=*", |v, out| times(v, out, zeros, 1.0));
    histogram("kafka.network:type=RequestMetrics,name=ResponseSendTimeMs,request=*", |v, out| times(v, out, zeros, 1.0));
    histogram("kafka.network:type=RequestMetrics,name=ThrottleTimeMs,request=*", |v, out| times(v, out, throttles, 1.0));
    histogram("kafka.network:type=RequestMetrics,name=RequestBytes,request=*", |v, out| times(v, out, |api| api.sizes.clone(), 1.0));
    gauge("kafka.network:type=RequestChannel,name=RequestQueueSize", |v, out| one(out, sum(v, |core| core.loop_.lane_backlog)));
    gauge("kafka.network:type=RequestChannel,name=ResponseQueueSize", |_, out| one(out, 0_u64));
    gauge("kafka.server:type=DelayedOperationPurgatory,name=PurgatorySize,delayedOperation=*", delayed);
    gauge("kafka.server:type=DelayedOperationPurgatory,name=NumDelayedOperations,delayedOperation=*", delayed);
    meter("kafka.server:type=DelayedFetchMetrics,name=ExpiresPerSec,fetcherType=*", "requests", |v, out| {
        out(&["consumer"], sum(v, |core| core.report.fetches_expired).into());
        out(&["follower"], sum(v, |core| core.report.replication.fetches_expired).into());
    });
    meter("kafka.server:type=DelayedProduceMetrics,name=ExpiresPerSec", "requests", |v, out| one(out, sum(v, |core| core.report.produces_expired)));
    // Fetch sessions (KIP-227) and clients that tell of themselves (KIP-714).
    gauge("kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions", |v, out| one(out, of_shards(v, |s| s.fetch_sessions)));
    gauge("kafka.server:type=FetchSessionCache,name=NumIncrementalFetchPartitionsCached", |v, out| one(out, of_shards(v, |s| s.fetch_session_partitions)));
    meter("kafka.server:type=FetchSessionCache,name=IncrementalFetchSessionEvictionsPerSec", "evictions", |v, out| one(out, of_shards(v, |s| s.fetch_session_evictions)));
    attribute("kafka.server:type=client-metrics", "instance-count", |v, out| one(out, of_shards(v, |s| s.telemetry_instances)));
    total("kafka.server:type=client-metrics", "unknown-subscription-request-count", |v, out| one(out, of_shards(v, |s| s.telemetry_unknown_subscriptions)));
    // Connections, and how busy the cores are that serve them.
    attribute("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "connection-count", |v, out| traffic(v, out, |t| t.opened - t.closed));
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "connection-creation-total", |v, out| traffic(v, out, |t| t.opened));
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "connection-close-total", |v, out| traffic(v, out, |t| t.closed));
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "incoming-byte-total", |v, out| traffic(v, out, |t| t.received));
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "outgoing-byte-total", |v, out| traffic(v, out, |t| t.sent));
    gauge("kafka.network:type=SocketServer,name=ExpiredConnectionsKilledCount", |v, out| one(out, sum(v, |core| core.loop_.closed_idle)));
    gauge("kafka.network:type=SocketServer,name=MemoryPoolUsed", |v, out| one(out, v.cores[0].loop_.buffer_bytes));
    gauge("kafka.network:type=SocketServer,name=NetworkProcessorAvgIdlePercent", |v, out| out(&[], idle(v)));
    gauge("kafka.network:type=Processor,name=IdlePercent,networkProcessor=*", |v, out| {
        for (number, core) in v.shards().iter().enumerate() {
            out(&[&number.to_string()], Value::Float(core.idle));
        }
    });
    ratio("kafka.server:type=KafkaRequestHandlerPool,name=RequestHandlerAvgIdlePercent", |v, out| out(&[], idle(v)));
    ratio("kafka.server:type=KafkaRequestHandlerPool,name=BrokerRequestHandlerAvgIdlePercent", |v, out| out(&[], idle(v)));
    ratio("kafka.server:type=KafkaRequestHandlerPool,name=ControllerRequestHandlerAvgIdlePercent", quorum_idle);
    // Partitions: how many, and how each stands.
    gauge("kafka.server:type=ReplicaManager,name=PartitionCount", |v, out| one(out, v.partitions.len())).of_partitions();
    gauge("kafka.server:type=ReplicaManager,name=LeaderCount", |v, out| one(out, count(v, |p| p.is_led))).of_partitions();
    gauge("kafka.server:type=ReplicaManager,name=UnderReplicatedPartitions", |v, out| one(out, count(v, is_under_replicated))).of_partitions();
    gauge("kafka.server:type=ReplicaManager,name=UnderMinIsrPartitionCount", |v, out| one(out, count(v, is_under_min_isr))).of_partitions();
    gauge("kafka.server:type=ReplicaManager,name=AtMinIsrPartitionCount", |v, out| one(out, count(v, is_at_min_isr))).of_partitions();
    gauge("kafka.server:type=ReplicaManager,name=OfflineReplicaCount", |v, out| one(out, count(v, |p| p.is_offline))).of_partitions();
    gauge("kafka.server:type=ReplicaManager,name=ReassigningPartitions", |v, out| one(out, count(v, |p| p.is_led && p.is_reassigned))).of_partitions();
    gauge("kafka.server:type=ReplicaFetcherManager,name=MaxLag,clientId=*", |v, out| {
        out(&["Replica"], Value::Int(v.partitions.iter().filter_map(|p| Some(p.lag?.1)).max().unwrap_or(0)));
    }).of_partitions();
    gauge("kafka.server:type=FetcherLagMetrics,name=ConsumerLag,clientId=*,topic=*,partition=*", |v, out| {
        for (p, (leader, lag)) in v.partitions.iter().filter_map(|p| Some((p, p.lag?))) {
            out(&[&format!("ReplicaFetcherThread-0-{leader}"), &p.topic, &p.partition.to_string()], Value::Int(lag));
        }
    }).of_partitions();
    gauge("kafka.server:type=ReplicaFetcherManager,name=DeadThreadCount,clientId=*", |_, out| out(&["Replica"], Value::Int(0)));
    attribute("kafka.server:type=LeaderReplication", "byte-rate", |v, out| throttled(v, out, 0));
    attribute("kafka.server:type=FollowerReplication", "byte-rate", |v, out| throttled(v, out, 1));
    gauge("kafka.server:type=ReplicaManager,name=PartitionsWithLateTransactionsCount", |v, out| {
        let late = v.now_ms() - most(v, |s| s.transaction_timeout_ms_max) as i64 - LATE_TRANSACTION_MARGIN_MS;
        one(out, v.partitions.iter().filter(|p| p.is_led && p.oldest_transaction.is_some_and(|at| at.0 < late)).count());
    }).of_partitions();
    gauge("kafka.server:type=ReplicaManager,name=ProducerIdCount", |v, out| one(out, v.partitions.iter().map(|p| p.producers).sum::<u64>())).of_partitions();
    meter("kafka.server:type=ReplicaManager,name=IsrExpandsPerSec", "expands", |v, out| one(out, sum(v, |core| core.report.replication.isr_expands)));
    meter("kafka.server:type=ReplicaManager,name=IsrShrinksPerSec", "shrinks", |v, out| one(out, sum(v, |core| core.report.replication.isr_shrinks)));
    meter("kafka.server:type=ReplicaManager,name=FailedIsrUpdatesPerSec", "failedUpdates", |v, out| one(out, sum(v, |core| core.report.replication.failed_isr_updates)));
    gauge("kafka.cluster:type=Partition,name=ReplicasCount,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(if p.is_led { p.replicas.into() } else { 0 }))).of_partitions();
    gauge("kafka.cluster:type=Partition,name=InSyncReplicasCount,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(if p.is_led { p.isr.into() } else { 0 }))).of_partitions();
    gauge("kafka.cluster:type=Partition,name=UnderReplicated,topic=*,partition=*", |v, out| partitions(v, out, |p| is_under_replicated(p).into())).of_partitions();
    gauge("kafka.cluster:type=Partition,name=UnderMinIsr,topic=*,partition=*", |v, out| partitions(v, out, |p| is_under_min_isr(p).into())).of_partitions();
    gauge("kafka.cluster:type=Partition,name=AtMinIsr,topic=*,partition=*", |v, out| partitions(v, out, |p| is_at_min_isr(p).into())).of_partitions();
    gauge("kafka.cluster:type=Partition,name=LastStableOffsetLag,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(p.stable_lag))).of_partitions();
    gauge("kafka.log:type=Log,name=LogStartOffset,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(p.log_start.0))).of_partitions();
    gauge("kafka.log:type=Log,name=LogEndOffset,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(p.log_end.0))).of_partitions();
    gauge("kafka.log:type=Log,name=NumLogSegments,topic=*,partition=*", |v, out| partitions(v, out, |p| p.segments.into())).of_partitions();
    gauge("kafka.log:type=Log,name=Size,topic=*,partition=*", |v, out| partitions(v, out, |p| p.size_bytes.into())).of_partitions();
    // Disks.
    timer("kafka.log:type=LogFlushStats,name=LogFlushRateAndTimeMs", "calls", |v, out| {
        let mut all = Histogram::default();
        v.cores.iter().for_each(|core| all.add(&core.report.syncs));
        out(&[], Value::Spread(&all, MICROSECONDS));
    });
    gauge("kafka.log:type=LogManager,name=OfflineLogDirectoryCount", |v, out| one(out, v.cores[0].report.failed_dirs.len()));
    gauge("kafka.log:type=LogManager,name=LogDirectoryOffline,logDirectory=*", |v, out| {
        for (place, dir) in (0..).zip(&v.facts.log_dirs) {
            out(&[dir], v.cores[0].report.failed_dirs.contains(&place).into());
        }
    });
    gauge("kafka.log:type=LogManager,name=CordonedLogDirectoryCount", |v, out| one(out, v.cores[0].report.cordoned_dirs.len()));
    gauge("kafka.log:type=LogManager,name=LogDirectoryCordoned,logDirectory=*", |v, out| {
        for (place, dir) in (0..).zip(&v.facts.log_dirs) {
            out(&[dir], v.cores[0].report.cordoned_dirs.contains(&place).into());
        }
    });
    // The log cleaner: cores clean in turns, as threads do there.
    gauge("kafka.log:type=LogCleaner,name=DeadThreadCount", |_, out| one(out, 0_u64));
    gauge("kafka.log:type=LogCleaner,name=cleaner-recopy-percent", |v, out| {
        let (before, after) = (of_shards(v, |s| s.cleaner.last_before), of_shards(v, |s| s.cleaner.last_after));
        one(out, 100 * after / before.max(1));
    });
    gauge("kafka.log:type=LogCleaner,name=max-buffer-utilization-percent", |v, out| one(out, most(v, |s| s.cleaner.last_key_percent)));
    gauge("kafka.log:type=LogCleaner,name=max-clean-time-secs", |v, out| one(out, most(v, |s| s.cleaner.last_ms / 1000)));
    gauge("kafka.log:type=LogCleanerManager,name=max-dirty-percent", |v, out| one(out, most(v, |s| (100.0 * s.cleaner.dirtiest_ratio) as u64)));
    gauge("kafka.log:type=LogCleanerManager,name=time-since-last-run-ms", |v, out| {
        let looked = v.cores.iter().filter_map(|core| core.report.shard?.cleaner.looked_at).max();
        out(&[], Value::Int((v.now_ms() - looked.map_or(v.facts.started_ms, |at| at.0)).max(0)));
    });
    gauge("kafka.log:type=LogCleanerManager,name=uncleanable-partitions-count,logDirectory=*", |v, out| uncleanable(v, out, |_| 1)).of_partitions();
    gauge("kafka.log:type=LogCleanerManager,name=uncleanable-bytes,logDirectory=*", |v, out| uncleanable(v, out, |bytes| bytes)).of_partitions();
    meter("kafka.utils:type=Throttler,name=cleaner-io", "bytes", |v, out| one(out, of_shards(v, |s| s.cleaner.moved_bytes))).named(&["kafka_utils_throttler_cleaner_io_count_total"]);
    gauge("kafka.server:type=KafkaServer,name=linux-disk-read-bytes", |v, out| one(out, v.process.io("read_bytes")));
    gauge("kafka.server:type=KafkaServer,name=linux-disk-write-bytes", |v, out| one(out, v.process.io("write_bytes")));
    gauge("kafka.server:type=KafkaServer,name=linux-disk-cancelled-write-bytes", |v, out| one(out, v.process.io("cancelled_write_bytes")));
    gauge("kafka.server:type=KafkaServer,name=linux-disk-rchar", |v, out| one(out, v.process.io("rchar")));
    gauge("kafka.server:type=KafkaServer,name=linux-disk-wchar", |v, out| one(out, v.process.io("wchar")));
    gauge("kafka.server:type=KafkaServer,name=linux-disk-syscr", |v, out| one(out, v.process.io("syscr")));
    gauge("kafka.server:type=KafkaServer,name=linux-disk-syscw", |v, out| one(out, v.process.io("syscw")));
    // The node and its controller.
    attribute("kafka.server:type=app-info", "version", |_, out| out(&[], Value::Word(KAFKA_VERSION)));
    attribute("kafka.server:type=app-info", "start-time-ms", |v, out| out(&[], Value::Int(v.facts.started_ms)));
    gauge("kafka.server:type=MetadataLoader,name=AvgIdleRatio", quorum_idle);
    gauge("kafka.controller:type=ControllerEventManager,name=AvgIdleRatio", quorum_idle);
    gauge("kafka.server:type=KafkaServer,name=BrokerState", |v, out| one(out, v.state.broker_state()));
    gauge("kafka.server:type=KafkaServer,name=ClusterId", |v, out| out(&[], Value::Word(&v.facts.cluster)));
    gauge("kafka.server:type=MetadataLoader,name=CurrentMetadataVersion", |v, out| one(out, v.image.metadata_version().0 as u64));
    gauge("kafka.server:type=MetadataLoader,name=FinalizedLevel,featureName=*", |v, out| {
        out(&["metadataVersion"], one_level(v.image.metadata_version().0));
        v.image.features.levels.iter().for_each(|(name, level)| out(&[&camel_case(name)], one_level(*level)));
    });
    gauge("kafka.server:type=MetadataLoader,name=CurrentControllerId", |v, out| quorum(v, out, leader));
    gauge("kafka.server:type=MetadataLoader,name=HandleLoadSnapshotCount", |v, out| quorum(v, out, |q| q.snapshots_read.into()));
    // Where this run has written none, its age is that of the run.
    gauge("kafka.server:type=SnapshotEmitter,name=LatestSnapshotGeneratedAgeMs", |v, out| {
        let written = v.cores.iter().find_map(|core| core.report.quorum.as_ref()?.snapshot);
        out(&[], Value::Int((v.now_ms() - written.map_or(v.facts.started_ms, |(at, _)| at.0)).max(0)));
    });
    gauge("kafka.server:type=SnapshotEmitter,name=LatestSnapshotGeneratedBytes", |v, out| quorum(v, out, |q| q.snapshot.map_or(0, |(_, size)| size).into()));
    attribute("kafka.server:type=broker-metadata-metrics", "last-applied-record-offset", |v, out| out(&[], Value::Int(v.image.provenance.last.0)));
    attribute("kafka.server:type=broker-metadata-metrics", "last-applied-record-timestamp", |v, out| out(&[], Value::Int(v.image.provenance.timestamp.0)));
    attribute("kafka.server:type=broker-metadata-metrics", "last-applied-record-lag-ms", |v, out| out(&[], Value::Int(v.now_ms() - v.image.provenance.timestamp.0)));
    attribute("kafka.server:type=broker-metadata-metrics", "metadata-load-error-count", |_, out| one(out, 0_u64));
    attribute("kafka.server:type=broker-metadata-metrics", "metadata-apply-error-count", |_, out| one(out, 0_u64));
    gauge("kafka.controller:type=KafkaController,name=ActiveControllerCount", |v, out| quorum(v, out, |q| q.is_active.into()));
    gauge("kafka.controller:type=KafkaController,name=ActiveBrokerCount", |v, out| one(out, v.image.brokers.values().filter(|b| !b.fenced).count()));
    gauge("kafka.controller:type=KafkaController,name=FencedBrokerCount", |v, out| one(out, v.image.brokers.values().filter(|b| b.fenced).count()));
    gauge("kafka.controller:type=KafkaController,name=ControlledShutdownBrokerCount", |v, out| one(out, v.image.brokers.values().filter(|b| !b.fenced && b.in_controlled_shutdown).count()));
    // The numbers are those of KIP-1131.
    gauge("kafka.controller:type=KafkaController,name=BrokerRegistrationState,broker=*", |v, out| {
        for b in v.image.brokers.values() {
            out(&[&b.id.0.to_string()], Value::Int(if b.fenced { 10 } else if b.in_controlled_shutdown { 20 } else { 30 }));
        }
    });
    gauge("kafka.controller:type=KafkaController,name=LastAppliedRecordLagMs", |v, out| out(&[], Value::Int(v.now_ms() - v.image.provenance.timestamp.0)));
    gauge("kafka.controller:type=KafkaController,name=GlobalTopicCount", |v, out| one(out, v.image.topics().len()));
    gauge("kafka.controller:type=KafkaController,name=GlobalPartitionCount", |v, out| one(out, v.image.partition_count()));
    gauge("kafka.controller:type=KafkaController,name=OfflinePartitionsCount", |v, out| one(out, v.image.partitions().filter(|(_, _, p)| !p.has_leader()).count()));
    gauge("kafka.controller:type=KafkaController,name=PreferredReplicaImbalanceCount", |v, out| one(out, v.image.partitions().filter(|(_, _, p)| !p.has_preferred_leader()).count()));
    gauge("kafka.controller:type=KafkaController,name=LastAppliedRecordOffset", |v, out| out(&[], Value::Int(v.image.provenance.last.0)));
    gauge("kafka.controller:type=KafkaController,name=LastAppliedRecordTimestamp", |v, out| out(&[], Value::Int(v.image.provenance.timestamp.0)));
    gauge("kafka.controller:type=KafkaController,name=NewActiveControllersCount", |v, out| quorum(v, out, |q| q.leaders_seen.into()));
    gauge("kafka.controller:type=KafkaController,name=LastCommittedRecordOffset", |v, out| quorum(v, out, |q| Value::Int(q.high_watermark.0 - 1)));
    gauge("kafka.controller:type=KafkaController,name=MetadataErrorCount", |_, out| one(out, 0_u64));
    meter("kafka.controller:type=ControllerStats,name=UncleanLeaderElectionsPerSec", "elections", |v, out| one(out, sum(v, |core| core.report.faults.unclean_elections)));
    meter("kafka.controller:type=ControllerStats,name=ElectionFromEligibleLeaderReplicasPerSec", "elections", |v, out| one(out, sum(v, |core| core.report.faults.elr_elections)));
    attribute("kafka.server:type=raft-metrics", "current-state", |v, out| quorum(v, out, |q| Value::Word(q.state)));
    attribute("kafka.server:type=raft-metrics", "current-leader", |v, out| quorum(v, out, leader));
    attribute("kafka.server:type=raft-metrics", "current-vote", |v, out| quorum(v, out, |q| Value::Int(q.vote.map_or(-1, |id| id.0.into()))));
    attribute("kafka.server:type=raft-metrics", "current-epoch", |v, out| quorum(v, out, |q| Value::Int(q.epoch.0.into())));
    attribute("kafka.server:type=raft-metrics", "high-watermark", |v, out| quorum(v, out, |q| Value::Int(q.high_watermark.0)));
    attribute("kafka.server:type=raft-metrics", "log-end-offset", |v, out| quorum(v, out, |q| Value::Int(q.log_end.0)));
    attribute("kafka.server:type=raft-metrics", "log-end-epoch", |v, out| quorum(v, out, |q| Value::Int(q.log_end_epoch.0.into())));
    attribute("kafka.server:type=raft-metrics", "number-of-voters", |v, out| quorum(v, out, |q| q.voters.into()));
    attribute("kafka.server:type=raft-metrics", "uncommitted-voter-change", |v, out| quorum(v, out, |q| q.has_uncommitted_voters.into()));
    attribute("kafka.server:type=raft-metrics", "poll-idle-ratio-avg", quorum_idle);
    // Transactions and groups.
    attribute("kafka.server:type=transaction-coordinator-metrics", "partition-load-time-max", |v, out| one(out, most(v, |s| s.loads[0].ms_max)));
    attribute("kafka.server:type=transaction-coordinator-metrics", "partition-load-time-avg", |v, out| mean_load(v, out, |s| s.loads[0]));
    attribute("kafka.server:type=group-coordinator-metrics", "partition-load-time-max", |v, out| one(out, most(v, |s| s.loads[1].ms_max)));
    attribute("kafka.server:type=group-coordinator-metrics", "partition-load-time-avg", |v, out| mean_load(v, out, |s| s.loads[1]));
    attribute("kafka.server:type=group-coordinator-metrics", "offset-count", |v, out| one(out, v.offsets_count)).of_groups();
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroups", |v, out| one(out, groups(v, "classic", ""))).of_groups();
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumOffsets", |v, out| one(out, v.offsets_count)).of_groups();
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsPreparingRebalance", |v, out| one(out, groups(v, "classic", "PreparingRebalance"))).of_groups();
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsCompletingRebalance", |v, out| one(out, groups(v, "classic", "CompletingRebalance"))).of_groups();
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsStable", |v, out| one(out, groups(v, "classic", "Stable"))).of_groups();
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsDead", |v, out| one(out, groups(v, "classic", "Dead"))).of_groups();
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsEmpty", |v, out| one(out, groups(v, "classic", "Empty"))).of_groups();
    attribute("kafka.server:type=group-coordinator-metrics,protocol=*", "group-count", |v, out| {
        for kind in ["classic", "consumer"] {
            out(&[kind], groups(v, kind, "").into());
        }
    }).of_groups();
    attribute("kafka.server:type=group-coordinator-metrics,state=*", "classic-group-count", |v, out| states(v, out, "classic", &["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty"])).of_groups();
    attribute("kafka.server:type=group-coordinator-metrics,state=*", "consumer-group-count", |v, out| states(v, out, "consumer", &["Empty", "Assigning", "Reconciling", "Stable", "Dead"])).of_groups();
    // The process, under the names that exporters for the JVM give it. There is no JVM: its heap is the memory that nothing else holds, and
    // there is no collector that could take time.
    total("java.lang:type=OperatingSystem", "ProcessCpuTime", |v, out| out(&[], Value::Scaled(v.process.cpu.as_nanos() as i64, 1e9))).named(&["process_cpu_seconds_total"]);
    attribute("java.lang:type=OperatingSystem", "OpenFileDescriptorCount", |v, out| one(out, v.process.open_files)).named(&["process_open_fds"]);
    attribute("java.lang:type=OperatingSystem", "MaxFileDescriptorCount", |v, out| one(out, v.process.open_files_max)).named(&["process_max_fds"]);
    attribute("java.lang:type=OperatingSystem", "CommittedVirtualMemorySize", |v, out| one(out, v.process.virtual_bytes)).named(&["process_virtual_memory_bytes"]);
    attribute("corelog.process:type=Memory", "ResidentBytes", |v, out| one(out, v.process.anonymous_bytes + v.process.mapped_bytes)).named(&["process_resident_memory_bytes"]);
    attribute("java.lang:type=Runtime", "StartTime", |v, out| out(&[], Value::Scaled(v.facts.started_ms, 1e3))).named(&["process_start_time_seconds"]);
    attribute("java.lang:type=Runtime", "Uptime", |v, out| out(&[], Value::Scaled(v.uptime().as_millis() as i64, 1e3))).named(&["process_uptime_seconds"]);
    attribute("java.lang:type=Threading", "ThreadCount", |v, out| one(out, v.process.threads_count())).named(&["jvm_threads_current"]);
    attribute("java.lang:type=Memory", "HeapMemoryUsage", |v, out| out(&[], Value::Usage(v.process.anonymous_bytes))).named(MEMORY).labelled("area", "heap");
    attribute("java.lang:type=Memory", "NonHeapMemoryUsage", |v, out| out(&[], Value::Usage(v.process.mapped_bytes))).named(MEMORY).labelled("area", "nonheap");
    total("java.lang:type=GarbageCollector,name=none", "CollectionCount", |_, out| one(out, 0_u64)).named(&["jvm_gc_collection_seconds_count"]).labelled("gc", "none");
    total("java.lang:type=GarbageCollector,name=none", "CollectionTime", |_, out| one(out, 0_u64)).named(&["jvm_gc_collection_seconds_sum"]).labelled("gc", "none");
    // Our own: each core, and everything that a bound has had dropped.
    meter("corelog.shards:type=Core,name=TurnsPerSec,core=*", "turns", |v, out| cores(v, out, |core| core.loop_.turns.into()));
    meter("corelog.shards:type=Core,name=SystemCallsPerSec,core=*,call=*", "calls", calls);
    gauge("corelog.shards:type=Core,name=IdlePercent,core=*", |v, out| cores(v, out, |core| Value::Float(core.idle)));
    gauge("corelog.shards:type=Core,name=Connections,core=*", |v, out| cores(v, out, |core| core.loop_.connections.into()));
    gauge("corelog.shards:type=Core,name=Jobs,core=*", |v, out| cores(v, out, |core| core.loop_.jobs.into()));
    gauge("corelog.shards:type=Core,name=LaneBacklog,core=*", |v, out| cores(v, out, |core| core.loop_.lane_backlog.into()));
    meter("corelog.shards:type=Core,name=LanePausesPerSec,core=*", "turns", |v, out| cores(v, out, |core| core.loop_.lane_pauses.into()));
    gauge("corelog.shards:type=Core,name=DetouredFiles,core=*", |v, out| cores(v, out, |core| core.loop_.detours.into()));
    meter("corelog.server:type=Bounds,name=DropsPerSec,what=*,reason=*", "drops", |v, out| {
        out(&["connection", "idle"], sum(v, |core| core.loop_.closed_idle).into());
        out(&["connection", "frame-length"], sum(v, |core| core.loop_.closed_bad_length).into());
        out(&["connection", "short-file"], sum(v, |core| core.loop_.closed_short_file).into());
        out(&["connection", "stalled"], sum(v, |core| core.loop_.closed_stalled).into());
        out(&["connection", "no-answer"], sum(v, |core| core.report.closed_unanswered).into());
        out(&["write", "no-room"], sum(v, |core| core.report.faults.without_room).into());
        out(&["peer-request", "queue-full"], sum(v, |core| core.report.refused.peer_requests).into());
        out(&["peer-connection", "no-room"], sum(v, |core| core.report.refused.peer_connections).into());
        out(&["controller-request", "queue-full"], sum(v, |core| core.report.refused.controller_requests).into());
        out(&["transaction-request", "queue-full"], sum(v, |core| core.report.refused.transaction_requests).into());
        out(&["listing", "queue-full"], sum(v, |core| core.report.refused.listings).into());
        out(&["topic-creation", "queue-full"], sum(v, |core| core.report.refused.topic_creations).into());
        out(&["fetch-wait", "no-room"], sum(v, |core| core.report.refused.fetch_waits).into());
        out(&["controller-request", "backlog"], sum(v, |core| core.report.quorum.as_ref().map_or(0, |q| q.backlog_refusals)).into());
        out(&["quota-usage", "no-room"], of_shards(v, |s| s.quotas_uncounted).into());
        out(&["fetch-session", "no-room"], of_shards(v, |s| s.fetch_session_evictions).into());
        out(&["client-series", "no-room"], of_shards(v, |s| s.telemetry_without_room).into());
        out(&["client-series", "left-out"], of_shards(v, |s| s.telemetry_left_out).into());
        v.drops.iter().for_each(|(what, reason, count)| out(&[what, reason], (*count).into()));
        out(&["producer", "no-room"], v.producers_dropped.into());
    }).of_partitions();
    meter("corelog.log:type=Log,name=TornTailsPerSec", "logs", |v, out| one(out, sum(v, |core| core.report.faults.torn_tails)));
    meter("corelog.log:type=Log,name=RepairsPerSec", "logs", |v, out| one(out, sum(v, |core| core.report.faults.repairs)));
    gauge("corelog.log:type=Log,name=DamagedRanges", |v, out| one(out, v.partitions.iter().map(|p| p.holes).sum::<u64>())).of_partitions();
};

fn one<'a>(out: &mut Out<'_>, value: impl Into<Value<'a>>) {
    out(&[], value.into());
}

fn all(view: &View, out: &mut Out<'_>, of: fn(&TopicCounts) -> u64) {
    one(out, of(&view.all_topics));
}

fn each(view: &View, out: &mut Out<'_>, of: fn(&TopicCounts) -> u64) {
    view.topics.iter().for_each(|(name, counts)| out(&[name], of(counts).into()));
}

fn sum(view: &View, of: fn(&Core) -> u64) -> u64 {
    view.cores.iter().map(of).sum()
}

fn of_shards(view: &View, of: fn(&ShardReport) -> u64) -> u64 {
    view.cores.iter().filter_map(|core| core.report.shard.as_ref()).map(of).sum()
}

/// The greatest of all shards.
fn most(view: &View, of: fn(&ShardReport) -> u64) -> u64 {
    view.cores.iter().filter_map(|core| core.report.shard.as_ref()).map(of).max().unwrap_or(0)
}

/// Of the logs in each dir that cannot be compacted: the sum of something that follows from how much there would be.
fn uncleanable(view: &View, out: &mut Out<'_>, of: fn(u64) -> u64) {
    for (place, dir) in (0..).zip(&view.facts.log_dirs) {
        let there = view.partitions.iter().filter(|partition| partition.dir == place);
        out(&[dir], there.filter_map(|partition| partition.uncleanable_bytes).map(of).sum::<u64>().into());
    }
}

fn cores(view: &View, out: &mut Out<'_>, of: fn(&Core) -> Value<'_>) {
    view.cores.iter().enumerate().for_each(|(number, core)| out(&[&number.to_string()], of(core)));
}

fn idle(view: &View) -> Value<'static> {
    let shards = view.shards();
    Value::Float(shards.iter().map(|core| core.idle).sum::<f64>() / shards.len().max(1) as f64)
}

fn quorum_idle(view: &View, out: &mut Out<'_>) {
    out(&[], Value::Float(view.cores.last().map_or(1.0, |core| core.idle)));
}

/// As in Kafka it is there once a replica has been throttled.
fn throttled(view: &View, out: &mut Out<'_>, side: usize) {
    if view.cores.iter().filter_map(|core| core.report.shard).any(|shard| shard.throttled_bytes[side] > 0) {
        out(&[], Value::Float(view.cores.iter().map(|core| core.throttled_rates[side]).sum()));
    }
}

fn mean_load(view: &View, out: &mut Out<'_>, of: fn(&ShardReport) -> LoadTimes) {
    let loads = view.cores.iter().filter_map(|core| core.report.shard.as_ref()).map(of);
    let (count, ms) = loads.fold((0, 0), |(count, ms), load| (count + load.count, ms + load.ms_sum));
    out(&[], Value::Float(ms as f64 / count.max(1) as f64));
}

fn partitions(view: &View, out: &mut Out<'_>, of: fn(&PartitionReport) -> Value<'_>) {
    for partition in view.partitions.iter().filter(|partition| !partition.is_offline) {
        out(&[&partition.topic, &partition.partition.to_string()], of(partition));
    }
}

fn count(view: &View, is_one: fn(&PartitionReport) -> bool) -> u64 {
    view.partitions.iter().filter(|partition| is_one(partition)).count() as u64
}

fn is_under_replicated(partition: &PartitionReport) -> bool {
    partition.is_led && partition.isr < partition.replicas
}

fn is_under_min_isr(partition: &PartitionReport) -> bool {
    partition.is_led && partition.isr < partition.min_isr
}

fn is_at_min_isr(partition: &PartitionReport) -> bool {
    partition.is_led && partition.isr == partition.min_isr
}

fn quorum(view: &View, out: &mut Out<'_>, of: fn(&QuorumReport) -> Value<'_>) {
    let reports = view.cores.iter().filter_map(|core| core.report.quorum.as_ref());
    reports.for_each(|report| out(&[], of(report)));
}

fn leader(quorum: &QuorumReport) -> Value<'static> {
    Value::Int(quorum.leader.map_or(-1, |leader| leader.0.into()))
}

fn one_level(level: i16) -> Value<'static> {
    Value::Int(level.into())
}

/// `group.version` is `groupVersion` there.
fn camel_case(feature: &str) -> String {
    let mut words = feature.split('.');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| {
        let (head, rest) = word.split_at(word.len().min(1));
        name + &head.to_ascii_uppercase() + rest
    })
}

fn groups(view: &View, kind: &str, state: &str) -> u64 {
    let wanted =
        view.groups.iter().filter(|row| row.kind == kind && (state.is_empty() || row.state == state));
    wanted.map(|row| row.count).sum()
}

fn states(view: &View, out: &mut Out<'_>, kind: &str, states: &[&str]) {
    states.iter().for_each(|state| out(&[state], groups(view, kind, state).into()));
}

/// Every API by its name. Kafka counts a Fetch also as that of a consumer or a follower.
fn apis(view: &View, mut see: impl FnMut(&str, &ApiCounts)) {
    for (name, api) in &view.apis {
        see(name, api);
        if *name == "Fetch" {
            let mut followers = ApiCounts::default();
            view.cores.iter().for_each(|core| followers.add(&core.report.follower_fetches));
            see("FetchConsumer", &api.without(&followers));
            if followers.sizes.count() > 0 {
                see("FetchFollower", &followers);
            }
        }
    }
}

fn requests(view: &View, out: &mut Out<'_>) {
    apis(view, |name, api| {
        for (version, count) in api.requests.iter().enumerate().filter(|(_, count)| **count > 0) {
            out(&[name, &version.to_string()], (*count).into());
        }
    });
}

fn errors(view: &View, out: &mut Out<'_>) {
    for (name, api) in &view.apis {
        if api.successes > 0 {
            out(&[name, "NONE"], api.successes.into());
        }
        api.errors.iter().for_each(|(code, count)| out(&[name, code.name()], (*count).into()));
    }
}

fn times(view: &View, out: &mut Out<'_>, of: fn(&ApiCounts) -> Histogram, unit: f64) {
    apis(view, |name, api| out(&[name], Value::Spread(&of(api), unit)));
}

fn zeros(api: &ApiCounts) -> Histogram {
    let mut zeros = Histogram::default();
    zeros.record_zeros(api.times.count());
    zeros
}

fn throttles(api: &ApiCounts) -> Histogram {
    let mut all = api.throttles.clone();
    all.record_zeros(api.times.count().saturating_sub(all.count()));
    all
}

/// Requests that wait for others than the core that has taken them up.
fn delayed(view: &View, out: &mut Out<'_>) {
    for name in ["Fetch", "Produce"] {
        let api = view.apis.get(name);
        let waiting = |api: &ApiCounts| api.requests.iter().sum::<u64>().saturating_sub(api.times.count());
        out(&[name], api.map_or(0, waiting).into());
    }
}

fn traffic(view: &View, out: &mut Out<'_>, of: fn(&shards::Traffic) -> u64) {
    for (number, core) in view.cores.iter().enumerate() {
        for (listener, traffic) in view.listeners.iter().zip(&core.traffic) {
            out(&[listener, &number.to_string()], of(traffic).into());
        }
    }
}

fn calls(view: &View, out: &mut Out<'_>) {
    for (number, core) in view.cores.iter().enumerate() {
        let calls = core.loop_.calls;
        for (name, count) in [
            ("recv", calls.recv),
            ("send", calls.send),
            ("sendfile", calls.sendfile),
            ("pwritev", calls.pwritev),
            ("enter", calls.enter),
            ("file", calls.file_ops),
            ("wake", calls.wake),
            ("other", calls.other),
        ] {
            out(&[&number.to_string(), name], count.into());
        }
    }
}
