//! Writes the Markdown tables of all reports.
//!
//! Invariant: every row has as many cells as the header.

use std::fmt;

/// Appends a table to a report, row by row.
pub(crate) struct Table<'a> {
    out: &'a mut String,
    columns_count: usize,
}

/// The cells of one row, from values of any types that implement `Display`.
macro_rules! cells {
    ($($cell:expr),* $(,)?) => { vec![$($cell.to_string()),*] };
}
pub(crate) use cells;

impl<'a> Table<'a> {
    pub fn begin(out: &'a mut String, header: Vec<String>) -> Self {
        for title in &header {
            out.extend(["| ", title.as_str(), if title.is_empty() { "" } else { " " }]);
        }
        out.extend(["|\n", "|---".repeat(header.len()).as_str(), "|\n"]);
        Self { out, columns_count: header.len() }
    }

    /// A short row is padded with empty cells.
    pub fn push(&mut self, cells: Vec<String>) {
        assert!(cells.len() <= self.columns_count, "the row is wider than the header: {cells:?}");
        let padding = " |".repeat(self.columns_count - cells.len());
        self.out.push_str(&format!("| {} |{padding}\n", cells.join(" | ")));
    }
}

pub(crate) fn text(put: impl FnOnce(&mut String) -> fmt::Result) -> String {
    let mut text = String::new();
    put(&mut text).expect("writing to a string does not fail");
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_row_is_padded_to_the_header() {
        let mut out = String::new();
        let mut table = Table::begin(&mut out, cells!["", "p99", "met?"]);
        table.push(cells!["corelog", 1.5, "yes"]);
        table.push(cells!["kafka", 7]);
        assert_eq!(out, "| | p99 | met? |\n|---|---|---|\n| corelog | 1.5 | yes |\n| kafka | 7 | |\n");
    }
}
