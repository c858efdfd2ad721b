//! Cursors: where a scan continues in each partition.
//!
//! A cursor holds its offsets itself. Only one that would not fit a URL is kept on the server.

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

/// The stored cursors with their numbers, newest first.
#[derive(Debug, Default)]
pub struct Cursors(Mutex<VecDeque<(u64, Positions)>>);

impl Cursors {
    pub fn write(&self, positions: Positions) -> String {
        let offsets: Vec<String> = positions
            .iter()
            .map(|position| position.map(|offset| offset.to_string()).unwrap_or_default())
            .collect();
        let inline = format!("{INLINE}{}", offsets.join("."));
        if inline.len() <= INLINE_SIZE_MAX {
            return inline;
        }
        let mut stored = lock(&self.0);
        // Numbers start at the time, so that a cursor of an earlier session is not taken for a new one.
        let number =
            stored.front().map_or_else(|| kafka_client::calendar::now() as u64, |(number, _)| number + 1);
        stored.truncate(STORED_COUNT_MAX - 1);
        stored.push_front((number, positions));
        format!("{STORED}{number}")
    }

    pub fn read(&self, cursor: &str) -> Result<Positions, Failure> {
        let positions = if let Some(offsets) = cursor.strip_prefix(INLINE) {
            offsets
                .split('.')
                .map(|text| if text.is_empty() { Some(None) } else { text.parse().ok().map(Some) })
                .collect()
        } else {
            let wanted = cursor.strip_prefix(STORED).and_then(|number| number.parse().ok());
            lock(&self.0)
                .iter()
                .find(|(number, _)| Some(*number) == wanted)
                .map(|(_, positions)| positions.clone())
        };
        positions.ok_or_else(|| {
            Failure::invalid("The cursor is not valid or has expired. Load the records again.")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_of_any_size_fits_a_url_and_reads_back() {
        let cursors = Cursors::default();
        for positions in [vec![None], vec![Some(i64::MAX), None, Some(0)], vec![Some(1 << 40); 10_000]] {
            let cursor = cursors.write(positions.clone());
            assert!(cursor.len() <= INLINE_SIZE_MAX);
            assert_eq!(cursors.read(&cursor), Ok(positions));
        }
        assert!(["", "o1.x", "s1", "5"].iter().all(|cursor| cursors.read(cursor).is_err()));
    }
}
