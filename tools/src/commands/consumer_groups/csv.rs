//! The CSV file of `--from-file`, with rows of `topic,partition,offset` or `group,topic,partition,offset`.
//!
//! Reads what `--export` and spreadsheets write: quoted cells, which may span lines, any line ending, empty
//! rows, and spaces around topics and numbers.
//!
//! Invariant: a missing or unreadable number is an error with its line. It is never taken for 0.

use kafka_client::admin::offsets::PartitionName;
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::files;

#[derive(Debug, PartialEq, Eq)]
pub struct Row {
    /// Where the row starts; the first line is 1.
    pub line: usize,
    pub group: Option<String>,
    pub partition: PartitionName,
    pub offset: i64,
}

pub fn read(path: &str) -> Result<Vec<Row>, Exception> {
    parse(&files::text(path).map_err(Exception::caused)?).map_err(|(line, why)| invalid(path, line, &why))
}

pub fn invalid(path: &str, line: usize, why: &str) -> Exception {
    Exception::new(ErrorKind::Runtime, format!("{path}, line {line}: {why}"))
}

fn parse(text: &str) -> Result<Vec<Row>, (usize, String)> {
    let mut rows = Vec::new();
    for (line, mut cells) in split(text)? {
        while cells.pop_if(|cell| cell.trim().is_empty()).is_some() {}
        let (group, topic, index, offset) = match &cells[..] {
            [] => continue,
            [topic, index, offset] => (None, topic.trim(), index.trim(), offset.trim()),
            [group, topic, index, offset] => (Some(group.clone()), topic.trim(), index.trim(), offset.trim()),
            _ => {
                let row: String = cells.join(",").chars().take(80).collect();
                let why = format!(
                    "expected [group,]topic,partition,offset with commas between them, found {row:?}"
                );
                return Err((line, why));
            }
        };
        let no_number = |what: &str, cell: &str| {
            let hint = if cell.eq_ignore_ascii_case(what) { "; remove the header row" } else { "" };
            (line, format!("the {what} {cell:?} is not a whole number{hint}"))
        };
        let index = index.parse().map_err(|_| no_number("partition", index))?;
        let offset = offset.parse().map_err(|_| no_number("offset", offset))?;
        rows.push(Row { line, group, partition: (topic.to_owned(), index), offset });
    }
    Ok(rows)
}

/// The line on which a row starts, and its cells.
type Cells = (usize, Vec<String>);

fn split(text: &str) -> Result<Vec<Cells>, (usize, String)> {
    let mut rows = Vec::new();
    let mut cells = Vec::new();
    let mut cell = String::new();
    let mut start = 1;
    let mut line = 1;
    let mut is_quoted = false;
    let mut chars = text.chars().chain(['\n']).peekable();
    while let Some(char) = chars.next() {
        let ends_line = char == '\n' || (char == '\r' && chars.peek() != Some(&'\n'));
        line += usize::from(ends_line);
        match char {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' if is_quoted => is_quoted = false,
            _ if is_quoted => cell.push(char),
            '"' if cell.trim().is_empty() => (cell, is_quoted) = (String::new(), true),
            ',' => cells.push(std::mem::take(&mut cell)),
            _ if ends_line => {
                cells.push(std::mem::take(&mut cell));
                rows.push((std::mem::replace(&mut start, line), std::mem::take(&mut cells)));
            }
            '\r' => {}
            _ => cell.push(char),
        }
    }
    if is_quoted { Err((start, "a quote is not closed".to_owned())) } else { Ok(rows) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exported_offset_reset_csv_round_trips() {
        let long = "a topic, with a name of thirty \"letters\"".to_owned();
        let plan = vec![((long, 1), 5), (("short".to_owned(), 0), 7)];
        for group in ["g", "two\r\nlines", " spaced "] {
            let rows = parse(&super::super::reset::csv(&[(group.to_owned(), plan.clone())], false)).unwrap();
            assert!(rows.iter().all(|row| row.group.as_deref() == Some(group)));
            assert_eq!(rows.into_iter().map(|row| (row.partition, row.offset)).collect::<Vec<_>>(), plan);
        }
    }

    #[test]
    fn spaces_line_endings_and_empty_rows_change_nothing() {
        for text in ["t,0,5\nt,1,7", " t , 0, 5 \r\n\"t\", \"1\",7,\r\n,,\r\n\r\n", "t,0,5\rt,1,7\r"] {
            let row =
                |line, index, offset| Row { line, group: None, partition: ("t".to_owned(), index), offset };
            assert_eq!(parse(text), Ok(vec![row(1, 0, 5), row(2, 1, 7)]), "{text:?}");
        }
    }

    #[test]
    fn a_bad_row_is_rejected_with_its_line_and_cause() {
        for (text, line, cause) in [
            ("topic,partition,offset\nt,0,5", 1, "remove the header row"),
            ("t,0,5\nt;1;7", 2, "with commas"),
            ("\"a\nb\",t,0,5\nt,1,", 3, "expected [group,]topic"),
            ("t,0,1.2E+07", 1, "the offset \"1.2E+07\" is not a whole number"),
            ("t,0,5\n\"t,1,7\n", 2, "a quote is not closed"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.0 == line && error.1.contains(cause), "{text:?}: {error:?}");
        }
    }
}
