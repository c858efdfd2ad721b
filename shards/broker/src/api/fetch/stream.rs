//! Streams a Fetch response with cold ranges: each piece is read, checked and sent as the socket drains.
//!
//! The fields between the records, including all lengths, are encoded first. Corruption found later cannot be
//! reported in the response. The connection is closed, the owning shard measures the hole, and the next fetch
//! gets the error.
//!
//! Invariant: the I/O layer gets further pieces only after it has sent the earlier ones.

use std::collections::VecDeque;

use storage::checker::CorruptBatch;

use crate::api::fetch::cold::{ColdRange, PIECE_SIZE};
use crate::api::fetch::reader::ColdReader;
use crate::api::waiting::Wait;
use crate::api::{Cx, Outcome};
use crate::connections::close::CloseReason;
use crate::connections::reply::FileRange;
use crate::messages::effect::Effect;
use crate::messages::mesh::Mesh;
use crate::messages::partition::{FetchParams, PartitionRequest};
use crate::messages::request_head::RequestHead;

/// The most reads in flight for a response that is being sent.
const READS_MAX: u32 = 16;

/// The source of a partition's records in a response.
pub enum Source {
    /// Sent directly from the page cache.
    File(FileRange),
    /// The reader's next range.
    Cold,
}

/// A Fetch response that is being streamed.
pub struct Stream {
    pub head: RequestHead,
    /// The encoded response without its records, and how many of those bytes were sent.
    pub text: Vec<u8>,
    pub text_sent: usize,
    /// The remaining record ranges, each with its position in `text`.
    pub parts: VecDeque<(usize, Source)>,
    pub reader: ColdReader,
}

/// Resumes a response after its previous piece was sent.
pub fn on_drained(cx: &mut Cx<'_>, mut stream: Box<Stream>) -> Outcome {
    cx.waiting.cold.release(std::mem::take(&mut stream.reader.unsent));
    resume(cx, stream)
}

/// Sends the bytes that are ready and issues further reads.
pub fn resume(cx: &mut Cx<'_>, mut stream: Box<Stream>) -> Outcome {
    if stream.reader.unsent == 0 {
        if let Err(corrupt) = send_ready(cx, &mut stream) {
            cx.waiting.cold.release(stream.reader.held());
            report_corruption(cx, stream.reader.current().expect("a corrupt range is kept"), corrupt);
            return Outcome::Close(CloseReason::Corrupt);
        }
        if stream.reader.unsent == 0 && stream.parts.is_empty() {
            assert_eq!(stream.reader.held(), 0, "every range has its place in the response");
            return Outcome::Responded(cx.effects.bytes.len());
        }
    }
    stream.reader.read_ahead(cx, READS_MAX);
    cx.wait(Wait::Stream(stream))
}

/// Queues the next bytes for sending, up to the first unread range or one piece of cold bytes.
fn send_ready(cx: &mut Cx<'_>, stream: &mut Stream) -> Result<(), CorruptBatch> {
    let conn = cx.request.conn;
    while stream.reader.unsent < PIECE_SIZE {
        let upto = stream.parts.front().map_or(stream.text.len(), |(at, _)| *at);
        let from = cx.effects.bytes.len();
        cx.effects.bytes.extend_from_slice(&stream.text[stream.text_sent..upto]);
        cx.effects.send_since(conn, from);
        stream.text_sent = upto;
        match stream.parts.front_mut() {
            None => break,
            Some((_, Source::File(FileRange { file, position, len, copy }))) => {
                let file = file.clone();
                let position = *position;
                let len = *len;
                cx.effects.push(Effect::SendFile { conn, file, position, len, copy: copy.take() });
            }
            Some((_, Source::Cold)) => {
                let Some(bytes) = stream.reader.take().transpose()? else { break };
                cx.effects.push(Effect::SendBytes { conn, bytes });
                let Some(range) = stream.reader.pop_sent() else { continue };
                if range.is_in_file() {
                    report_sent(cx, &range);
                }
            }
        }
        stream.parts.pop_front();
    }
    if stream.reader.unsent > 0 {
        cx.effects.push(Effect::Drain { conn });
    }
    Ok(())
}

/// Tells the owning shard which batches are checked, and where the next fetch starts.
fn report_sent(cx: &mut Cx<'_>, range: &ColdRange) {
    let owner = cx.node.identity.owner(range.key);
    let key = range.key;
    let segment = range.segment;
    if range.is_truncated {
        cx.node.send(owner, Mesh::RangeCorrupt { key, segment });
    }
    cx.node.send(owner, Mesh::RangeChecked { key, segment, range: range.checked() });
    if let Some(outcome) = range.next_batch() {
        cx.node.send(owner, Mesh::BatchLocated { key, outcome });
    }
}

/// Reports corruption found in mid-response to the owning shard. The result is ignored.
fn report_corruption(cx: &mut Cx<'_>, range: &ColdRange, corrupt: CorruptBatch) {
    let query = PartitionRequest::FetchAfterCorruption {
        params: FetchParams::probe(corrupt.from),
        segment: range.segment,
        position: corrupt.position as u32,
    };
    cx.send_to_owner(0, range.key, query);
}
