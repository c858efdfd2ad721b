//! Creates the directories of new partitions in bulk.
//!
//! CreateTopics waits for the partitions and syncs are slow, so nothing is synced per partition. Kafka does
//! not start on an empty `partition.metadata`, so that file is synced before it is renamed into place. The
//! topic's other partitions get hard links to it, which is safe because both Kafka and this broker replace
//! the file to change it. One sync of the log dir makes the new names durable on filesystems that order
//! changes; each log's first sync does so on all others.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use protocol::{LeaderEpoch, Offset, Uuid};

use crate::checkpoint;
use crate::epochs::Epochs;
use crate::file::{Disk, OpenMode};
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
    let mut template: Option<&NewPartition> = None;
    let mut created = Vec::with_capacity(partitions.len());
    for partition in partitions {
        let like = template
            .filter(|template| (template.topic_id, template.epoch) == (partition.topic_id, partition.epoch));
        let result = create_one(disk, partition, like);
        if result.is_ok() && like.is_none() {
            template = Some(partition);
        }
        created.push(result);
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

fn create_one(disk: &dyn Disk, partition: &NewPartition, template: Option<&NewPartition>) -> io::Result<()> {
    disk.create_dir(&partition.path)?;
    let put = |name: &str, text: &[u8]| {
        let path = partition.path.join(name);
        let linked = template.map(|template| disk.link(&template.path.join(name), &path));
        // Some filesystems have no hard links, and all limit their number.
        if matches!(linked, Some(Ok(()))) { Ok(()) } else { disk.write_whole(&path, text) }
    };
    let fill = || {
        put(names::PARTITION_METADATA, &checkpoint::encode_partition_metadata(partition.topic_id))?;
        put(names::LEADER_EPOCHS, &Epochs::of_new(partition.epoch).encode())?;
        disk.open(&names::segment_path(&partition.path, Offset::ZERO, names::LOG), OpenMode::Create).map(drop)
    };
    fill().inspect_err(|_| remove_partial_dir(disk, &partition.path))
}

/// A partial directory would look like another topic's. Its files are deleted by name, because listing needs
/// a descriptor and the process may have run out of them.
fn remove_partial_dir(disk: &dyn Disk, dir: &Path) {
    let log = names::segment_file(Offset::ZERO, names::LOG);
    for name in [names::PARTITION_METADATA, names::LEADER_EPOCHS, &log] {
        let _ = disk.remove_file(&dir.join(name));
    }
    let _ = disk.remove_dir_all(dir);
}

/// Whether the error means that the directory already exists.
#[must_use]
pub fn is_already_exists(error: &io::Error) -> bool {
    error.kind() == ErrorKind::AlreadyExists
}
