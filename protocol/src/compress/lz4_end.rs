//! The rules for the end of an lz4 block. The C library, which Java and librdkafka use, fails on a block that
//! breaks them, and our decoder does not:
//! - a block with a match ends with at least five literals;
//! - no match starts in the last twelve bytes of the reader's buffer, which has the frame's block size.
//!
//! A block can be parsed only from its start, which would add much to the cost of decoding it. So it is
//! parsed only if its last bytes could be those of a block that breaks a rule.

const LAST_LITERALS_MIN: usize = 5;
const LAST_MATCH_DISTANCE_MIN: usize = 12;
const MATCH_SIZE_MIN: usize = 4;
/// In either half of a token, this says that further bytes add to the length.
const LENGTH_CONTINUES: usize = 15;

/// `block` has been decoded to `output`.
pub(super) fn is_valid(block: &[u8], output: &[u8], buffer_size: usize) -> bool {
    let is_suspect = (0..LAST_LITERALS_MIN).any(|count| may_end_with_literals(block, output, count))
        || may_have_late_match(block, output, buffer_size);
    let Some((match_size, literals_count)) = is_suspect.then(|| last_sequences(block)).flatten() else {
        return true;
    };
    let match_at = output.len() - literals_count - match_size;
    literals_count >= LAST_LITERALS_MIN && match_at + LAST_MATCH_DISTANCE_MIN <= buffer_size
}

/// The block before its last token, if that can be a token for `count` literals.
fn before_last_token(block: &[u8], count: usize) -> Option<&[u8]> {
    let (token, before) = block[..block.len().checked_sub(count)?].split_last()?;
    (usize::from(token >> 4) == count).then_some(before)
}

/// True at least if the block ends with a match and exactly `count` literals.
fn may_end_with_literals(block: &[u8], output: &[u8], count: usize) -> bool {
    let Some(before) = before_last_token(block, count) else { return false };
    let matched = &output[..output.len().saturating_sub(count)];
    let ends_with_offset = |bytes: &[u8]| {
        let (Some(offset), Some(last)) = (bytes.last_chunk(), matched.last_chunk::<MATCH_SIZE_MIN>()) else {
            return false;
        };
        let source_end = matched.len().saturating_sub(u16::from_le_bytes(*offset).into());
        matched[..source_end].last_chunk() == Some(last)
    };
    // The offset is followed by no byte of the match's length, by one, or by several of which all but the
    // last are 255.
    let Some((_, shorter)) = before.split_last() else { return false };
    ends_with_offset(before) || ends_with_offset(shorter) || shorter.last() == Some(&255)
}

/// True at least if enough literals follow a match that starts too near the end of the buffer.
fn may_have_late_match(block: &[u8], output: &[u8], buffer_size: usize) -> bool {
    let late_size_end = LAST_MATCH_DISTANCE_MIN.saturating_sub(buffer_size - output.len());
    (LAST_LITERALS_MIN + MATCH_SIZE_MIN..late_size_end).any(|late_size| {
        let before_match = &output[..output.len() - late_size];
        (MATCH_SIZE_MIN..=late_size - LAST_LITERALS_MIN).any(|match_size| {
            let before = before_last_token(block, late_size - match_size);
            let Some((before_offset, _)) = before.and_then(<[u8]>::split_last_chunk::<2>) else {
                return false;
            };
            // The match's own sequence has its token, and then literals that are also in the output.
            (0..=LENGTH_CONTINUES.min(before_offset.len())).any(|count| {
                let (front, literals) = before_offset.split_at(before_offset.len() - count);
                let token = (count << 4 | (match_size - MATCH_SIZE_MIN)) as u8;
                (count == LENGTH_CONTINUES || front.last() == Some(&token))
                    && before_match.ends_with(literals)
            })
        })
    })
}

/// The size of the block's last match, and the count of literals after it; `None` if it has no match.
#[cold]
fn last_sequences(mut block: &[u8]) -> Option<(usize, usize)> {
    let mut match_size = None;
    loop {
        let token = *block.split_off_first()?;
        let literals_count = length(token >> 4, &mut block)?;
        if literals_count == block.len() {
            return Some((match_size?, literals_count));
        }
        block = block.get(literals_count + size_of::<u16>()..)?;
        match_size = Some(MATCH_SIZE_MIN + length(token & 15, &mut block)?);
    }
}

fn length(half_token: u8, rest: &mut &[u8]) -> Option<usize> {
    let mut length = usize::from(half_token);
    let mut continues = length == LENGTH_CONTINUES;
    while continues {
        let byte = *rest.split_off_first()?;
        length += usize::from(byte);
        continues = byte == 255;
    }
    Some(length)
}
