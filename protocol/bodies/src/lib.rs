//! Generates the body of any message in any version from the tables in `protocol/schema`, for the tests of
//! the codec, the simulated broker and the binary.
//!
//! `writer` encodes the values that a `Fill` chooses: `random` chooses valid values of every kind, and
//! `limits` the largest that the protocol allows. `otlp` builds telemetry payloads. Nothing here uses the
//! codec under test.
//!
//! Only tests depend on this crate.

pub mod limits;
pub mod otlp;
pub mod random;
pub mod writer;

use std::collections::BTreeMap;
use std::path::Path;

use protocol::ApiKey;
use protocol_codegen::schema::{self, Message};

/// The tables of all messages.
pub struct Tables {
    by_name: BTreeMap<String, Message>,
    /// The name of each API key's request.
    by_key: BTreeMap<i16, String>,
}

impl Tables {
    /// Reads all tables in `protocol/schema`.
    ///
    /// # Panics
    ///
    /// If the schema files cannot be read.
    #[must_use]
    pub fn read() -> Self {
        let mut by_name = BTreeMap::new();
        let mut by_key = BTreeMap::new();
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../schema");
        let entries = |folder: &Path| {
            let entries = std::fs::read_dir(folder).expect("a part of the repository");
            entries.map(|entry| entry.expect("an entry").path()).collect::<Vec<_>>()
        };
        for table in entries(&folder).iter().filter(|path| path.is_dir()).flat_map(|family| entries(family)) {
            for message in schema::parse(&std::fs::read_to_string(table).expect("a table")) {
                if let Some(key) = message.key.filter(|_| message.kind == "request") {
                    by_key.insert(key, message.name.clone());
                }
                by_name.insert(message.name.clone(), message);
            }
        }
        Self { by_name, by_key }
    }

    /// The table of a request.
    #[must_use]
    pub fn request(&self, key: ApiKey) -> &Message {
        &self[&self.by_key[&key.code()]]
    }
}

impl std::ops::Index<&str> for Tables {
    type Output = Message;

    fn index(&self, name: &str) -> &Message {
        self.by_name.get(name).unwrap_or_else(|| panic!("no table of {name}"))
    }
}
