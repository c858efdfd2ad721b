//! The partitions of a Fetch whose records are in remote storage (KIP-405).
//!
//! At first the owning shards only report that the records are remote. Once the byte budget is divided, all
//! partitions with a share of it are read in parallel, so nothing is read that the response cannot hold. The
//! records count as cold bytes until they are sent.

use super::send_query;
use super::wait::FetchWait;
use crate::api::Cx;
use crate::messages::partition::{Alternative, FetchParams, PartitionRequest, Readiness};

/// The most bytes of remote records in one response. A batch that is larger than its partition's share may
/// exceed this.
const RESPONSE_BYTES_MAX: u32 = 16 << 20;

/// Starts reads for the partitions that have a share of the budget; the others get no records. Returns
/// whether any read was started.
#[cold]
pub(super) fn read(cx: &mut Cx<'_>, fetch: &mut FetchWait) -> bool {
    let bytes_max = cx.waiting.cold.remote_share().min(RESPONSE_BYTES_MAX.into()) as u32;
    let mut left = bytes_max.saturating_sub(fetch.memory.cold_size);
    let mut has_started = false;
    for index in 0..fetch.entries.len() {
        let entry = &mut fetch.entries[index];
        let Some((key, result)) = entry.key.zip(entry.result.as_mut()) else { continue };
        if result.alternative.take_if(|it| matches!(**it, Alternative::Remote)).is_none() {
            continue;
        }
        let size = std::mem::take(&mut entry.granted).min(left);
        if size == 0 {
            // If the other reads are throttled, the fetch waits; the client would otherwise retry at once.
            result.readiness = Readiness::Final;
            continue;
        }
        cx.waiting.cold.take(size);
        fetch.memory.cold_size += size;
        left -= size;
        has_started = true;
        let params = FetchParams { max_bytes: size as i32, watch_below: 0, ..fetch.params(index, false) };
        fetch.reopen(index as u32);
        if let Some(result) =
            send_query(cx, fetch.entries[index].id, key, PartitionRequest::FetchRemote(params))
        {
            fetch.fill(index as u32, result);
        }
    }
    fetch.is_reading_remote = has_started && fetch.missing > 0;
    has_started
}
