//! A dry run of the startup checks on log dirs.
//!
//! It runs the startup code on a disk that does not persist writes. It starts no node, and opens only the
//! metadata log.

use std::path::Path;
use std::sync::Arc;

use broker::Quorum;
use broker::messages::log::LogLine;
use broker::node::identity::{self, Origin};
pub use broker::partitions::config::topic_log_config;
use broker::quorum::offline;
use metadata::config::static_config::StaticConfig;
use metadata::image::Image;
use protocol::{Mono, Now, Timestamp};
use storage::Disk;
use storage::jobs::dir::LockedDir;

use crate::assemble::{AssembleError, reject_tiered};
use crate::files::disk::METADATA_DIR;
use crate::sys;

pub struct Examined {
    /// The cluster that the metadata log describes, as far as it can be read.
    pub image: Image,
    /// The errors that would prevent a startup; empty if the node would start.
    pub errors: Vec<String>,
    /// The messages that a startup would log.
    pub messages: Vec<String>,
}

/// Raises the descriptor limit as a node does, since an examined log keeps one file open per segment.
pub fn raise_descriptor_limit() {
    sys::thread::raise_descriptor_limit();
}

/// Runs the startup checks on the log dirs of `config`. The caller judges the image's dynamic configs.
#[must_use]
pub fn examine(
    config: StaticConfig,
    cluster: String,
    dirs: Vec<LockedDir>,
    disk: &dyn Disk,
    wall: Timestamp,
) -> Examined {
    let mut errors = Vec::new();
    let mut messages = Vec::new();
    let mut image = image(disk, Path::new(&config.node.metadata_log_dir));
    errors.extend(reject_tiered(disk, &config).err().map(|why| why.to_string()));
    let host = "localhost".to_owned();
    let origin = Origin {
        config: config.clone(),
        cluster,
        dirs,
        host,
        shards: 1,
        seed: 1,
        secret_seed: Default::default(),
        memory_bytes: 1 << 30,
    };
    let mut log_line = |line: LogLine| {
        let fields = line.fields.iter().map(|(name, value)| format!(" {name}={value}"));
        messages.push(line.message.to_owned() + &fields.collect::<String>());
    };
    match identity::read(origin, disk, &mut log_line) {
        Ok(identity) => {
            let now = Now { mono: Mono(1), wall };
            match Quorum::examine(Arc::new(identity), disk, now) {
                Ok(initial_image) => image = initial_image,
                Err(why) => errors.push(why),
            }
        }
        Err(why) => errors.push(AssembleError::Dirs(why).to_string()),
    }
    Examined { image, errors, messages }
}

/// Replays the readable part of the metadata log in `log_dir`. The image is empty if there is no log.
#[must_use]
pub fn image(disk: &dyn Disk, log_dir: &Path) -> Image {
    let found = offline::Found::read(disk, &log_dir.join(METADATA_DIR));
    found.map_or_else(|_| Image::empty(), |found| found.image().0)
}

/// Like `image`, and also returns why the log cannot be read further. Fails if its beginning is missing.
pub fn salvage(disk: &dyn Disk, log_dir: &Path) -> Result<(Image, Option<String>), String> {
    let path = log_dir.join(METADATA_DIR);
    let found = offline::Found::read(disk, &path).map_err(|error| format!("{}: {error}", path.display()))?;
    let (image, unread) = found.image();
    if found.lacks_beginning() || image == Image::empty() {
        return Err(format!("{} has neither a valid snapshot nor the log from offset 0", path.display()));
    }
    Ok((image, unread))
}
