//! Making the directories of new partitions, a thousand as quickly as one.
//!
//! Whoever makes a topic waits for its partitions, and what takes time is to sync, so nothing is synced for each of them.
//! `partition.metadata` must never be there and empty, since Kafka does not start on that: it is written and synced before it
//! has its name. The others of the topic, whose file is the same, get a second name of it. Whoever changes such a file puts a
//! new one in its place, Kafka too. One sync of the log dir makes the new names durable where a filesystem keeps changes in
//! order; each log's first sync does so everywhere.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use protocol::{LeaderEpoch, Offset, Uuid};

use crate::checkpoint;
use crate::epochs::Epochs;
use crate::file::{Disk, OpenMode};
use crate::names;

/// A partition to be made, empty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewPartition {
    /// Its directory.
    pub path: PathBuf,
    /// Its topic.
    pub topic_id: Uuid,
    /// The epoch of its first leader, if that is known.
    pub epoch: Option<LeaderEpoch>,
}

/// Makes partitions in the log dir at `root`, which must be there. Says of each whether it was made; one whose directory is
/// there already is left alone (`AlreadyExists`), and of one that fails nothing is left.
pub fn create_partitions(disk: &dyn Disk, root: &Path, partitions: &[NewPartition]) -> Vec<io::Result<()>> {
    let mut twin: Option<&NewPartition> = None;
    let mut made = Vec::with_capacity(partitions.len());
    for partition in partitions {
        let like = twin.filter(|twin| (twin.topic_id, twin.epoch) == (partition.topic_id, partition.epoch));
        let result = make(disk, partition, like);
        if result.is_ok() && like.is_none() {
            twin = Some(partition);
        }
        made.push(result);
    }
    if made.iter().any(Result::is_ok)
        && let Err(error) = disk.sync_dir(root)
    {
        for (partition, result) in partitions.iter().zip(&mut made).filter(|(_, result)| result.is_ok()) {
            remove_partial_dir(disk, &partition.path);
            *result = Err(match error.raw_os_error() {
                Some(errno) => io::Error::from_raw_os_error(errno),
                None => error.kind().into(),
            });
        }
    }
    made
}

fn make(disk: &dyn Disk, partition: &NewPartition, twin: Option<&NewPartition>) -> io::Result<()> {
    disk.create_dir(&partition.path)?;
    let put = |name: &str, text: &[u8]| {
        let path = partition.path.join(name);
        let linked = twin.map(|twin| disk.link(&twin.path.join(name), &path));
        // Not every filesystem has second names, and none has them without end.
        if matches!(linked, Some(Ok(()))) { Ok(()) } else { disk.write_whole(&path, text) }
    };
    let fill = || {
        put(names::PARTITION_METADATA, &checkpoint::encode_partition_metadata(partition.topic_id))?;
        put(names::LEADER_EPOCHS, &Epochs::of_new(partition.epoch).encode())?;
        disk.open(&names::segment_path(&partition.path, Offset::ZERO, names::LOG), OpenMode::Create).map(drop)
    };
    fill().inspect_err(|_| remove_partial_dir(disk, &partition.path))
}

/// Half a directory would look like another topic's. Its files go by their names: to list them takes a descriptor, and the lack
/// of one may be what is wrong.
fn remove_partial_dir(disk: &dyn Disk, dir: &Path) {
    let log = names::segment_file(Offset::ZERO, names::LOG);
    for name in [names::PARTITION_METADATA, names::LEADER_EPOCHS, &log] {
        let _ = disk.remove_file(&dir.join(name));
    }
    let _ = disk.remove_dir_all(dir);
}

/// Whether what is wrong is that the directory is there already.
#[must_use]
pub fn is_there(error: &io::Error) -> bool {
    error.kind() == ErrorKind::AlreadyExists
}
