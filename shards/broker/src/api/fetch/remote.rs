//! The partitions of a Fetch whose records are in remote storage (KIP-405).
//!
//! Their owners first only say so. Once the byte budget is shared out, all that have a share are read in parallel, so nothing is read
//! that the response cannot hold. The records count as cold bytes until they are sent.

use super::cold::ColdRange;
use super::send_ask;
use super::stream::PIECE_SIZE;
use super::wait::FetchWait;
use crate::api::Cx;
use crate::messages::partition::{Alternative, FetchParams, PartitionRequest};

/// The remote records of one response, apart from batches that are larger than their partition's share.
const RESPONSE_BYTES_MAX: u32 = 16 << 20;

/// Starts the reads of the rows that have a share of the budget; the others get no records. Returns whether it has asked for any.
#[cold]
pub(super) fn read(cx: &mut Cx<'_>, fetch: &mut FetchWait) -> bool {
    let (mut left, mut has_asked) = (RESPONSE_BYTES_MAX, false);
    for number in 0..fetch.rows.len() {
        let row = &mut fetch.rows[number];
        let Some((key, answer)) = row.key.zip(row.answer.as_mut()) else { continue };
        if answer.alternative.take_if(|it| matches!(**it, Alternative::Remote)).is_none() {
            continue;
        }
        let share = std::mem::take(&mut row.given);
        // Where memory is short, a fetch reads one partition, and little of it.
        let piece = cx.waiting.cold.piece(fetch.held);
        let size = share.min(if piece == PIECE_SIZE { left } else { piece });
        if size == 0 {
            continue;
        }
        cx.waiting.cold.take(size);
        (fetch.held, left, has_asked) = (fetch.held + size, left.saturating_sub(size), true);
        let params = FetchParams { max_bytes: size as i32, watch_below: 0, ..fetch.ask(number, false) };
        fetch.reopen(number as u32);
        if let Some(result) = send_ask(cx, number as u32, key, PartitionRequest::FetchRemote(params)) {
            fetch.fill(number as u32, result);
        }
    }
    has_asked
}

/// Makes the records that were read the cold ranges of their rows.
#[cold]
pub(super) fn attach(fetch: &mut FetchWait) {
    for row in fetch.rows.iter_mut().filter(|row| row.given > 0) {
        if let Some((key, batches)) = row.key.zip(row.answer.as_ref().and_then(|it| it.remote_records())) {
            row.cold = Some(ColdRange::in_memory(key, batches.slice(..row.given as usize)));
        }
    }
}
