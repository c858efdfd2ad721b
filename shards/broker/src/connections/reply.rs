//! The frame around an answer: length, response header, and the pieces of a body that come from files.

use protocol::EncodeError;
use protocol::api;
use storage::FileRef;

use crate::messages::request_head::RequestHead;

/// A piece of an answer that is not in the buffer of the turn: a range of a file.
pub struct FileRange {
    /// The file.
    pub file: FileRef,
    /// Where the range begins.
    pub position: u64,
    /// How long it is.
    pub len: u32,
}

/// Begins a frame at the end of `out` and says where; the body follows.
pub fn begin(out: &mut Vec<u8>, head: RequestHead) -> usize {
    let from = out.len();
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&head.correlation_id.to_be_bytes());
    if api::response_header_version(head.key, head.version) >= 1 {
        out.push(0);
    }
    from
}

/// Ends the frame that began at `from`: fills in its length. `beside` is how much comes from elsewhere.
///
/// # Errors
/// No frame is that long.
pub fn end(out: &mut [u8], from: usize, beside: usize) -> Result<(), EncodeError> {
    let len = i32::try_from(out.len() - from - 4 + beside).map_err(|_| EncodeError::TooLong)?;
    out[from..from + 4].copy_from_slice(&len.to_be_bytes());
    Ok(())
}
