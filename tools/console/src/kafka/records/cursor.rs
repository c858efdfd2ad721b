//! Cursors: where a scan continues in each partition.
//!
//! A cursor holds its offsets itself. Only one that would not fit a URL is kept on the server. A scan keeps
//! two of those, because the browser may not receive the newer one, so a long search evicts no other's.

use crate::access::lock;
use crate::call::Failure;
use std::collections::VecDeque;
use std::sync::Mutex;

/// One position for each partition that is read. `None` until its leader has responded.
pub type Positions = Vec<Option<i64>>;

const INLINE_SIZE_MAX: usize = 4_096;
const STORED_COUNT_MAX: usize = 32;
const INLINE: char = 'o';
const STORED: char = 's';

/// The stored cursors, newest first.
#[derive(Debug, Default)]
pub struct Cursors(Mutex<VecDeque<Stored>>);

#[derive(Debug)]
struct Stored {
    number: u64,
    /// The number of the cursor from which the scan came to this one.
    previous: Option<u64>,
    positions: Positions,
}

impl Cursors {
    pub fn write(&self, positions: Positions, previous: Option<&str>) -> String {
        let offsets: Vec<String> =
            positions.iter().map(|position| position.map_or_default(|offset| offset.to_string())).collect();
        let inline = format!("{INLINE}{}", offsets.join("."));
        if inline.len() <= INLINE_SIZE_MAX {
            return inline;
        }
        let mut stored = lock(&self.0);
        // Numbers start at the time, so that a cursor of an earlier session is not taken for a new one.
        let number = stored.front().map_or_else(|| kafka_client::calendar::now() as u64, |it| it.number + 1);
        let previous = previous.and_then(number_of);
        let outdated = stored.iter().find(|it| Some(it.number) == previous).and_then(|it| it.previous);
        stored.retain(|it| Some(it.number) != outdated);
        stored.truncate(STORED_COUNT_MAX - 1);
        stored.push_front(Stored { number, previous, positions });
        format!("{STORED}{number}")
    }

    pub fn read(&self, cursor: &str) -> Result<Positions, Failure> {
        let positions = if let Some(offsets) = cursor.strip_prefix(INLINE) {
            offsets
                .split('.')
                .map(|text| if text.is_empty() { Some(None) } else { text.parse().ok().map(Some) })
                .collect()
        } else {
            let wanted = number_of(cursor);
            lock(&self.0).iter().find(|it| Some(it.number) == wanted).map(|it| it.positions.clone())
        };
        positions.ok_or_else(|| {
            Failure::invalid("The cursor is not valid or has expired. Load the records again.")
        })
    }
}

fn number_of(cursor: &str) -> Option<u64> {
    cursor.strip_prefix(STORED)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_search_of_a_wide_topic_does_not_evict_a_stopped_one() {
        let cursors = Cursors::default();
        let wide = |offset| vec![Some(offset); INLINE_SIZE_MAX];
        let [stopped, mut running] = [7, 0].map(|offset| cursors.write(wide(offset), None));
        for offset in 0..2 * STORED_COUNT_MAX as i64 {
            let next = cursors.write(wide(offset + 1), Some(&running));
            assert_eq!(cursors.read(&running), Ok(wide(offset)));
            running = next;
        }
        assert_eq!(cursors.read(&stopped), Ok(wide(7)));
    }

    #[test]
    fn a_cursor_of_any_size_fits_a_url_and_reads_back() {
        let cursors = Cursors::default();
        for positions in [vec![None], vec![Some(i64::MAX), None, Some(0)], vec![Some(1 << 40); 10_000]] {
            let cursor = cursors.write(positions.clone(), None);
            assert!(cursor.len() <= INLINE_SIZE_MAX);
            assert_eq!(cursors.read(&cursor), Ok(positions));
        }
        assert!(["", "o1.x", "s1", "5"].iter().all(|cursor| cursors.read(cursor).is_err()));
    }
}
