//! The metrics of tiered storage. Those of the remote store have no values while it is off.

use std::sync::atomic::{AtomicU64, Ordering};

use objects::{Metrics, Operation, OperationMetrics};

use super::table;
use super::values::{all, each, of_shards, one, remote_all, remote_each, remote_percent};
use crate::view::View;
use crate::view::metric::{Metric, Out, attribute, gauge, meter, total};

pub static ROWS: &[Metric] = table! {
    /// Bytes of segments copied to remote storage.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyBytesPerSec", "bytes", |v, out| all(v, out, |t| t.remote_copy_bytes)).of_topics().with_tiered_storage();
    /// Bytes of segments copied to remote storage.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyBytesPerSec,topic=*", "bytes", |v, out| each(v, out, |t| t.remote_copy_bytes)).of_topics().once_used();
    /// Copies of segments to remote storage that were started.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyRequestsPerSec", "requests", |v, out| all(v, out, |t| t.remote_copies)).of_topics().with_tiered_storage();
    /// Copies of segments to remote storage that were started.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.remote_copies)).of_topics().once_used();
    /// Copies of segments to remote storage that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyErrorsPerSec", "requests", |v, out| all(v, out, |t| t.failed_remote_copies)).of_topics().with_tiered_storage();
    /// Copies of segments to remote storage that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyErrorsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_remote_copies)).of_topics().once_used();
    /// Deletions of remote segments that were started.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteRequestsPerSec", "requests", |v, out| all(v, out, |t| t.remote_deletes)).of_topics().with_tiered_storage();
    /// Deletions of remote segments that were started.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.remote_deletes)).of_topics().once_used();
    /// Deletions of remote segments that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteErrorsPerSec", "requests", |v, out| all(v, out, |t| t.failed_remote_deletes)).of_topics().with_tiered_storage();
    /// Deletions of remote segments that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteErrorsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_remote_deletes)).of_topics().once_used();
    /// Bytes of record batches read from remote storage.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteFetchBytesPerSec", "bytes", |v, out| all(v, out, |t| t.remote_fetch_bytes)).of_topics().with_tiered_storage();
    /// Bytes of record batches read from remote storage.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteFetchBytesPerSec,topic=*", "bytes", |v, out| each(v, out, |t| t.remote_fetch_bytes)).of_topics().once_used();
    /// Reads of one partition from remote storage.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteFetchRequestsPerSec", "requests", |v, out| all(v, out, |t| t.remote_fetches)).of_topics().with_tiered_storage();
    /// Reads of one partition from remote storage.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteFetchRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.remote_fetches)).of_topics().once_used();
    /// Reads from remote storage that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteFetchErrorsPerSec", "requests", |v, out| all(v, out, |t| t.failed_remote_fetches)).of_topics().with_tiered_storage();
    /// Reads from remote storage that failed.
    meter("kafka.server:type=BrokerTopicMetrics,name=RemoteFetchErrorsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_remote_fetches)).of_topics().once_used();
    /// Attempts of followers to start from the remote tier.
    meter("kafka.server:type=BrokerTopicMetrics,name=BuildRemoteLogAuxStateRequestsPerSec", "requests", |v, out| all(v, out, |t| t.remote_rebuilds)).of_topics().with_tiered_storage();
    /// Attempts of followers to start from the remote tier.
    meter("kafka.server:type=BrokerTopicMetrics,name=BuildRemoteLogAuxStateRequestsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.remote_rebuilds)).of_topics().once_used();
    /// Failed attempts of followers to start from the remote tier.
    meter("kafka.server:type=BrokerTopicMetrics,name=BuildRemoteLogAuxStateErrorsPerSec", "requests", |v, out| all(v, out, |t| t.failed_remote_rebuilds)).of_topics().with_tiered_storage();
    /// Failed attempts of followers to start from the remote tier.
    meter("kafka.server:type=BrokerTopicMetrics,name=BuildRemoteLogAuxStateErrorsPerSec,topic=*", "requests", |v, out| each(v, out, |t| t.failed_remote_rebuilds)).of_topics().once_used();
    /// Bytes of closed segments that are not copied to remote storage yet.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagBytes", |v, out| remote_all(v, out, |r| r.copy_lag.bytes)).of_partitions().with_tiered_storage();
    /// Bytes of closed segments that are not copied to remote storage yet.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagBytes,topic=*", |v, out| remote_each(v, out, |r| r.copy_lag.bytes)).of_partitions();
    /// Closed segments that are not copied to remote storage yet.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagSegments", |v, out| remote_all(v, out, |r| r.copy_lag.segments)).of_partitions().with_tiered_storage();
    /// Closed segments that are not copied to remote storage yet.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteCopyLagSegments,topic=*", |v, out| remote_each(v, out, |r| r.copy_lag.segments)).of_partitions();
    /// Bytes of remote segments that are due for deletion.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteLagBytes", |v, out| remote_all(v, out, |r| r.delete_lag.bytes)).of_partitions().with_tiered_storage();
    /// Bytes of remote segments that are due for deletion.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteLagBytes,topic=*", |v, out| remote_each(v, out, |r| r.delete_lag.bytes)).of_partitions();
    /// Remote segments that are due for deletion.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteLagSegments", |v, out| remote_all(v, out, |r| r.delete_lag.segments)).of_partitions().with_tiered_storage();
    /// Remote segments that are due for deletion.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteDeleteLagSegments,topic=*", |v, out| remote_each(v, out, |r| r.delete_lag.segments)).of_partitions();
    /// Remote segments of the partitions that this broker leads.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteLogMetadataCount", |v, out| remote_all(v, out, |r| r.segments)).of_partitions().with_tiered_storage();
    /// Remote segments of the partitions that this broker leads.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteLogMetadataCount,topic=*", |v, out| remote_each(v, out, |r| r.segments)).of_partitions();
    /// Bytes in remote storage of the partitions that this broker leads.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteLogSizeBytes", |v, out| remote_all(v, out, |r| r.size_bytes)).of_partitions().with_tiered_storage();
    /// Bytes in remote storage of the partitions that this broker leads.
    gauge("kafka.server:type=BrokerTopicMetrics,name=RemoteLogSizeBytes,topic=*", |v, out| remote_each(v, out, |r| r.size_bytes)).of_partitions();
    /// The size of a tiered partition in both tiers, as a percentage of `retention.bytes`; 0 without a limit.
    gauge("kafka.log.remote:type=RemoteLogManager,name=RetentionSizeInPercent,topic=*,partition=*", |v, out| remote_percent(v, out, |p, r| (r.size_bytes + r.uncopied_bytes, p.retention_bytes))).of_partitions();
    /// The local size of a tiered partition, as a percentage of `local.retention.bytes`; 0 without a limit.
    gauge("kafka.log.remote:type=RemoteLogManager,name=LocalRetentionSizeInPercent,topic=*,partition=*", |v, out| remote_percent(v, out, |p, r| (p.size_bytes, r.local_retention_bytes))).of_partitions();
    /// Remote reads that are pending.
    gauge("kafka.log.remote:type=RemoteStorageThreadPool,name=RemoteLogReaderTaskQueueSize", |v, out| of_store(v, out, |m| &m.pending_reads));
    /// Partitions of fetches that got no remote records within `remote.fetch.max.wait.ms`.
    meter("kafka.server:type=DelayedRemoteFetchMetrics,name=ExpiresPerSec", "requests", |v, out| one(out, of_shards(v, |s| s.remote_reads.expired_fetches))).with_tiered_storage();
    /// Searches for a timestamp in remote storage that timed out.
    meter("kafka.server:type=DelayedRemoteListOffsetsMetrics,name=ExpiresPerSec", "requests", |v, out| one(out, of_shards(v, |s| s.remote_reads.expired_searches))).with_tiered_storage();
    /// Tiered partitions that this broker leads and whose remote log metadata is not read to its end yet.
    gauge("corelog.remote:type=Metadata,name=LoadingPartitions", |v, out| remote_all(v, out, |r| u64::from(!r.is_loaded))).of_partitions().with_tiered_storage();

    // The remote store.
    /// Requests to the bucket or folder of tiered storage; every attempt counts.
    total("corelog.remote:type=Store,operation=*", "requests-total", |v, out| store_operations(v, out, |m| &m.requests));
    /// Attempts that failed because the store was down, too slow, throttling or denying access.
    total("corelog.remote:type=Store,operation=*", "errors-total", |v, out| store_operations(v, out, |m| &m.errors));
    /// Microseconds that these requests took.
    total("corelog.remote:type=Store,operation=*", "time-us-total", |v, out| store_operations(v, out, |m| &m.time_us));
    /// Bytes read from and written to the store.
    total("corelog.remote:type=Store,operation=*", "bytes-total", |v, out| store_operations(v, out, |m| &m.bytes));
    /// Remote reads that failed because an object is missing or corrupt.
    total("corelog.remote:type=Store", "bad-objects-total", |v, out| of_store(v, out, |m| &m.bad_objects));
    /// Remote reads, copies and deletions that were rejected because too many were pending.
    total("corelog.remote:type=Store", "rejected-total", |v, out| of_store(v, out, |m| &m.rejected));
    /// Remote reads that are pending.
    attribute("corelog.remote:type=Store", "pending-reads", |v, out| of_store(v, out, |m| &m.pending_reads));
    /// Copies and deletions that are pending.
    attribute("corelog.remote:type=Store", "pending-writes", |v, out| of_store(v, out, |m| &m.pending_writes));
    /// Remote reads that were served from memory.
    total("corelog.remote:type=Store", "cache-hits-total", |v, out| of_store(v, out, |m| &m.cache_hits));
    /// Remote reads that waited for the store.
    total("corelog.remote:type=Store", "cache-misses-total", |v, out| of_store(v, out, |m| &m.cache_misses));
    /// Memory of cached remote data, and of downloads and uploads in flight.
    attribute("corelog.remote:type=Store", "cache-bytes", |v, out| of_store(v, out, |m| &m.cache_bytes));
    /// Remote reads that got no records because the fetch quota was used up.
    total("corelog.remote:type=Store", "throttled-reads-total", |v, out| of_store(v, out, |m| &m.throttled_reads));
    /// Milliseconds that copies waited for the copy quota.
    total("corelog.remote:type=Store", "copy-throttle-ms-total", |v, out| of_store(v, out, |m| &m.copy_throttle_ms));
};

fn of_store(view: &View, out: &mut Out<'_>, of: fn(&Metrics) -> &AtomicU64) {
    if let Some(metrics) = &view.remote_store {
        out(&[], of(metrics).load(Ordering::Relaxed).into());
    }
}

fn store_operations(view: &View, out: &mut Out<'_>, of: fn(&OperationMetrics) -> &AtomicU64) {
    if let Some(metrics) = &view.remote_store {
        for operation in Operation::ALL {
            out(&[operation.name()], of(metrics.of(operation)).load(Ordering::Relaxed).into());
        }
    }
}
