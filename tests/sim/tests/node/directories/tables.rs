//! The description of a node: named tables with one line per row.

use std::collections::BTreeMap;

#[derive(Clone, Default)]
pub struct Tables(BTreeMap<String, Vec<String>>);

impl Tables {
    pub fn add(&mut self, table: &str, row: String) {
        self.0.entry(table.to_owned()).or_default().push(row);
    }

    pub fn get(&self, table: &str) -> Option<&Vec<String>> {
        self.0.get(table)
    }

    /// Copies the `server.properties` of another description.
    pub fn take_settings(&mut self, other: &Self) {
        let settings = other.get("server.properties").cloned().unwrap_or_default();
        self.0.insert("server.properties".to_owned(), settings);
    }

    /// The rows of a table, split into columns.
    pub fn rows(&self, table: &str) -> impl Iterator<Item = Vec<&str>> {
        self.0.get(table).into_iter().flatten().map(|row| row.split('\t').collect())
    }

    pub fn iter(&self) -> impl Iterator<Item = (&String, &Vec<String>)> {
        self.0.iter()
    }

    pub fn text(&self) -> String {
        let tables = self.0.iter().map(|(name, rows)| format!("### {name}\n{}\n", rows.join("\n")));
        tables.collect()
    }
}

/// A count and a digest (FNV-1a) of lines.
#[derive(Clone, Copy)]
pub struct Digest {
    count: u64,
    state: u64,
}

impl Default for Digest {
    fn default() -> Self {
        Self { count: 0, state: 0xcbf2_9ce4_8422_2325 }
    }
}

impl Digest {
    pub fn add(&mut self, line: &str) {
        self.count += 1;
        for byte in line.bytes().chain(*b"\n") {
            self.state = (self.state ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    pub fn text(self) -> String {
        format!("{}\t{:016x}", self.count, self.state)
    }
}
