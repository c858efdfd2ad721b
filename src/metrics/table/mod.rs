//! The table of all metrics. Each has Kafka's MBean name, or a name in the domain `corelog`.
//!
//! A Kafka metric for an event that cannot happen here is always 0, since dashboards and alerts add it to
//! others. Metrics whose values would have to be invented are omitted.
//!
//! Each row's doc comment is its `# HELP` text and its description in `docs/reference/metrics.md`. Where rows
//! share a Prometheus name, the first row's text must fit them all.

mod dashboards;
mod latency;
mod links;
mod remote_store;
mod services;
mod values;
mod watchdog;

use crate::view::KAFKA_VERSION;
use crate::view::metric::{
    CORE_TIME, MICROSECONDS, Metric, Value, attribute, gauge, histogram, meter, ratio, timer, total,
};
use shards::metrics::Histogram;
use shards::report::Stage;
use std::sync::LazyLock;
use values::{
    all, authentications, authorizer, calls, camel_case, cores, count, days_until, delayed, each, errors,
    groups, idle, is_at_min_isr, is_under_min_isr, is_under_replicated, leader, mean_load, most, of_shards,
    one, one_level, partitions, quorum, quorum_idle, raft_rate, rate, rate_of, requests, states, sum,
    throttled, times, traffic, uncleanable,
};

/// The JMX exporter's current and former name for this metric.
const MEMORY: &[&str] = &["jvm_memory_used_bytes", "jvm_memory_bytes_used"];

/// How far beyond the longest timeout a transaction counts as late (KIP-664).
const LATE_TRANSACTION_MARGIN_MS: i64 = 5 * 60_000;

const AUTHORIZER: &str =
    "kafka.server:type=plugins,config=authorizer.class.name,class=StandardAuthorizer,role=*";

macro_rules! table {
    ($($(#[doc = $help:literal])+ $kind:ident $args:tt $(.$method:ident $method_args:tt)*;)*) => {
        &[$($kind $args $(.$method $method_args)*.described(concat!($($help),+)),)*]
    };
}
use table;

pub static TABLE: LazyLock<Vec<Metric>> = LazyLock::new(|| {
    [ROWS, dashboards::ROWS, latency::ROWS, links::ROWS, remote_store::ROWS, services::ROWS].concat()
});

static ROWS: &[Metric] = table! {
    // Produce and fetch traffic, in total and by topic.
    /// Records appended to the partitions that this broker leads.
    meter("kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec", "messages", |v, out| all(v, out, |t| t.messages_in)).of_topics();
    /// Records appended to the partitions that this broker leads.
    meter("kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec,topic=*", "messages", |v, out| each(v, out, |t| t.messages_in)).of_topics();
    /// Bytes of record batches appended to the partitions that this broker leads.
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec", "bytes", |v, out| all(v, out, |t| t.bytes_in)).of_topics();
    /// Bytes of record batches appended to the partitions that this broker leads.
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec,topic=*", "bytes", |v, out| each(v, out, |t| t.bytes_in)).of_topics();
    /// Bytes of record batches returned to consumers.
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec", "bytes", |v, out| all(v, out, |t| t.bytes_out)).of_topics();
    /// Bytes of record batches returned to consumers.
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesOutPerSec,topic=*", "bytes", |v, out| each(v, out, |t| t.bytes_out)).of_topics();
    /// Produce requests, counted once for each partition in a request.
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalProduceRequestsPerSec", "requests", |v, out| all(v, out, |t| t.produces)).of_topics();
    /// Produce requests, counted once for each partition in a request.
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalProduceRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.produces)).of_topics();
    /// Fetch requests, counted once for each partition that is read.
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalFetchRequestsPerSec", "requests", |v, out| all(v, out, |t| t.fetches)).of_topics();
    /// Fetch requests, counted once for each partition that is read.
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalFetchRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.fetches)).of_topics();
    /// Partitions of Produce requests that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec", "requests", |v, out| all(v, out, |t| t.failed_produces)).of_topics();
    /// Partitions of Produce requests that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_produces)).of_topics().once_used();
    /// Partitions of Fetch requests that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec", "requests", |v, out| all(v, out, |t| t.failed_fetches)).of_topics();
    /// Partitions of Fetch requests that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedFetchRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_fetches)).of_topics().once_used();
    /// Bytes that this broker fetched from leaders as a follower.
    meter("kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesInPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.replication.bytes_in)));
    /// Bytes that this broker sent to followers as a leader.
    meter("kafka.server:type=BrokerTopicMetrics,name=ReplicationBytesOutPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.replication.bytes_out)));
    /// Replication bytes received for replicas that a reassignment is adding.
    meter("kafka.server:type=BrokerTopicMetrics,name=ReassignmentBytesInPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.replication.reassignment_bytes_in)));
    /// Replication bytes sent to replicas that a reassignment is adding.
    meter("kafka.server:type=BrokerTopicMetrics,name=ReassignmentBytesOutPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.replication.reassignment_bytes_out)));
    /// Always 0: produced records are never converted between message formats.
    meter("kafka.server:type=BrokerTopicMetrics,name=ProduceMessageConversionsPerSec", "requests", |_, out| one(out, 0_u64));
    /// Always 0: fetched records are never converted between message formats.
    meter("kafka.server:type=BrokerTopicMetrics,name=FetchMessageConversionsPerSec", "requests", |_, out| one(out, 0_u64));
    /// Bytes of produced batches that were rejected as too large.
    meter("kafka.server:type=BrokerTopicMetrics,name=BytesRejectedPerSec", "bytes", |v, out| one(out, sum(v, |core| core.report.faults.bytes_rejected)));
    /// Produced batches rejected for a wrong checksum.
    meter("kafka.server:type=BrokerTopicMetrics,name=InvalidMessageCrcRecordsPerSec", "requests", |v, out| one(out, sum(v, |core| core.report.faults.invalid_checksums)));
    /// Produced batches rejected for invalid offsets or sequence numbers in the batch.
    meter("kafka.server:type=BrokerTopicMetrics,name=InvalidOffsetOrSequenceRecordsPerSec", "requests", |v, out| one(out, sum(v, |core| core.report.faults.invalid_offsets)));
    /// Produced batches rejected because a record for a compacted topic had no key.
    meter("kafka.server:type=BrokerTopicMetrics,name=NoKeyCompactedTopicRecordsPerSec", "requests", |v, out| one(out, sum(v, |core| core.report.faults.missing_keys)));
    /// Always 0: a batch with a wrong magic byte is rejected without being counted here.
    meter("kafka.server:type=BrokerTopicMetrics,name=InvalidMagicNumberRecordsPerSec", "requests", |_, out| one(out, 0_u64));
    // Requests.
    /// Requests received, by API and version.
    meter("kafka.network:type=RequestMetrics,name=RequestsPerSec,request=*,version=*", "requests", requests);
    /// Error codes in responses, by API. NONE counts successes.
    meter("kafka.network:type=RequestMetrics,name=ErrorsPerSec,request=*,error=*", "requests", errors);
    /// Milliseconds from when a request could be read until its response was sent: the sum of its six other
    /// times.
    histogram("kafka.network:type=RequestMetrics,name=TotalTimeMs,request=*", |v, out| times(v, out, |api| api.times.clone(), CORE_TIME));
    /// Milliseconds that a request waited for followers, records, a coordinator, the controller or remote
    /// storage.
    histogram("kafka.network:type=RequestMetrics,name=RemoteTimeMs,request=*", |v, out| times(v, out, |api| api.stage(Stage::Remote), CORE_TIME));
    /// Milliseconds that shards worked on a request or waited for a disk.
    histogram("kafka.network:type=RequestMetrics,name=LocalTimeMs,request=*", |v, out| times(v, out, |api| api.stage(Stage::Local), CORE_TIME));
    /// Milliseconds that a request waited in its socket, and behind earlier requests of its connection.
    histogram("kafka.network:type=RequestMetrics,name=RequestQueueTimeMs,request=*", |v, out| times(v, out, |api| api.stage(Stage::Queue), CORE_TIME));
    /// Milliseconds that a response waited behind earlier responses, and for the end of its turn.
    histogram("kafka.network:type=RequestMetrics,name=ResponseQueueTimeMs,request=*", |v, out| times(v, out, |api| api.stage(Stage::ResponseQueue), CORE_TIME));
    /// Milliseconds until the socket had taken the last byte of a response.
    histogram("kafka.network:type=RequestMetrics,name=ResponseSendTimeMs,request=*", |v, out| times(v, out, |api| api.stage(Stage::Send), CORE_TIME));
    /// Milliseconds for which a quota throttled the client of a request.
    histogram("kafka.network:type=RequestMetrics,name=ThrottleTimeMs,request=*", |v, out| times(v, out, |api| api.stage(Stage::Throttle), CORE_TIME));
    /// Size of requests in bytes.
    histogram("kafka.network:type=RequestMetrics,name=RequestBytes,request=*", |v, out| times(v, out, |api| api.sizes.clone(), 1.0));
    /// Messages that wait for space in a channel between shards.
    gauge("kafka.network:type=RequestChannel,name=RequestQueueSize", |v, out| one(out, sum(v, |core| core.loop_.channel_backlog)));
    /// Always 0: responses wait only on their connections.
    gauge("kafka.network:type=RequestChannel,name=ResponseQueueSize", |_, out| one(out, 0_u64));
    /// Produce, Fetch, ShareFetch and DeleteRecords requests that await their response, and partitions of
    /// Fetch and ListOffsets that wait for remote storage.
    gauge("kafka.server:type=DelayedOperationPurgatory,name=PurgatorySize,delayedOperation=*", delayed);
    /// Equals the purgatory size.
    gauge("kafka.server:type=DelayedOperationPurgatory,name=NumDelayedOperations,delayedOperation=*", delayed);
    /// Fetch requests that waited for their whole maximum wait time.
    meter("kafka.server:type=DelayedFetchMetrics,name=ExpiresPerSec,fetcherType=*", "requests", |v, out| {
        out(&["consumer"], sum(v, |core| core.report.fetches_expired).into());
        out(&["follower"], sum(v, |core| core.report.replication.fetches_expired).into());
    });
    /// Produce requests that timed out while waiting for replication.
    meter("kafka.server:type=DelayedProduceMetrics,name=ExpiresPerSec", "requests", |v, out| one(out, sum(v, |core| core.report.produces_expired)));
    // Fetch sessions (KIP-227) and client telemetry (KIP-714).
    /// Cached fetch sessions (KIP-227).
    gauge("kafka.server:type=FetchSessionCache,name=NumIncrementalFetchSessions", |v, out| one(out, of_shards(v, |s| s.fetch_sessions)));
    /// Partitions in all cached fetch sessions.
    gauge("kafka.server:type=FetchSessionCache,name=NumIncrementalFetchPartitionsCached", |v, out| one(out, of_shards(v, |s| s.fetch_session_partitions)));
    /// Fetch sessions evicted from the cache.
    meter("kafka.server:type=FetchSessionCache,name=IncrementalFetchSessionEvictionsPerSec", "evictions", |v, out| one(out, of_shards(v, |s| s.fetch_session_evictions)));
    /// Fetches served without a session because of `max.partitions.per.fetch.session`.
    meter("kafka.server:type=FetchSessionCache,name=FetchSessionPartitionLimitExceededPerSec", "requests", |v, out| one(out, of_shards(v, |s| s.fetch_session_limit_excesses)));
    /// Client instances known to client telemetry (KIP-714).
    attribute("kafka.server:type=client-metrics", "instance-count", |v, out| one(out, of_shards(v, |s| s.telemetry_instances)));
    /// PushTelemetry requests with an unknown subscription id.
    total("kafka.server:type=client-metrics", "unknown-subscription-request-count", |v, out| one(out, of_shards(v, |s| s.telemetry_unknown_subscriptions)));
    // Share sessions and share-partitions (KIP-932).
    /// ShareFetch responses with records or an error, counted once for each topic.
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalShareFetchRequestsPerSec", "requests", |v, out| all(v, out, |t| t.share_fetches)).of_topics();
    /// ShareFetch responses with records or an error, counted once for each topic.
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalShareFetchRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.share_fetches)).of_topics().once_used();
    /// ShareFetch responses with an error, counted once for each topic.
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedShareFetchRequestsPerSec", "requests", |v, out| all(v, out, |t| t.failed_share_fetches)).of_topics();
    /// ShareFetch responses with an error, counted once for each topic.
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedShareFetchRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_share_fetches)).of_topics().once_used();
    /// Requests with acknowledgements, counted once for each topic.
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalShareAcknowledgementRequestsPerSec", "requests", |v, out| all(v, out, |t| t.share_acknowledgements)).of_topics();
    /// Requests with acknowledgements, counted once for each topic.
    meter("kafka.server:type=BrokerTopicMetrics,name=TotalShareAcknowledgementRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.share_acknowledgements)).of_topics().once_used();
    /// Requests with an acknowledgement that failed, counted once for each topic.
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedShareAcknowledgementRequestsPerSec", "requests", |v, out| all(v, out, |t| t.failed_share_acknowledgements)).of_topics();
    /// Requests with an acknowledgement that failed, counted once for each topic.
    meter("kafka.server:type=BrokerTopicMetrics,name=FailedShareAcknowledgementRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_share_acknowledgements)).of_topics().once_used();
    /// Records that share consumers have acknowledged, by type.
    meter("kafka.server:type=ShareGroupMetrics,name=RecordAcknowledgementsPerSec,ackType=*", "records", |v, out| {
        out(&["Accept"], of_shards(v, |s| s.share.acknowledged[1]).into());
        out(&["Release"], of_shards(v, |s| s.share.acknowledged[2]).into());
        out(&["Reject"], of_shards(v, |s| s.share.acknowledged[3]).into());
        out(&["Renew"], of_shards(v, |s| s.share.acknowledged[4]).into());
    });
    /// Time to load a share-partition, in milliseconds.
    histogram("kafka.server:type=ShareGroupMetrics,name=PartitionLoadTimeMs", |v, out| {
        let mut all = Histogram::default();
        v.cores.iter().for_each(|core| all.add(&core.report.share_loads));
        out(&[], Value::Histogram(&all, 1.0));
    });
    /// Open share sessions.
    gauge("kafka.server:type=ShareSessionCache,name=ShareSessionsCount", |v, out| one(out, of_shards(v, |s| s.share.sessions)));
    /// Partitions in all share sessions.
    gauge("kafka.server:type=ShareSessionCache,name=SharePartitionsCount", |v, out| one(out, of_shards(v, |s| s.share.session_partitions)));
    /// Share sessions that ended because their connection closed.
    meter("kafka.server:type=ShareSessionCache,name=ShareSessionEvictionsPerSec", "evictions", |v, out| one(out, of_shards(v, |s| s.share.sessions_evicted)));
    /// ShareFetch requests that waited for their whole maximum wait time, counted once for each shard they
    /// waited on.
    meter("kafka.server:type=DelayedShareFetchMetrics,name=ExpiresPerSec", "requests", |v, out| one(out, of_shards(v, |s| s.share.fetches_expired))).once_used();
    /// Share-partitions in memory.
    gauge("corelog.server:type=SharePartitions,name=Loaded", |v, out| one(out, of_shards(v, |s| s.share.partitions)));
    /// Records whose acquisition lock has timed out.
    meter("corelog.server:type=SharePartitions,name=AcquisitionLockTimeoutPerSec", "records", |v, out| one(out, of_shards(v, |s| s.share.locks_expired)));
    /// Writes of share-partition state that failed.
    meter("corelog.server:type=SharePartitions,name=FailedWritesPerSec", "writes", |v, out| one(out, of_shards(v, |s| s.share.failed_writes)));
    /// Records written to dead-letter topics.
    meter("corelog.server:type=SharePartitions,name=DeadLettersPerSec", "records", |v, out| one(out, of_shards(v, |s| s.share.dead_letters)));
    /// Produce requests to dead-letter topics.
    meter("corelog.server:type=SharePartitions,name=DeadLetterProduceRequestsPerSec", "requests", |v, out| one(out, of_shards(v, |s| s.share.dead_letter_produces)));
    /// Produce requests to dead-letter topics that failed.
    meter("corelog.server:type=SharePartitions,name=DeadLetterFailedProduceRequestsPerSec", "requests", |v, out| one(out, of_shards(v, |s| s.share.dead_letter_failed_produces)));
    // Connections and shard utilization.
    /// Open connections, by listener and core.
    attribute("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "connection-count", |v, out| traffic(v, out, |t| t.opened + t.moved_in - t.closed - t.moved_out));
    /// Connections accepted, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "connection-creation-total", |v, out| traffic(v, out, |t| t.opened));
    /// Connections closed, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "connection-close-total", |v, out| traffic(v, out, |t| t.closed));
    /// Bytes received, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "incoming-byte-total", |v, out| traffic(v, out, |t| t.received));
    /// Bytes sent, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "outgoing-byte-total", |v, out| traffic(v, out, |t| t.sent));
    /// SASL authentications that succeeded, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "successful-authentication-total", |v, out| authentications(v, out, |it| it.authenticated));
    /// SASL authentications that failed, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "failed-authentication-total", |v, out| authentications(v, out, |it| it.failed));
    /// SASL re-authentications that succeeded, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "successful-reauthentication-total", |v, out| authentications(v, out, |it| it.reauthenticated));
    /// SASL re-authentications that failed, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "failed-reauthentication-total", |v, out| authentications(v, out, |it| it.reauthentications_failed));
    /// Connections closed for a request after the end of their SASL session, by listener and core.
    total("kafka.server:type=socket-server-metrics,listener=*,networkProcessor=*", "expired-connections-killed-count", |v, out| authentications(v, out, |it| it.expired));
    /// TLS handshakes that failed, with clients and with other nodes, by listener.
    total("corelog.network:type=Tls,listener=*", "failed-handshakes-total", |v, out| v.tls.iter().for_each(|tls| out(&[&tls.listener], tls.failed_handshakes.into())));
    /// Days until the listener's own certificate expires; negative once it has.
    attribute("corelog.network:type=Tls,listener=*", "certificate-expiry-days", |v, out| days_until(v, out, |tls| tls.certificate_expires_at_s));
    /// Days until the first of the listener's CRLs expires; negative once it has.
    attribute("corelog.network:type=Tls,listener=*", "crl-expiry-days", |v, out| days_until(v, out, |tls| tls.crl_expires_at_s));
    /// Connections closed after connections.max.idle.ms.
    gauge("kafka.network:type=SocketServer,name=ExpiredConnectionsKilledCount", |v, out| one(out, sum(v, |core| core.loop_.closed_idle)));
    /// Bytes of buffers that hold requests and unsent responses.
    gauge("kafka.network:type=SocketServer,name=MemoryPoolUsed", |v, out| one(out, v.cores[0].loop_.buffer_bytes));
    /// Bytes of memory for the newest small batches, at most `corelog.tail.bytes`.
    gauge("corelog.server:type=Tail,name=MemoryUsed", |v, out| one(out, of_shards(v, |s| s.tail.size)));
    /// Reads of small, recent ranges that were served from that memory.
    meter("corelog.server:type=Tail,name=HitsPerSec", "reads", |v, out| one(out, of_shards(v, |s| s.tail.hits)));
    /// Reads of small, recent ranges that fell back to the file.
    meter("corelog.server:type=Tail,name=MissesPerSec", "reads", |v, out| one(out, of_shards(v, |s| s.tail.misses)));
    /// Mean idle time of the shards since the previous scrape, from 0 to 1.
    gauge("kafka.network:type=SocketServer,name=NetworkProcessorAvgIdlePercent", |v, out| out(&[], idle(v)));
    /// Idle time of each shard since the previous scrape, from 0 to 1.
    gauge("kafka.network:type=Processor,name=IdlePercent,networkProcessor=*", |v, out| {
        for (number, core) in v.shards().iter().enumerate() {
            out(&[&number.to_string()], Value::Float(core.idle));
        }
    });
    /// Mean idle time of the shards since the previous scrape, from 0 to 1.
    ratio("kafka.server:type=KafkaRequestHandlerPool,name=RequestHandlerAvgIdlePercent", |v, out| out(&[], idle(v)));
    /// Mean idle time of the shards since the previous scrape, from 0 to 1.
    ratio("kafka.server:type=KafkaRequestHandlerPool,name=BrokerRequestHandlerAvgIdlePercent", |v, out| out(&[], idle(v)));
    /// Idle time of the quorum thread since the previous scrape, from 0 to 1.
    ratio("kafka.server:type=KafkaRequestHandlerPool,name=ControllerRequestHandlerAvgIdlePercent", quorum_idle);
    // Partition counts and states.
    /// Replicas on this broker.
    gauge("kafka.server:type=ReplicaManager,name=PartitionCount", |v, out| one(out, v.partitions.len())).of_partitions();
    /// Partitions that this broker leads.
    gauge("kafka.server:type=ReplicaManager,name=LeaderCount", |v, out| one(out, count(v, |p| p.is_led))).of_partitions();
    /// Partitions led by this broker whose ISR is smaller than their replica set.
    gauge("kafka.server:type=ReplicaManager,name=UnderReplicatedPartitions", |v, out| one(out, count(v, is_under_replicated))).of_partitions();
    /// Partitions led by this broker whose ISR is below min.insync.replicas. They reject acks=all.
    gauge("kafka.server:type=ReplicaManager,name=UnderMinIsrPartitionCount", |v, out| one(out, count(v, is_under_min_isr))).of_partitions();
    /// Partitions led by this broker whose ISR size equals min.insync.replicas.
    gauge("kafka.server:type=ReplicaManager,name=AtMinIsrPartitionCount", |v, out| one(out, count(v, is_at_min_isr))).of_partitions();
    /// Replicas on this broker that are offline, apart from those that it retries to open.
    gauge("kafka.server:type=ReplicaManager,name=OfflineReplicaCount", |v, out| one(out, count(v, |p| p.is_offline))).of_partitions();
    /// Partitions led by this broker that are being reassigned.
    gauge("kafka.server:type=ReplicaManager,name=ReassigningPartitions", |v, out| one(out, count(v, |p| p.is_led && p.is_reassigned))).of_partitions();
    /// Largest lag of a follower replica on this broker, in offsets.
    gauge("kafka.server:type=ReplicaFetcherManager,name=MaxLag,clientId=*", |v, out| {
        out(&["Replica"], Value::Int(v.partitions.iter().filter_map(|p| Some(p.lag?.1)).max().unwrap_or(0)));
    }).of_partitions();
    /// Lag of each follower replica on this broker behind its leader, in offsets.
    gauge("kafka.server:type=FetcherLagMetrics,name=ConsumerLag,clientId=*,topic=*,partition=*", |v, out| {
        for (p, (leader, lag)) in v.partitions.iter().filter_map(|p| Some((p, p.lag?))) {
            out(&[&format!("ReplicaFetcherThread-0-{leader}"), &p.topic, &p.partition.to_string()], Value::Int(lag));
        }
    }).of_partitions();
    /// Always 0: replica fetchers run on the shards and have no threads of their own.
    gauge("kafka.server:type=ReplicaFetcherManager,name=DeadThreadCount,clientId=*", |_, out| out(&["Replica"], Value::Int(0)));
    /// Bytes per second sent for throttled replicas. Present once a replica has been throttled.
    attribute("kafka.server:type=LeaderReplication", "byte-rate", |v, out| throttled(v, out, |s| s.throttled_bytes.sent, |r| r.throttled_bytes_sent));
    /// Bytes per second received for throttled replicas. Present once a replica has been throttled.
    attribute("kafka.server:type=FollowerReplication", "byte-rate", |v, out| throttled(v, out, |s| s.throttled_bytes.received, |r| r.throttled_bytes_received));

    // The authorizer, if one is configured.
    /// ACLs in this node's metadata.
    attribute(AUTHORIZER, "acls-total-count", |v, out| authorizer(v, out, |cores| cores.iter().map(|core| core.report.image.acls.len()).max().unwrap_or(0).into()));
    /// Authorization checks per minute that were allowed.
    attribute(AUTHORIZER, "authorization-allowed-rate-per-minute", |v, out| authorizer(v, out, |cores| rate_of(cores, |r| r.allowed_per_minute)));
    /// Authorization checks per minute that were denied, including those that only filter a list.
    attribute(AUTHORIZER, "authorization-denied-rate-per-minute", |v, out| authorizer(v, out, |cores| rate_of(cores, |r| r.denied_per_minute)));
    /// Authorization checks per minute.
    attribute(AUTHORIZER, "authorization-request-rate-per-minute", |v, out| authorizer(v, out, |cores| rate_of(cores, |r| r.allowed_per_minute + r.denied_per_minute)));
    /// Partitions led here with a transaction open for 5 minutes beyond transaction.max.timeout.ms (KIP-664).
    gauge("kafka.server:type=ReplicaManager,name=PartitionsWithLateTransactionsCount", |v, out| {
        let late = v.now_ms() - most(v, |s| s.transaction_timeout_ms_max) as i64 - LATE_TRANSACTION_MARGIN_MS;
        one(out, v.partitions.iter().filter(|p| p.is_led && p.oldest_transaction.is_some_and(|at| at.0 < late)).count());
    }).of_partitions();
    /// Producer ids in the producer state of this broker's replicas, summed over partitions.
    gauge("kafka.server:type=ReplicaManager,name=ProducerIdCount", |v, out| one(out, v.partitions.iter().map(|p| p.producers).sum::<u64>())).of_partitions();
    /// Times that a replica joined the ISR of a partition led by this broker.
    meter("kafka.server:type=ReplicaManager,name=IsrExpandsPerSec", "expands", |v, out| one(out, sum(v, |core| core.report.replication.isr_expands)));
    /// Times that the ISR of a partition led by this broker shrank.
    meter("kafka.server:type=ReplicaManager,name=IsrShrinksPerSec", "shrinks", |v, out| one(out, sum(v, |core| core.report.replication.isr_shrinks)));
    /// ISR changes for which AlterPartition failed.
    meter("kafka.server:type=ReplicaManager,name=FailedIsrUpdatesPerSec", "failedUpdates", |v, out| one(out, sum(v, |core| core.report.replication.failed_isr_updates)));
    /// Fetches that this broker served as a leader while their follower had several in flight.
    meter("corelog.server:type=Replication,name=PipelinedFetchesPerSec", "fetches", |v, out| one(out, sum(v, |core| core.report.replication.pipelined_fetches))).named(&["corelog_replica_pipelined_fetches_total"]);
    /// Times that this broker put a follower on probation for being much slower than its peers.
    meter("corelog.server:type=Failover,name=SlowFollowersPerSec", "probations", |v, out| one(out, sum(v, |core| core.report.replication.slow_follower_probations)));
    /// Times that this broker began to hand over its leaderships for being much slower than its followers.
    meter("corelog.server:type=Failover,name=SlowLeadersPerSec", "probations", |v, out| one(out, sum(v, |core| core.report.replication.slow_leader_probations)));
    /// Times that this controller fenced a broker before its usual session timeout.
    meter("corelog.server:type=Failover,name=EarlyFencingsPerSec", "fencings", |v, out| one(out, sum(v, |core| core.report.quorum.as_ref().map_or(0, |q| q.early_fencings))));
    /// Size of the partition's replica set; 0 on followers.
    gauge("kafka.cluster:type=Partition,name=ReplicasCount,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(if p.is_led { p.replicas.into() } else { 0 }))).of_partitions();
    /// Size of the partition's ISR; 0 on followers.
    gauge("kafka.cluster:type=Partition,name=InSyncReplicasCount,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(if p.is_led { p.isr.into() } else { 0 }))).of_partitions();
    /// 1 on the leader if the ISR is smaller than the replica set, else 0.
    gauge("kafka.cluster:type=Partition,name=UnderReplicated,topic=*,partition=*", |v, out| partitions(v, out, |p| is_under_replicated(p).into())).of_partitions();
    /// 1 on the leader if the ISR is below min.insync.replicas, else 0.
    gauge("kafka.cluster:type=Partition,name=UnderMinIsr,topic=*,partition=*", |v, out| partitions(v, out, |p| is_under_min_isr(p).into())).of_partitions();
    /// 1 on the leader if the ISR size equals min.insync.replicas, else 0.
    gauge("kafka.cluster:type=Partition,name=AtMinIsr,topic=*,partition=*", |v, out| partitions(v, out, |p| is_at_min_isr(p).into())).of_partitions();
    /// Offsets between the last stable offset and the high watermark, held back by open transactions.
    gauge("kafka.cluster:type=Partition,name=LastStableOffsetLag,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(p.stable_lag))).of_partitions();
    /// First offset of the replica's log.
    gauge("kafka.log:type=Log,name=LogStartOffset,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(p.log_start.0))).of_partitions();
    /// Offset that the next record appended to the replica's log will get.
    gauge("kafka.log:type=Log,name=LogEndOffset,topic=*,partition=*", |v, out| partitions(v, out, |p| Value::Int(p.log_end.0))).of_partitions();
    /// Segments in the replica's log.
    gauge("kafka.log:type=Log,name=NumLogSegments,topic=*,partition=*", |v, out| partitions(v, out, |p| p.segments.into())).of_partitions();
    /// Bytes in the segments of the replica's log.
    gauge("kafka.log:type=Log,name=Size,topic=*,partition=*", |v, out| partitions(v, out, |p| p.size_bytes.into())).of_partitions();
    // Disks.
    /// Milliseconds that flushing a log to disk took.
    timer("kafka.log:type=LogFlushStats,name=LogFlushRateAndTimeMs", "calls", |v, out| {
        let mut all = Histogram::default();
        v.cores.iter().for_each(|core| all.add(&core.report.syncs));
        out(&[], Value::Histogram(&all, MICROSECONDS));
    });
    /// Log directories that have failed.
    gauge("kafka.log:type=LogManager,name=OfflineLogDirectoryCount", |v, out| one(out, v.cores[0].report.failed_dirs.len()));
    /// 1 if the log directory has failed, else 0.
    gauge("kafka.log:type=LogManager,name=LogDirectoryOffline,logDirectory=*", |v, out| {
        for (dir_index, dir) in (0..).zip(&v.facts.log_dirs) {
            out(&[dir], v.cores[0].report.failed_dirs.contains(&dir_index).into());
        }
    });
    /// Log directories that are cordoned and take no new replicas.
    gauge("kafka.log:type=LogManager,name=CordonedLogDirectoryCount", |v, out| one(out, v.cores[0].report.cordoned_dirs.len()));
    /// 1 if the log directory is cordoned, else 0.
    gauge("kafka.log:type=LogManager,name=LogDirectoryCordoned,logDirectory=*", |v, out| {
        for (dir_index, dir) in (0..).zip(&v.facts.log_dirs) {
            out(&[dir], v.cores[0].report.cordoned_dirs.contains(&dir_index).into());
        }
    });
    // The log cleaner. Shards correspond to Kafka's cleaner threads.
    /// Always 0: compaction runs as jobs and has no threads of its own.
    gauge("kafka.log:type=LogCleaner,name=DeadThreadCount", |_, out| one(out, 0_u64));
    /// Percentage of bytes that the most recent compactions kept.
    gauge("kafka.log:type=LogCleaner,name=cleaner-recopy-percent", |v, out| {
        let before = of_shards(v, |s| s.cleaner.last_before);
        let after = of_shards(v, |s| s.cleaner.last_after);
        one(out, 100 * after / before.max(1));
    });
    /// Highest percentage of the key map that a shard's most recent compaction filled.
    gauge("kafka.log:type=LogCleaner,name=max-buffer-utilization-percent", |v, out| one(out, most(v, |s| s.cleaner.last_key_percent)));
    /// Seconds that the slowest of the shards' most recent compactions took.
    gauge("kafka.log:type=LogCleaner,name=max-clean-time-secs", |v, out| one(out, most(v, |s| s.cleaner.last_ms / 1000)));
    /// Percentage of the dirtiest compacted log that has not been compacted yet.
    gauge("kafka.log:type=LogCleanerManager,name=max-dirty-percent", |v, out| one(out, most(v, |s| (100.0 * s.cleaner.dirtiest_ratio) as u64)));
    /// Milliseconds since the cleaner last looked for a log to compact.
    gauge("kafka.log:type=LogCleanerManager,name=time-since-last-run-ms", |v, out| {
        let looked = v.cores.iter().filter_map(|core| core.report.shard?.cleaner.looked_at).max();
        out(&[], Value::Int((v.now_ms() - looked.map_or(v.facts.started_ms, |at| at.0)).max(0)));
    });
    /// Partitions in the log directory that cannot be compacted.
    gauge("kafka.log:type=LogCleanerManager,name=uncleanable-partitions-count,logDirectory=*", |v, out| uncleanable(v, out, |_| 1)).of_partitions();
    /// Uncompacted bytes of the partitions in the log directory that cannot be compacted.
    gauge("kafka.log:type=LogCleanerManager,name=uncleanable-bytes,logDirectory=*", |v, out| uncleanable(v, out, |bytes| bytes)).of_partitions();
    /// Bytes that compaction has read and written.
    meter("kafka.utils:type=Throttler,name=cleaner-io", "bytes", |v, out| one(out, of_shards(v, |s| s.cleaner.moved_bytes))).named(&["kafka_utils_throttler_cleaner_io_count_total"]);
    /// Bytes that the process has read from storage devices.
    gauge("kafka.server:type=KafkaServer,name=linux-disk-read-bytes", |v, out| one(out, v.process.io("read_bytes")));
    /// Bytes that the process has written for storage devices.
    gauge("kafka.server:type=KafkaServer,name=linux-disk-write-bytes", |v, out| one(out, v.process.io("write_bytes")));
    /// Written bytes that were truncated or deleted before they reached a device.
    gauge("kafka.server:type=KafkaServer,name=linux-disk-cancelled-write-bytes", |v, out| one(out, v.process.io("cancelled_write_bytes")));
    /// Bytes passed to the process by read system calls, page cache hits included.
    gauge("kafka.server:type=KafkaServer,name=linux-disk-rchar", |v, out| one(out, v.process.io("rchar")));
    /// Bytes that the process has passed to write system calls.
    gauge("kafka.server:type=KafkaServer,name=linux-disk-wchar", |v, out| one(out, v.process.io("wchar")));
    /// Read system calls of the process.
    gauge("kafka.server:type=KafkaServer,name=linux-disk-syscr", |v, out| one(out, v.process.io("syscr")));
    /// Write system calls of the process.
    gauge("kafka.server:type=KafkaServer,name=linux-disk-syscw", |v, out| one(out, v.process.io("syscw")));
    // The node and its controller.
    /// Always 1. The label is the Apache Kafka version that this node is compatible with.
    attribute("kafka.server:type=app-info", "version", |_, out| out(&[], Value::Word(KAFKA_VERSION)));
    /// Start time of the node, in milliseconds since the Unix epoch.
    attribute("kafka.server:type=app-info", "start-time-ms", |v, out| out(&[], Value::Int(v.facts.started_ms)));
    /// Idle time of the quorum thread since the previous scrape, from 0 to 1.
    gauge("kafka.server:type=MetadataLoader,name=AvgIdleRatio", quorum_idle);
    /// Idle time of the quorum thread since the previous scrape, from 0 to 1.
    gauge("kafka.controller:type=ControllerEventManager,name=AvgIdleRatio", quorum_idle);
    /// 1 while the node starts, 2 while it recovers logs, 3 while it runs, 6 while it shuts down.
    gauge("kafka.server:type=KafkaServer,name=BrokerState", |v, out| one(out, v.state.broker_state(v.is_recovering)));
    /// The cluster id.
    gauge("kafka.server:type=KafkaServer,name=ClusterId", |v, out| out(&[], Value::Word(&v.facts.cluster)));
    /// Feature level of the cluster's metadata.version.
    gauge("kafka.server:type=MetadataLoader,name=CurrentMetadataVersion", |v, out| one(out, v.image.metadata_version().0 as u64));
    /// Finalized level of each feature.
    gauge("kafka.server:type=MetadataLoader,name=FinalizedLevel,featureName=*", |v, out| {
        out(&["metadataVersion"], one_level(v.image.metadata_version().0));
        v.image.features.levels.iter().for_each(|(name, level)| out(&[&camel_case(name)], one_level(*level)));
    });
    /// Node id of the active controller, or -1 if none is known.
    gauge("kafka.server:type=MetadataLoader,name=CurrentControllerId", |v, out| quorum(v, out, leader));
    /// Metadata snapshots loaded since the node started.
    gauge("kafka.server:type=MetadataLoader,name=HandleLoadSnapshotCount", |v, out| quorum(v, out, |q| q.snapshots_read.into()));
    /// Milliseconds since this process wrote a metadata snapshot, or since its start if it wrote none.
    gauge("kafka.server:type=SnapshotEmitter,name=LatestSnapshotGeneratedAgeMs", |v, out| {
        let written = v.cores.iter().find_map(|core| core.report.quorum.as_ref()?.snapshot);
        out(&[], Value::Int((v.now_ms() - written.map_or(v.facts.started_ms, |(at, _)| at.0)).max(0)));
    });
    /// Size of the latest metadata snapshot that this process wrote.
    gauge("kafka.server:type=SnapshotEmitter,name=LatestSnapshotGeneratedBytes", |v, out| quorum(v, out, |q| q.snapshot.map_or(0, |(_, size)| size).into()));
    /// Offset of the last metadata record that this node applied.
    attribute("kafka.server:type=broker-metadata-metrics", "last-applied-record-offset", |v, out| out(&[], Value::Int(v.image.provenance.last.0)));
    /// Timestamp of the last applied metadata record, in milliseconds since the Unix epoch.
    attribute("kafka.server:type=broker-metadata-metrics", "last-applied-record-timestamp", |v, out| out(&[], Value::Int(v.image.provenance.timestamp.0)));
    /// Age of the last applied metadata record, in milliseconds.
    attribute("kafka.server:type=broker-metadata-metrics", "last-applied-record-lag-ms", |v, out| out(&[], Value::Int(v.now_ms() - v.image.provenance.timestamp.0)));
    /// Always 0: kept for dashboards and alerts that expect it.
    attribute("kafka.server:type=broker-metadata-metrics", "metadata-load-error-count", |_, out| one(out, 0_u64));
    /// Always 0: kept for dashboards and alerts that expect it.
    attribute("kafka.server:type=broker-metadata-metrics", "metadata-apply-error-count", |_, out| one(out, 0_u64));
    /// 1 on the active controller, else 0. The sum over a cluster should be 1.
    gauge("kafka.controller:type=KafkaController,name=ActiveControllerCount", |v, out| quorum(v, out, |q| q.is_active.into()));
    /// Registered brokers that are not fenced.
    gauge("kafka.controller:type=KafkaController,name=ActiveBrokerCount", |v, out| one(out, v.image.brokers.values().filter(|b| !b.fenced).count()));
    /// Registered brokers that are fenced.
    gauge("kafka.controller:type=KafkaController,name=FencedBrokerCount", |v, out| one(out, v.image.brokers.values().filter(|b| b.fenced).count()));
    /// Brokers in controlled shutdown.
    gauge("kafka.controller:type=KafkaController,name=ControlledShutdownBrokerCount", |v, out| one(out, v.image.brokers.values().filter(|b| !b.fenced && b.in_controlled_shutdown).count()));
    // The numbers are those of KIP-1131.
    /// State of each broker: 10 fenced, 20 in controlled shutdown, 30 active (KIP-1131).
    gauge("kafka.controller:type=KafkaController,name=BrokerRegistrationState,broker=*", |v, out| {
        for b in v.image.brokers.values() {
            out(&[&b.id.0.to_string()], Value::Int(if b.fenced { 10 } else if b.in_controlled_shutdown { 20 } else { 30 }));
        }
    });
    /// Age of the last metadata record that this controller applied, in milliseconds.
    gauge("kafka.controller:type=KafkaController,name=LastAppliedRecordLagMs", |v, out| out(&[], Value::Int(v.now_ms() - v.image.provenance.timestamp.0)));
    /// Topics in the cluster.
    gauge("kafka.controller:type=KafkaController,name=GlobalTopicCount", |v, out| one(out, v.image.topics().len()));
    /// Partitions in the cluster.
    gauge("kafka.controller:type=KafkaController,name=GlobalPartitionCount", |v, out| one(out, v.image.partition_count()));
    /// Partitions without a leader. They can be neither written nor read.
    gauge("kafka.controller:type=KafkaController,name=OfflinePartitionsCount", |v, out| one(out, v.image.partitions().filter(|(_, _, p)| !p.has_leader()).count()));
    /// Partitions that are not led by their preferred replica.
    gauge("kafka.controller:type=KafkaController,name=PreferredReplicaImbalanceCount", |v, out| one(out, v.image.partitions().filter(|(_, _, p)| !p.has_preferred_leader()).count()));
    /// Offset of the last metadata record that this controller applied.
    gauge("kafka.controller:type=KafkaController,name=LastAppliedRecordOffset", |v, out| out(&[], Value::Int(v.image.provenance.last.0)));
    /// Timestamp of the last applied metadata record, in milliseconds since the Unix epoch.
    gauge("kafka.controller:type=KafkaController,name=LastAppliedRecordTimestamp", |v, out| out(&[], Value::Int(v.image.provenance.timestamp.0)));
    /// Controller elections that this node has seen since it started.
    gauge("kafka.controller:type=KafkaController,name=NewActiveControllersCount", |v, out| quorum(v, out, |q| q.leaders_seen.into()));
    /// Offset of the last committed metadata record.
    gauge("kafka.controller:type=KafkaController,name=LastCommittedRecordOffset", |v, out| quorum(v, out, |q| Value::Int(q.high_watermark.0 - 1)));
    /// Always 0: kept for dashboards and alerts that expect it.
    gauge("kafka.controller:type=KafkaController,name=MetadataErrorCount", |_, out| one(out, 0_u64));
    /// Unclean leader elections, each of which may have lost acknowledged records.
    meter("kafka.controller:type=ControllerStats,name=UncleanLeaderElectionsPerSec", "elections", |v, out| one(out, sum(v, |core| core.report.faults.unclean_elections)));
    /// Leaders elected from the eligible leader replicas (KIP-966).
    meter("kafka.controller:type=ControllerStats,name=ElectionFromEligibleLeaderReplicasPerSec", "elections", |v, out| one(out, sum(v, |core| core.report.faults.elr_elections)));
    /// Always 1. The label is this node's state in the metadata quorum.
    attribute("kafka.server:type=raft-metrics", "current-state", |v, out| quorum(v, out, |q| Value::Word(q.state)));
    /// Node id of the metadata quorum's leader, or -1 if none is known.
    attribute("kafka.server:type=raft-metrics", "current-leader", |v, out| quorum(v, out, leader));
    /// Node id that this node voted for in the current epoch, or -1.
    attribute("kafka.server:type=raft-metrics", "current-vote", |v, out| quorum(v, out, |q| Value::Int(q.vote.map_or(-1, |id| id.0.into()))));
    /// Current epoch of the metadata quorum.
    attribute("kafka.server:type=raft-metrics", "current-epoch", |v, out| quorum(v, out, |q| Value::Int(q.epoch.0.into())));
    /// High watermark of the metadata log.
    attribute("kafka.server:type=raft-metrics", "high-watermark", |v, out| quorum(v, out, |q| Value::Int(q.high_watermark.0)));
    /// End offset of this node's metadata log.
    attribute("kafka.server:type=raft-metrics", "log-end-offset", |v, out| quorum(v, out, |q| Value::Int(q.log_end.0)));
    /// Epoch of the last record in this node's metadata log.
    attribute("kafka.server:type=raft-metrics", "log-end-epoch", |v, out| quorum(v, out, |q| Value::Int(q.log_end_epoch.0.into())));
    /// Voters in the metadata quorum.
    attribute("kafka.server:type=raft-metrics", "number-of-voters", |v, out| quorum(v, out, |q| q.voters.into()));
    /// 1 while a change of the voter set is not committed, else 0.
    attribute("kafka.server:type=raft-metrics", "uncommitted-voter-change", |v, out| quorum(v, out, |q| q.has_uncommitted_voters.into()));
    /// Idle time of the quorum thread since the previous scrape, from 0 to 1.
    attribute("kafka.server:type=raft-metrics", "poll-idle-ratio-avg", quorum_idle);
    /// Metadata records per second that this node appended as the leader, since an earlier scrape.
    attribute("kafka.server:type=raft-metrics", "append-records-rate", |v, out| raft_rate(v, out, |r| r.appended_records));
    /// Metadata records per second that this node fetched from the leader, since an earlier scrape.
    attribute("kafka.server:type=raft-metrics", "fetch-records-rate", |v, out| raft_rate(v, out, |r| r.fetched_records));
    /// Mean milliseconds from the leader's append to the commit, since an earlier scrape; 0 without one.
    attribute("kafka.server:type=raft-metrics", "commit-latency-avg", |v, out| raft_rate(v, out, |r| r.commit_latency_ms));
    /// Raft requests from this node to others.
    total("kafka.server:type=raft-channel-metrics", "request-total", |v, out| quorum(v, out, |q| q.counts.requests.into()));
    /// Responses to this node's Raft requests.
    total("kafka.server:type=raft-channel-metrics", "response-total", |v, out| quorum(v, out, |q| q.counts.responses.into()));
    /// Bytes of this node's Raft requests, without headers.
    total("kafka.server:type=raft-channel-metrics", "outgoing-byte-total", |v, out| quorum(v, out, |q| q.counts.request_bytes.into()));
    /// Bytes of the responses to this node's Raft requests, without headers.
    total("kafka.server:type=raft-channel-metrics", "incoming-byte-total", |v, out| quorum(v, out, |q| q.counts.response_bytes.into()));
    // Transactions and groups.
    /// Longest load of a __transaction_state partition since the node started, in milliseconds.
    attribute("kafka.server:type=transaction-coordinator-metrics", "partition-load-time-max", |v, out| one(out, most(v, |s| s.loads.transaction.ms_max)));
    /// Mean load time of a __transaction_state partition since the node started, in milliseconds.
    attribute("kafka.server:type=transaction-coordinator-metrics", "partition-load-time-avg", |v, out| mean_load(v, out, |s| s.loads.transaction));
    /// Longest load of a __consumer_offsets partition since the node started, in milliseconds.
    attribute("kafka.server:type=group-coordinator-metrics", "partition-load-time-max", |v, out| one(out, most(v, |s| s.loads.group.ms_max)));
    /// Mean load time of a __consumer_offsets partition since the node started, in milliseconds.
    attribute("kafka.server:type=group-coordinator-metrics", "partition-load-time-avg", |v, out| mean_load(v, out, |s| s.loads.group));
    /// Rebalances of consumer groups, without those for a member that left or expired.
    total("kafka.server:type=group-coordinator-metrics", "consumer-group-rebalance-count", |v, out| one(out, of_shards(v, |s| s.rebalances.consumer)));
    /// Rebalances of consumer groups a second, since the previous scrape.
    attribute("kafka.server:type=group-coordinator-metrics", "consumer-group-rebalance-rate", |v, out| rate(v, out, |r| r.consumer_rebalances));
    /// Rebalances of share groups, without those for a member that left or expired.
    total("kafka.server:type=group-coordinator-metrics", "share-group-rebalance-count", |v, out| one(out, of_shards(v, |s| s.rebalances.share)));
    /// Rebalances of share groups a second, since the previous scrape.
    attribute("kafka.server:type=group-coordinator-metrics", "share-group-rebalance-rate", |v, out| rate(v, out, |r| r.share_rebalances));
    /// Rebalances of streams groups, without those for a member that left or expired.
    total("kafka.server:type=group-coordinator-metrics", "streams-group-rebalance-count", |v, out| one(out, of_shards(v, |s| s.rebalances.streams)));
    /// Rebalances of streams groups a second, since the previous scrape.
    attribute("kafka.server:type=group-coordinator-metrics", "streams-group-rebalance-rate", |v, out| rate(v, out, |r| r.streams_rebalances));
    /// Longest load of a __share_group_state partition since the node started, in milliseconds.
    attribute("kafka.server:type=share-coordinator-metrics", "partition-load-time-max", |v, out| one(out, most(v, |s| s.loads.share.ms_max)));
    /// Mean load time of a __share_group_state partition since the node started, in milliseconds.
    attribute("kafka.server:type=share-coordinator-metrics", "partition-load-time-avg", |v, out| mean_load(v, out, |s| s.loads.share));
    /// Writes of share-partition state that this broker's share coordinators have handled.
    total("kafka.server:type=share-coordinator-metrics", "write-total", |v, out| one(out, of_shards(v, |s| s.share_writes.count)));
    /// Recent writes of share-partition state per second.
    attribute("kafka.server:type=share-coordinator-metrics", "write-rate", |v, out| rate(v, out, |r| r.share_writes));
    /// Longest write of share-partition state since the node started, in milliseconds.
    attribute("kafka.server:type=share-coordinator-metrics", "write-latency-max", |v, out| one(out, most(v, |s| s.share_writes.ms_max)));
    /// Mean time of a write of share-partition state since the node started, in milliseconds.
    attribute("kafka.server:type=share-coordinator-metrics", "write-latency-avg", |v, out| mean_load(v, out, |s| s.share_writes));
    /// Partitions of __share_group_state whose coordinator is in this state on this broker.
    attribute("kafka.server:type=share-coordinator-metrics,state=loading", "num-partitions", |v, out| one(out, of_shards(v, |s| s.share_coordinators.loading))).labelled("state", "loading");
    /// Partitions of __share_group_state whose coordinator is active on this broker.
    attribute("kafka.server:type=share-coordinator-metrics,state=active", "num-partitions", |v, out| one(out, of_shards(v, |s| s.share_coordinators.active))).labelled("state", "active");
    /// Always 0: a load that fails is retried.
    attribute("kafka.server:type=share-coordinator-metrics,state=failed", "num-partitions", |_, out| one(out, 0_u64)).labelled("state", "failed");
    /// Committed offsets of the groups that this broker coordinates.
    attribute("kafka.server:type=group-coordinator-metrics", "offset-count", |v, out| one(out, v.offsets_count)).of_groups();
    /// Classic groups that this broker coordinates.
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroups", |v, out| one(out, groups(v, "classic", ""))).of_groups();
    /// Committed offsets of the groups that this broker coordinates.
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumOffsets", |v, out| one(out, v.offsets_count)).of_groups();
    /// Classic groups that wait for their members to rejoin.
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsPreparingRebalance", |v, out| one(out, groups(v, "classic", "PreparingRebalance"))).of_groups();
    /// Classic groups that wait for their leader's assignment.
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsCompletingRebalance", |v, out| one(out, groups(v, "classic", "CompletingRebalance"))).of_groups();
    /// Classic groups in the Stable state.
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsStable", |v, out| one(out, groups(v, "classic", "Stable"))).of_groups();
    /// Classic groups in the Dead state.
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsDead", |v, out| one(out, groups(v, "classic", "Dead"))).of_groups();
    /// Classic groups without members.
    gauge("kafka.coordinator.group:type=GroupMetadataManager,name=NumGroupsEmpty", |v, out| one(out, groups(v, "classic", "Empty"))).of_groups();
    /// Groups that this broker coordinates, by protocol.
    attribute("kafka.server:type=group-coordinator-metrics,protocol=*", "group-count", |v, out| {
        for kind in ["classic", "consumer", "share", "streams"] {
            out(&[kind], groups(v, kind, "").into());
        }
    }).of_groups();
    /// Classic groups that this broker coordinates, by state.
    attribute("kafka.server:type=group-coordinator-metrics,state=*", "classic-group-count", |v, out| states(v, out, "classic", &["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty"])).of_groups();
    /// Consumer groups (KIP-848) that this broker coordinates, by state.
    attribute("kafka.server:type=group-coordinator-metrics,state=*", "consumer-group-count", |v, out| states(v, out, "consumer", &["Empty", "Assigning", "Reconciling", "Stable", "Dead"])).of_groups();
    /// Share groups that this broker coordinates, by state.
    attribute("kafka.server:type=group-coordinator-metrics,state=*", "share-group-count", |v, out| states(v, out, "share", &["Empty", "Stable", "Dead"])).of_groups();
    /// Streams groups that this broker coordinates, by state.
    attribute("kafka.server:type=group-coordinator-metrics,state=*", "streams-group-count", |v, out| states(v, out, "streams", &["Empty", "NotReady", "Assigning", "Reconciling", "Stable", "Dead"])).of_groups();
    /// Offsets by which a group that this broker coordinates is behind in a topic, summed over the
    /// partitions.
    attribute("corelog.group:type=Lag,group=*,topic=*", "lag", |v, out| v.lag.each(out, |it| it.lag)).named(&["corelog_group_lag"]).of_lag();
    /// Partitions of the topic in which the group has no offset.
    attribute("corelog.group:type=Lag,group=*,topic=*", "uncommitted-partitions", |v, out| v.lag.each(out, |it| Some(it.uncommitted))).named(&["corelog_group_uncommitted_partitions"]).of_lag();
    /// Partitions that the group's lag leaves out because their leader did not report its offsets.
    attribute("corelog.group:type=Lag,group=*,topic=*", "unavailable-partitions", |v, out| v.lag.each(out, |it| Some(it.unavailable))).named(&["corelog_group_unavailable_partitions"]).of_lag();
    /// Pairs of group and topic whose lag is not reported because of a limit, and share groups that could not
    /// be read.
    attribute("corelog.group:type=Lag", "omitted-series", |v, out| one(out, v.lag.omitted)).named(&["corelog_group_omitted_series"]).of_lag();
    // The process, under the names of JVM exporters. Anonymous memory counts as heap, and GC time is 0.
    /// CPU time of the process: seconds for Prometheus, nanoseconds for Jolokia.
    total("java.lang:type=OperatingSystem", "ProcessCpuTime", |v, out| out(&[], Value::Scaled(v.process.cpu.as_nanos() as i64, 1e9))).named(&["process_cpu_seconds_total"]);
    /// Open file descriptors.
    attribute("java.lang:type=OperatingSystem", "OpenFileDescriptorCount", |v, out| one(out, v.process.open_files)).named(&["process_open_fds"]);
    /// Limit on open file descriptors.
    attribute("java.lang:type=OperatingSystem", "MaxFileDescriptorCount", |v, out| one(out, v.process.open_files_max)).named(&["process_max_fds"]);
    /// Bytes of virtual memory of the process.
    attribute("java.lang:type=OperatingSystem", "CommittedVirtualMemorySize", |v, out| one(out, v.process.virtual_bytes)).named(&["process_virtual_memory_bytes"]);
    /// Bytes of resident memory of the process.
    attribute("corelog.process:type=Memory", "ResidentBytes", |v, out| one(out, v.process.anonymous_bytes + v.process.mapped_bytes)).named(&["process_resident_memory_bytes"]);
    /// Start time since the Unix epoch: seconds for Prometheus, milliseconds for Jolokia.
    attribute("java.lang:type=Runtime", "StartTime", |v, out| out(&[], Value::Scaled(v.facts.started_ms, 1e3))).named(&["process_start_time_seconds"]);
    /// Time since the start: seconds for Prometheus, milliseconds for Jolokia.
    attribute("java.lang:type=Runtime", "Uptime", |v, out| out(&[], Value::Scaled(v.uptime().as_millis() as i64, 1e3))).named(&["process_uptime_seconds"]);
    /// Threads of the process.
    attribute("java.lang:type=Threading", "ThreadCount", |v, out| one(out, v.process.threads_count())).named(&["jvm_threads_current"]);
    /// Resident bytes of the process. There is no JVM: heap is anonymous memory, nonheap is mapped files.
    attribute("java.lang:type=Memory", "HeapMemoryUsage", |v, out| out(&[], Value::Usage(v.process.anonymous_bytes))).named(MEMORY).labelled("area", "heap");
    /// Resident bytes of files that the process has mapped.
    attribute("java.lang:type=Memory", "NonHeapMemoryUsage", |v, out| out(&[], Value::Usage(v.process.mapped_bytes))).named(MEMORY).labelled("area", "nonheap");
    /// Always 0: there is no garbage collector.
    total("java.lang:type=GarbageCollector,name=none", "CollectionCount", |_, out| one(out, 0_u64)).named(&["jvm_gc_collection_seconds_count"]).labelled("gc", "none");
    /// Always 0: there is no garbage collector.
    total("java.lang:type=GarbageCollector,name=none", "CollectionTime", |_, out| one(out, 0_u64)).named(&["jvm_gc_collection_seconds_sum"]).labelled("gc", "none");
    // Corelog's own metrics: the build, the event loops, and drops at limits.
    /// Always 1. The label is the version of Corelog.
    attribute("corelog.server:type=Build", "version", |_, out| out(&[], Value::Word(env!("CARGO_PKG_VERSION")))).named(&["corelog_build_info"]);
    /// Event loop turns of each core. The last core is the quorum thread.
    meter("corelog.shards:type=Core,name=TurnsPerSec,core=*", "turns", |v, out| cores(v, out, |core| core.loop_.turns.into()));
    /// System calls, file operations and wake-ups of each core, by kind.
    meter("corelog.shards:type=Core,name=SystemCallsPerSec,core=*,call=*", "calls", calls);
    /// Idle time of each core since the previous scrape, from 0 to 1.
    gauge("corelog.shards:type=Core,name=IdlePercent,core=*", |v, out| cores(v, out, |core| Value::Float(core.idle)));
    /// Open connections of each core, those to other nodes included.
    gauge("corelog.shards:type=Core,name=Connections,core=*", |v, out| cores(v, out, |core| core.loop_.connections.into()));
    /// Connections that moved to another shard: to the owner of most of their requests, or away from a
    /// busier shard.
    meter("corelog.shards:type=Connections,name=MovesPerSec,reason=*", "connections", |v, out| {
        out(&["owner"], of_shards(v, |s| s.moves.to_owner).into());
        out(&["load"], of_shards(v, |s| s.moves.for_load).into());
    });
    /// Jobs of each core that are queued or running on worker threads.
    gauge("corelog.shards:type=Core,name=Jobs,core=*", |v, out| cores(v, out, |core| core.loop_.jobs.into()));
    /// Messages of each core that wait for space in a channel to another core.
    gauge("corelog.shards:type=Core,name=LaneBacklog,core=*", |v, out| cores(v, out, |core| core.loop_.channel_backlog.into()));
    /// Turns after which a core stopped reading requests because a channel to another core was full.
    meter("corelog.shards:type=Core,name=LanePausesPerSec,core=*", "turns", |v, out| cores(v, out, |core| core.loop_.channel_pauses.into()));
    /// Files that each core appends to through worker threads, because writing inline would block.
    gauge("corelog.shards:type=Core,name=DetouredFiles,core=*", |v, out| cores(v, out, |core| core.loop_.detours.into()));
    /// Connections, requests and other items dropped or rejected at a limit, by item and reason.
    meter("corelog.server:type=Bounds,name=DropsPerSec,what=*,reason=*", "drops", |v, out| {
        out(&["connection", "idle"], sum(v, |core| core.loop_.closed_idle).into());
        out(&["connection", "frame-length"], sum(v, |core| core.loop_.closed_bad_length).into());
        out(&["connection", "short-file"], sum(v, |core| core.loop_.closed_short_file).into());
        out(&["connection", "stalled"], sum(v, |core| core.loop_.closed_stalled).into());
        out(&["connection", "no-answer"], sum(v, |core| core.report.closed_without_response).into());
        out(&["write", "no-room"], sum(v, |core| core.report.faults.resource_shortages).into());
        out(&["peer-request", "queue-full"], sum(v, |core| core.report.rejected.peer_requests).into());
        out(&["peer-connection", "no-room"], sum(v, |core| core.report.rejected.peer_connections).into());
        out(&["controller-request", "queue-full"], sum(v, |core| core.report.rejected.controller_requests).into());
        out(&["share-state-request", "queue-full"], sum(v, |core| core.report.rejected.share_state_requests).into());
        out(&["transaction-request", "queue-full"], sum(v, |core| core.report.rejected.transaction_requests).into());
        out(&["listing", "queue-full"], sum(v, |core| core.report.rejected.listings).into());
        out(&["coordinator-request", "queue-full"], sum(v, |core| core.report.rejected.coordinator_requests).into());
        out(&["topic-creation", "queue-full"], sum(v, |core| core.report.rejected.topic_creations).into());
        out(&["fetch-wait", "no-room"], sum(v, |core| core.report.rejected.fetch_waits).into());
        out(&["share-fetch", "no-room"], of_shards(v, |s| s.share.rejected).into());
        out(&["share-record", "corrupt"], of_shards(v, |s| s.share.corrupt_skipped).into());
        out(&["dead-letter", "unwritable"], of_shards(v, |s| s.share.dead_letters_dropped).into());
        out(&["controller-request", "backlog"], sum(v, |core| core.report.quorum.as_ref().map_or(0, |q| q.backlog_rejections)).into());
        out(&["quota-usage", "no-room"], of_shards(v, |s| s.quotas_uncounted).into());
        out(&["fetch-session", "no-room"], of_shards(v, |s| s.fetch_session_evictions).into());
        out(&["idle-partition", "no-room"], of_shards(v, |s| s.idle_partition_drops).into());
        out(&["client-series", "no-room"], of_shards(v, |s| s.telemetry_over_capacity).into());
        out(&["client-series", "left-out"], of_shards(v, |s| s.telemetry_left_out).into());
        v.drops.iter().for_each(|drops| out(&[drops.item, drops.reason], drops.count.into()));
        out(&["producer", "no-room"], v.producers_dropped.into());
    }).of_partitions();
    /// Waits that ended before a change was usable on this broker: of a request for a new partition's log
    /// (`new-log`), or of the controller's response for the broker's own metadata (`metadata`).
    meter("corelog.server:type=Bounds,name=ExpiredWaitsPerSec,wait=*", "waits", |v, out| {
        out(&["new-log"], sum(v, |core| core.report.expired.new_log).into());
        out(&["metadata"], sum(v, |core| core.report.expired.metadata).into());
    });
    /// Logs whose incomplete last write was truncated at startup.
    meter("corelog.log:type=Log,name=TornTailsPerSec", "logs", |v, out| one(out, sum(v, |core| core.report.faults.torn_tails)));
    /// Logs that were repaired for more corruption than a crash leaves.
    meter("corelog.log:type=Log,name=RepairsPerSec", "logs", |v, out| one(out, sum(v, |core| core.report.faults.repairs)));
    /// Corrupt ranges in this broker's logs that cannot be read.
    gauge("corelog.log:type=Log,name=DamagedRanges", |v, out| one(out, v.partitions.iter().map(|p| p.holes).sum::<u64>())).of_partitions();
    /// Bytes a second that the log directory's device completes while it is busy, as estimated from its
    /// latest write-back and cold reads. Background work gets the part that clients leave.
    gauge("corelog.log:type=DiskBudget,name=BackgroundBytesPerSec,logDirectory=*", |v, out| {
        for (dir, load) in v.facts.log_dirs.iter().zip(&v.cores[0].report.device_loads) {
            out(&[dir], load.rate.into());
        }
    });
    /// Bytes of write-back and cold reads that wait for room in the queue of the log directory's device.
    gauge("corelog.log:type=DiskBudget,name=BacklogBytes,logDirectory=*", |v, out| {
        for (dir, load) in v.facts.log_dirs.iter().zip(&v.cores[0].report.device_loads) {
            out(&[dir], (load.write_bytes + load.read_bytes).into());
        }
    });
    /// Bytes that scrubbing has read.
    meter("corelog.log:type=Scrubber,name=BytesPerSec", "bytes", |v, out| one(out, of_shards(v, |s| s.scrub.bytes)));
    /// Corrupt ranges that scrubbing has found, repaired or not.
    meter("corelog.log:type=Scrubber,name=CorruptRangesPerSec", "ranges", |v, out| one(out, of_shards(v, |s| s.scrub.corrupt_ranges)));
    /// Reads of segments that failed during scrubbing.
    meter("corelog.log:type=Scrubber,name=ErrorsPerSec", "errors", |v, out| one(out, of_shards(v, |s| s.scrub.errors)));
    /// Completed scrub passes, each over one log.
    meter("corelog.log:type=Scrubber,name=PassesPerSec", "passes", |v, out| one(out, of_shards(v, |s| s.scrub.passes)));
    /// Logs whose scrub pass is due or in progress.
    gauge("corelog.log:type=Scrubber,name=PendingLogs", |v, out| one(out, of_shards(v, |s| s.scrub.pending_logs)));

    // The watchdog.
    /// 1 if the shard is stuck, else 0.
    gauge("corelog.server:type=Watchdog,name=ShardStuck,shard=*", watchdog::stuck_shards);
    /// 1 if the disk of the log directory does not respond, else 0.
    gauge("corelog.server:type=Watchdog,name=LogDirectoryStuck,logDirectory=*", watchdog::stuck_dirs);
    /// Shards and log directories that work again, and wait before their replicas rejoin the ISR.
    gauge("corelog.server:type=Watchdog,name=OnProbation", watchdog::on_probation);
    /// Replicas that the watchdog keeps out of the ISR.
    gauge("corelog.server:type=Watchdog,name=SuspendedReplicas", watchdog::suspended);
    /// Times that a stuck shard or log directory gave up its partitions.
    meter("corelog.server:type=Watchdog,name=ResignationsPerSec", "resignations", watchdog::resignations);
};
