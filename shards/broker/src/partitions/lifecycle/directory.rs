//! The jobs that create a partition's directory or open an existing one. A directory that is not known to
//! hold the partition's log is adopted, restored or set aside.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol::{Timestamp, Uuid};
use storage::jobs::create::{self, NewPartition, create_partitions};
use storage::jobs::open::{self, OpenRules};
use storage::jobs::{dir, log_start};
use storage::names::{DirKind, DirName};
use storage::{Disk, Loaded, LogConfig};

use crate::messages::io::{IoFailure, IoResult, io_failure, io_result};
use crate::messages::job::{DirResolution, Occupant, OpenedLog};
use crate::node::recovery_progress::RecoveryProgress;

pub(super) type Creation = (NewPartition, (LogConfig, Timestamp));

pub(super) struct Opening {
    pub path: PathBuf,
    pub rules: OpenRules,
    /// `None` for a clean directory.
    pub unknown: Option<Unknown>,
}

pub(super) struct Unknown {
    pub topic_id: Uuid,
    /// Whether a directory of that name existed at startup. If so, this run has not used it.
    pub was_found: bool,
    /// Whether an empty log is created if there is no directory.
    pub may_create: bool,
    /// Whether a directory without a topic id is adopted for this topic. It may belong to a deleted topic of
    /// the same name, so it is not adopted if the records can be fetched from a leader.
    pub may_adopt: bool,
    /// The name of a directory that was set aside although it holds this partition.
    pub own_stray: Option<String>,
    /// The new name for the directory if it belongs to another topic.
    pub stray: String,
    pub progress: Arc<RecoveryProgress>,
}

/// All of `creations` are in one log dir.
pub(super) fn create_all(disk: &dyn Disk, creations: Vec<Creation>) -> Vec<IoResult<OpenedLog>> {
    let (new, configs): (Vec<NewPartition>, Vec<_>) = creations.into_iter().unzip();
    let made = create_partitions(disk, new[0].path.parent().expect("it is in a log dir"), &new);
    let results = made.into_iter().zip(new).zip(configs).map(|((made, new), (config, now))| match made {
        Err(error) if create::is_already_exists(&error) => Ok(OpenedLog::Busy(occupant(disk, &new.path))),
        made => io_result(made)
            .map(|()| OpenedLog::Log(Loaded::made(new.path, new.epoch, &config, now), None, None)),
    });
    results.collect()
}

pub(super) fn open_all(disk: &dyn Disk, openings: Vec<Opening>) -> Vec<IoResult<OpenedLog>> {
    let open = |Opening { path, rules, unknown }| match unknown {
        Some(unknown) => unknown.open(disk, path, &rules),
        None => match open::try_open_log_quickly(disk, &path, &rules) {
            Ok(Some((loaded, report))) => Ok(OpenedLog::Log(loaded, Some(report), None)),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            // The directory needs recovery, or was removed after the startup scan.
            Ok(None) | Err(_) => Ok(OpenedLog::Suspect),
        },
    };
    openings.into_iter().map(|opening| io_result(open(opening))).collect()
}

impl Unknown {
    fn open(self, disk: &dyn Disk, path: PathBuf, rules: &OpenRules) -> io::Result<OpenedLog> {
        let is_there = exists(disk, &path)?;
        let stored_id = if is_there { dir::topic_of(disk, &path)? } else { None };
        let stored_id = stored_id.filter(|id| !is_corrupted(*id, self.topic_id));
        if is_there
            && (stored_id == Some(self.topic_id) || (stored_id.is_none() && self.was_found && self.may_adopt))
        {
            let (loaded, report) = self.progress.open_log(disk, &path, rules)?;
            let adopted = stored_id.is_none().then_some(DirResolution::Adopted);
            if adopted.is_some()
                && let Err(error) = dir::write_partition_metadata(disk, &path, self.topic_id)
                && !matches!(io_failure(&error), IoFailure::Full(_))
            {
                return Err(error);
            }
            return Ok(OpenedLog::Log(loaded, Some(report), adopted));
        }
        let mut set_aside = None;
        if is_there && self.was_found {
            // The directory belongs to a deleted topic of the same name, and this run does not use it.
            dir::rename_partition(disk, &path, &self.stray)?;
            set_aside = Some(DirResolution::SetAside(self.stray));
        } else if is_there || !self.may_create {
            return Ok(OpenedLog::Busy(occupant(disk, &path)));
        }
        let own = self.own_stray.map(|own| (path.with_file_name(&own), own));
        if let (Some((stray, own)), Some(name)) = (own, path.file_name().and_then(OsStr::to_str))
            && exists(disk, &stray)?
        {
            let mut rules = rules.clone();
            if rules.log_start.is_none()
                && DirName::parse(&own).is_some_and(|own| own.kind != DirKind::Future)
            {
                rules.log_start = log_start::by_epochs(disk, &stray)?;
            }
            dir::rename_partition(disk, &stray, name)?;
            let (loaded, report) = self.progress.open_log(disk, &path, &rules)?;
            return Ok(OpenedLog::Log(loaded, Some(report), Some(DirResolution::Restored(own))));
        }
        let root = path.parent().ok_or(ErrorKind::InvalidInput)?.to_owned();
        let new = [NewPartition { path, topic_id: self.topic_id, epoch: None }];
        match create_partitions(disk, &root, &new).pop() {
            Some(Err(error)) if create::is_already_exists(&error) => {
                return Ok(OpenedLog::Busy(occupant(disk, &new[0].path)));
            }
            made => made.unwrap_or(Ok(()))?,
        }
        let [NewPartition { path, .. }] = new;
        Ok(OpenedLog::Log(Loaded::made(path, None, &rules.config, rules.now), None, set_aside))
    }
}

/// What has the name of a partition directory that could not be created.
fn occupant(disk: &dyn Disk, path: &Path) -> Occupant {
    match disk.list(path).map_err(|error| error.kind()) {
        Err(ErrorKind::NotFound) if !disk.is_link(path) => Occupant::Nothing,
        Err(ErrorKind::NotFound | ErrorKind::NotADirectory) => Occupant::NoDirectory,
        _ => dir::topic_of(disk, path).ok().flatten().map_or(Occupant::Unknown, Occupant::Topic),
    }
}

fn exists(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
    match disk.list(dir) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        // After any other error a log may exist, so none must be created.
        Err(error) => Err(error),
    }
}

/// Whether `id` is `of` with a few corrupt characters. Unrelated ids differ in about half of their bits.
fn is_corrupted(id: Uuid, of: Uuid) -> bool {
    let bits: u32 = id.0.iter().zip(of.0).map(|(one, other)| (one ^ other).count_ones()).sum();
    (1..=12).contains(&bits)
}
