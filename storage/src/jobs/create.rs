//! Creates the directories of new partitions in bulk.
//!
//! CreateTopics waits for the partitions and syncs are slow, so nothing is synced per partition. Kafka does
//! not start on an empty `partition.metadata`, so that file is synced before it is renamed into place. So is
//! `leader-epoch-checkpoint`. Files with the same content are hard links to the first one, which is safe
//! because both Kafka and this broker replace a file to change it. All contents are written before the first
//! sync, so that one commit of the journal can cover them. One sync of the log dir makes the new names
//! durable on filesystems that order changes; each log's first sync does so on all others.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use protocol::{LeaderEpoch, Offset, Uuid};

use crate::checkpoint;
use crate::epochs::Epochs;
use crate::file::{Disk, OpenMode, with_suffix};
use crate::names;

/// An empty partition to create.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewPartition {
    pub path: PathBuf,
    pub topic_id: Uuid,
    /// The epoch of its first leader, if that is known.
    pub epoch: Option<LeaderEpoch>,
}

/// Creates partitions in the existing log dir `root`, with a result for each. An existing directory is left
/// unchanged (`AlreadyExists`), and a failed creation leaves no files.
pub fn create_partitions(disk: &dyn Disk, root: &Path, partitions: &[NewPartition]) -> Vec<io::Result<()>> {
    let mut templates = Templates::new();
    let mut created = Vec::from_iter(partitions.iter().map(|it| begin(disk, it, &mut templates)));
    for (partition, result) in partitions.iter().zip(&mut created).filter(|(_, result)| result.is_ok()) {
        *result =
            finish(disk, partition, &templates).inspect_err(|_| remove_partial_dir(disk, &partition.path));
    }
    if created.iter().any(Result::is_ok)
        && let Err(error) = disk.sync_dir(root)
    {
        for (partition, result) in partitions.iter().zip(&mut created).filter(|(_, result)| result.is_ok()) {
            remove_partial_dir(disk, &partition.path);
            *result = Err(match error.raw_os_error() {
                Some(errno) => io::Error::from_raw_os_error(errno),
                None => error.kind().into(),
            });
        }
    }
    created
}

/// The first file with each content.
type Templates = BTreeMap<Vec<u8>, PathBuf>;

fn files_of(partition: &NewPartition) -> [(PathBuf, Vec<u8>); 2] {
    let topic = checkpoint::encode_partition_metadata(partition.topic_id);
    [(names::PARTITION_METADATA, topic), (names::LEADER_EPOCHS, Epochs::of_new(partition.epoch).encode())]
        .map(|(name, text)| (partition.path.join(name), text))
}

fn temporary(path: &Path) -> PathBuf {
    with_suffix(path, ".tmp")
}

/// Creates the directory, and writes the contents that have no template yet under temporary names.
fn begin(disk: &dyn Disk, partition: &NewPartition, templates: &mut Templates) -> io::Result<()> {
    disk.create_dir(&partition.path)?;
    let new = Vec::from_iter(files_of(partition).into_iter().filter(|it| !templates.contains_key(&it.1)));
    new.iter()
        .try_for_each(|(path, text)| disk.open(&temporary(path), OpenMode::Truncate)?.write_at(text, 0))
        .inspect_err(|_| remove_partial_dir(disk, &partition.path))?;
    templates.extend(new.into_iter().map(|(path, text)| (text, path)));
    Ok(())
}

fn finish(disk: &dyn Disk, partition: &NewPartition, templates: &Templates) -> io::Result<()> {
    for (path, text) in files_of(partition) {
        if templates[&text] == path {
            disk.open(&temporary(&path), OpenMode::Write)?.sync_all()?;
            disk.rename(&temporary(&path), &path)?;
        } else if disk.link(&templates[&text], &path).is_err() {
            // Some filesystems have no hard links, and the template's partition may have failed.
            disk.write_whole(&path, &text)?;
        }
    }
    disk.open(&names::segment_path(&partition.path, Offset::ZERO, names::LOG), OpenMode::Create).map(drop)
}

/// A partial directory would look like another topic's. Its files are deleted by name, because listing needs
/// a descriptor and the process may have run out of them.
pub(super) fn remove_partial_dir(disk: &dyn Disk, dir: &Path) {
    let log = names::segment_file(Offset::ZERO, names::LOG);
    for name in [names::PARTITION_METADATA, names::LEADER_EPOCHS, &log] {
        let _ = disk.remove_file(&dir.join(name));
        let _ = disk.remove_file(&temporary(&dir.join(name)));
    }
    let _ = disk.remove_dir_all(dir);
}

/// Whether the error means that the directory already exists.
#[must_use]
pub fn is_already_exists(error: &io::Error) -> bool {
    error.kind() == ErrorKind::AlreadyExists
}
