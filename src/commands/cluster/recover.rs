//! `corelog cluster recover`: rebuilds a quorum from one surviving controller after the permanent loss of its
//! majority.
//!
//! The readable part of the survivor's metadata log becomes one snapshot that names it as the only voter. The
//! lost controllers may have committed more, and brokers may have acted on that. So every number that must
//! never decrease is set far ahead: the log's offset and epoch, partitions' epochs, producer ids. Other nodes
//! then lag behind it, and fetch the snapshot.
//!
//! Invariants: nothing is deleted, and the snapshot is durable before the old files are moved aside.

use crate::format::bootstrap;
use crate::format::log_dirs::LogDirs;
use crate::{os, settings};
use metadata::image::Image;
use metadata::records::Record;
use protocol::{BrokerId, LeaderEpoch, Mono, Now, ProducerId};
use raft::{RaftConfig, SnapshotId, Voter, VoterSet, snapshot};
use std::io;
use std::path::Path;
use std::sync::Arc;
use storage::Disk;
use storage::jobs::disk::StdDisk;

/// How far the metadata log's offset is advanced. It exceeds what the surviving controller can have missed:
/// an idle cluster writes this many records in a year and a half.
const OFFSETS_AHEAD: i64 = 100_000_000;
const EPOCHS_AHEAD: i32 = 100_000;
const PRODUCER_IDS_AHEAD: i64 = 1_000_000_000;

const WARNING: &str = "
WARNING: everything that the lost controllers committed after this offset is lost.
  - Topics created since are unknown, and their directories become strays. Topics deleted since are back, empty.
  - Configs, quotas and reassignments are rolled back to this offset.
  - A replica that has left the ISR since may become leader, which loses acknowledged records.
  - The other controllers must never start on their old metadata logs again: they would form a second cluster.
";

/// Returns the report to print.
pub fn run(file: &str, is_forced: bool) -> Result<String, String> {
    let settings = settings::load(file, &[])?;
    let node = &settings.config.node;
    let now = Now { mono: Mono(0), wall: os::wall_clock() };
    let dir = Path::new(&node.metadata_log_dir);
    if LogDirs::is_in_use(dir) {
        return Err(format!("a node is running on {}. Stop all nodes of the cluster first", dir.display()));
    }
    let lock = || LogDirs::open(&[dir.to_owned()], node, "", &mut os::rng(), now.wall);
    let locked = is_forced.then(lock).transpose()?;
    let (image, unread) = shards::examine::salvage(&StdDisk, dir)?;
    let at = image.provenance;
    let text = format!(
        "The metadata log of node {} has {} topics and {} brokers. It ends at epoch {}, offset {}, written {}.\n{}{WARNING}\n",
        node.id,
        image.topics().values().count(),
        image.brokers.values().count(),
        at.epoch,
        at.last,
        kafka_client::calendar::log_time(at.timestamp.0),
        unread.map(|why| format!("After that it is corrupt: {why}\n")).unwrap_or_default(),
    );
    let Some(locked) = locked else {
        return Ok(text
            + "Nothing was changed. Stop all nodes and run this on each. Then run it with --force on the controller with the \
                          highest epoch and, among those, the highest offset.\n");
    };
    let own = node.advertised_controller.first().filter(|_| node.is_controller);
    let own =
        own.ok_or_else(|| format!("this node is not a controller. Copy its {} to one", bootstrap::FOLDER))?;
    let config = RaftConfig::controller(BrokerId(node.id), locked.dirs[0].id, &locked.cluster_id);
    let host = own.host.clone().unwrap_or_else(os::host_name);
    let voter = RaftConfig { listener: own.name.clone(), ..config }.listening_on(&host, own.port).as_voter();
    let epoch = at.epoch.0.checked_add(EPOCHS_AHEAD).ok_or("the quorum's epochs are used up")?;
    let id = SnapshotId { epoch: LeaderEpoch(epoch), end: at.last.plus(OFFSETS_AHEAD) };
    let folder = dir.join(bootstrap::FOLDER);
    let aside = folder.join(format!("before-recovery-{}", at.last));
    replace(&folder, &aside, id, &encode(image, id, voter, now)?)
        .map_err(|error| format!("{}: {error}", folder.display()))?;
    Ok(format!(
        "{text}Node {} is the only voter now; its old files are in {}.\n\
         1. On EVERY node, remove controller.quorum.voters and set controller.quorum.bootstrap.servers={host}:{}\n\
         2. On the other controllers, remove {}.\n\
         3. Start the nodes that still have their records, and NONE with empty disks. Where partitions have no leader after broker.session.timeout.ms:\n   \
         corelog leader-election --bootstrap-server BROKER --election-type unclean --all-topic-partitions\n\
         4. Start the others (format an empty disk with --no-initial-controllers first), and add each other controller:\n   \
         corelog metadata-quorum --bootstrap-server BROKER --command-config ITS_FILE add-controller\n",
        node.id,
        aside.display(),
        own.port,
        bootstrap::FOLDER,
    ))
}

fn encode(mut image: Image, id: SnapshotId, voter: Voter, now: Now) -> Result<Vec<u8>, String> {
    image.next_producer_id = ProducerId(image.next_producer_id.0.saturating_add(PRODUCER_IDS_AHEAD));
    let voters = Some(VoterSet::new(vec![voter]));
    let mut writer = snapshot::Writer::new(id, now.wall, 1, voters, raft::BATCH_BYTES_MAX, now);
    for mut record in image.to_records() {
        match &mut record {
            Record::Partition { partition, .. } => {
                let partition = Arc::make_mut(partition);
                partition.leader_epoch.0 = partition.leader_epoch.0.saturating_add(EPOCHS_AHEAD);
                partition.partition_epoch = partition.partition_epoch.saturating_add(EPOCHS_AHEAD);
            }
            // Controllers that return register again.
            Record::RegisterController(_) => continue,
            _ => {}
        }
        let mut value = Vec::new();
        record
            .encode(image.metadata_version(), &mut value)
            .map_err(|error| format!("failed to encode a metadata record: {error}"))?;
        writer.append(now, [value.into()]);
    }
    Ok(writer.finish(now))
}

fn replace(folder: &Path, aside: &Path, id: SnapshotId, bytes: &[u8]) -> io::Result<()> {
    let old = StdDisk.list(folder)?;
    std::fs::create_dir_all(aside)?;
    StdDisk.write_atomic(&folder.join(snapshot::file_name(id)), bytes)?;
    for entry in old.iter().filter(|entry| folder.join(&entry.name).is_file()) {
        StdDisk.rename(&folder.join(&entry.name), &aside.join(&entry.name))?;
    }
    StdDisk.sync_dir(aside)?;
    StdDisk.sync_dir(folder)
}
