//! Response framing: the size prefix, the response header, and body ranges that are sent from files.

use bytes::Bytes;
use protocol::EncodeError;
use protocol::api;
use storage::FileRef;

use crate::messages::request_head::RequestHead;

/// A part of a response that is sent from a file.
pub struct FileRange {
    pub file: FileRef,
    pub position: u64,
    pub len: u32,
    /// A copy of the range from the shard's cache of recent writes (`partitions/partition/tail.rs`).
    pub copy: Option<Bytes>,
}

/// Appends a size placeholder and the response header to `out`. Returns the frame's position.
pub fn begin(out: &mut Vec<u8>, head: RequestHead) -> usize {
    let from = out.len();
    out.extend_from_slice(&u64::from(head.correlation_id as u32).to_be_bytes());
    if api::response_header_version(head.key, head.version) >= 1 {
        out.push(0);
    }
    from
}

/// Fills in the size of the frame at `from`. `beside` counts the frame's bytes that are not in `out`.
///
/// # Errors
/// The size does not fit an `i32`.
pub fn end(out: &mut [u8], from: usize, beside: usize) -> Result<(), EncodeError> {
    let len = i32::try_from(out.len() - from - 4 + beside).map_err(|_| EncodeError::TooLong)?;
    out[from..from + 4].copy_from_slice(&len.to_be_bytes());
    Ok(())
}
