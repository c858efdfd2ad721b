//! Finds tiered topics (KIP-405) before a broker starts without tiered storage.
//!
//! The log dir holds only the newest segments of such a topic, while its log start offset and leader epochs
//! cover the remote ones too. Without tiered storage the broker would advance both to the local segments, and
//! Kafka would later delete the remote segments before them. Only the metadata identifies a tiered topic:
//! between two checkpoints any log can look like this.
//!
//! This module never writes. Recovery diagnoses any unreadable data.

use std::io;
use std::path::Path;

use storage::Disk;

use super::offline::Found;

const KEY: &str = "remote.storage.enable";

/// The topics in remote storage, by name; `path` is the metadata log's directory.
pub fn topics(disk: &dyn Disk, path: &Path) -> io::Result<Vec<String>> {
    let found = Found::read(disk, path)?;
    // In the common case the key was never set, and no replay is needed.
    if !found.bytes().any(names_the_key) {
        return Ok(Vec::new());
    }
    // Records after a corrupt batch are ignored here.
    let (image, _) = found.image();
    let is_tiered = |topic: &str| {
        let value = image.topic_config(topic).and_then(|config| config.get(KEY));
        value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    };
    let names = image.topics_from("").map(|topic| topic.name.to_string());
    Ok(names.filter(|name| is_tiered(name)).collect())
}

fn names_the_key(bytes: &[u8]) -> bool {
    let key = KEY.as_bytes();
    bytes.windows(key.len()).any(|window| window[0] == key[0] && window == key)
}
