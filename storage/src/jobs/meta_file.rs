//! Reads and writes `meta.properties` on the real file system, for commands and for startup.

use std::io::Write;
use std::path::Path;

use protocol::Timestamp;

use crate::meta_properties::{FILE, MetaProperties};

impl MetaProperties {
    /// Reads the file of a directory; `None` when there is none.
    pub fn read(dir: &Path) -> Result<Option<MetaProperties>, String> {
        let file = dir.join(FILE);
        match std::fs::read(&file) {
            Ok(text) => Self::decode(&text)
                .map(Some)
                .map_err(|why| format!("Error loading {}: {why}", file.display())),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(format!("Error loading {}: {e}", file.display())),
        }
    }

    /// Writes the file atomically and syncs it.
    pub fn write(&self, dir: &Path, now_ms: i64) -> std::io::Result<()> {
        let file = dir.join(FILE);
        let temporary = dir.join("meta.properties.tmp");
        let mut out = std::fs::File::create(&temporary)?;
        out.write_all(&self.encode(Timestamp(now_ms)))?;
        out.sync_all()?;
        std::fs::rename(&temporary, &file)?;
        std::fs::File::open(dir)?.sync_all()
    }
}
