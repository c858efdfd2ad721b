//! Topics whose older records lie in remote storage (KIP-405), looked for before a broker starts without tiered storage.
//!
//! Of such a topic the log dir holds the newest segments only, while its log start and its leader epochs are those of the
//! remote ones. A node that knows no remote storage would draw both up to what it finds, and Kafka deletes the remote segments
//! that lie outside of them later. Only the metadata tells such a topic: between two checkpoints any log looks like this.
//!
//! Reads and changes nothing. What cannot be read is left to the recovery, which says what is wrong with it.

use std::io;
use std::path::Path;

use storage::Disk;

use super::offline::Found;

const KEY: &str = "remote.storage.enable";

/// The topics in remote storage, by name; `path` is the metadata log's directory.
pub fn topics(disk: &dyn Disk, path: &Path) -> io::Result<Vec<String>> {
    let found = Found::read(disk, path)?;
    // Nearly always the end of it: nobody has ever set the key.
    if !found.bytes().any(names_the_key) {
        return Ok(Vec::new());
    }
    // What follows a fault cannot be known here.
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
