//! Tables as several scripts print them: columns as wide as their widest cell, a tab after each.

use crate::Streams;
use crate::cli::EarlyExit;

pub fn print(head: &[&str], rows: &[Vec<String>], streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = head.iter().enumerate().map(|(at, word)| word.len().max(width(at))).collect();
    let head: Vec<String> = head.iter().map(|word| (*word).to_owned()).collect();
    for row in std::iter::once(&head).chain(rows) {
        for (cell, width) in row.iter().zip(&widths) {
            write!(streams.out, "{cell:width$}\t")?;
        }
        writeln!(streams.out)?;
    }
    Ok(())
}
