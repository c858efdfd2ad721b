//! Carries out the plan of `disks` at boot: repairs, mounts and formats the data disks, and records them.
//! `recovery` takes over when the broker starts.
//!
//! Invariants:
//! - `open` can be repeated after any error;
//! - a disk is on the lists before the broker first writes a partition to it.

use crate::boot_disk::BootDisk;
use crate::config::Config;
use crate::console::say;
use crate::devices::{self, Drivers};
use crate::disk_fault::Fault;
use crate::disk_settings::DiskSettings;
use crate::disks::{self, Action, Content, Disk, Known};
use crate::log_dirs::{self, Located};
use crate::os::{self, Context};
use crate::xfs::{self, DATA};
use crate::{inventory, job, power, status, usage};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

const MISSING_DISK_WAIT: Duration = Duration::from_secs(30);

/// The data disks that the broker starts with.
pub struct Volumes {
    pub online: Vec<Known>,
    pub offline: Vec<Known>,
    pub located: Located,
    /// Neither the boot disk nor a data disk shows that this machine has been a node.
    pub is_new: bool,
}

/// The state that lasts over the attempts of one boot.
pub struct Opener<'a> {
    config: &'a Config,
    /// False if the config file has an unknown key.
    may_format: bool,
    /// Until then, the start waits for a missing disk.
    deadline: Instant,
    repaired: BTreeSet<String>,
    /// The results of this attempt, by UUID.
    mounts: BTreeMap<String, Result<(), String>>,
}

/// The disks after the data disks among them have been mounted.
struct Survey {
    online: Vec<(String, Disk)>,
    offline: Vec<Known>,
    listed: Vec<Known>,
}

/// The signature of every disk but the boot disk. An ignored disk is not read.
pub fn scan(boot_disk: &str, settings: &DiskSettings) -> Vec<(Disk, Content)> {
    let read = |disk: Disk| {
        let content = if settings.ignores(&disk) { Content::Ignored } else { xfs::signature(&disk) };
        (disk, content)
    };
    devices::disks(Path::new("/sys")).into_iter().filter(|disk| disk.name != boot_disk).map(read).collect()
}

impl<'a> Opener<'a> {
    pub fn new(config: &'a Config, may_format: bool) -> Opener<'a> {
        let deadline = Instant::now() + MISSING_DISK_WAIT;
        Opener { config, may_format, deadline, repaired: BTreeSet::new(), mounts: BTreeMap::new() }
    }

    pub fn open(&mut self, boot: &BootDisk, drivers: &mut Drivers) -> Result<Volumes, String> {
        let data = Path::new(DATA);
        let config = self.config;
        self.mounts.clear();
        let mut found = self.wait_for_disks(boot, drivers)?;
        for (disk, content) in found.iter_mut().filter(|(_, content)| *content == Content::Other) {
            *content = xfs::classify(disk);
        }
        let Survey { mut online, offline, listed } = self.survey(boot, &mut found)?;
        self.publish(&found, &online, &offline);
        let previous_usage = usage::check(data, &known(&online), config)?;
        let actions = disks::plan(&found, &listed, &offline, &config.disks)?;
        if !self.may_format && actions.iter().any(|action| matches!(action, Action::Format | Action::Erase)) {
            return Err("no disk is formatted while the config file has an unknown key".into());
        }
        disks::unmatched(&found, &config.disks).iter().for_each(|line| say!("{line}"));
        for ((disk, content), action) in found.iter().zip(actions) {
            let outcome = self.carry_out(disk, content, action, &mut online);
            let outcome = outcome.inspect_err(|reason| status::disks::set_unused(disk, reason));
            let outcome = outcome.unwrap_or_else(|reason| format!("left alone: {reason}"));
            say!(
                "disk {} ({} MiB, id [{}]): {outcome}",
                disk.name,
                disk.size_bytes >> 20,
                disk.ids.join(" ")
            );
        }

        self.publish(&found, &online, &offline);
        // The unreadable disk may be the data disk, so this is no time to advise a format.
        let unreadable = found.iter().find(|(_, content)| matches!(content, Content::Unreadable(_)));
        if let Some((disk, _)) = unreadable.filter(|_| online.is_empty() && offline.is_empty()) {
            return Err(format!("no data disk; {} cannot be read, and is being retried", disk.name));
        }
        let located = log_dirs::locate(data, &online, &offline, config)?;
        status::disks::set_metadata_disk(&located.metadata_disk);
        if !self.may_format && located.cluster_id.is_none() {
            return Err("no log directory is formatted while the config file has an unknown key".into());
        }
        if boot.is_trial {
            inventory::check_none_lost(&xfs::root(&located.metadata_disk), &offline)?;
        }
        for (_, disk) in online.iter().filter(|(uuid, _)| *uuid == located.metadata_disk) {
            say!("the metadata log is on disk {}", disk.name);
            if config.disks.metadata.as_ref().is_some_and(|id| !disk.ids.contains(id)) {
                say!("warning: appliance.disks.metadata does not move an existing metadata log");
            }
        }
        offline.iter().try_for_each(|known| xfs::create_mount_point(&known.uuid))?;
        let is_new = listed.is_empty() && previous_usage.is_none();
        Ok(Volumes { online: known(&online), offline, located, is_new })
    }

    fn publish(&self, found: &[(Disk, Content)], online: &[(String, Disk)], offline: &[Known]) {
        let fault = |known: &Known| match self.mounts.get(&known.uuid) {
            Some(Err(error)) => Fault::of_mount(error),
            _ => Fault::of_scan(known, found),
        };
        let offline = offline.iter().map(|known| (known.clone(), Some(fault(known))));
        status::disks::set_data_disks(
            known(online).into_iter().map(|it| (it, None)).chain(offline).collect(),
        );
    }

    fn wait_for_disks(
        &mut self,
        boot: &BootDisk,
        drivers: &mut Drivers,
    ) -> Result<Vec<(Disk, Content)>, String> {
        loop {
            // Each disk that appears may list further ones.
            let mut found = scan(&boot.disk.name, &self.config.disks);
            let Survey { online, offline, .. } = self.survey(boot, &mut found)?;
            self.publish(&found, &online, &offline);
            let are_present = offline.iter().all(|known| self.mounts.contains_key(&known.uuid));
            if are_present || Instant::now() >= self.deadline || power::requested().is_some() {
                return Ok(found);
            }
            drivers.settle();
        }
    }

    /// Formats nothing.
    fn survey(&mut self, boot: &BootDisk, found: &mut [(Disk, Content)]) -> Result<Survey, String> {
        let data = Path::new(DATA);
        let settings = &self.config.disks;
        disks::check_no_copies(found)?;
        found.iter_mut().for_each(|(disk, content)| self.maybe_repair(disk, content));
        let mut online = Vec::new();
        let mut listed = Vec::new();
        // The lists of the other disks decide whether a forgotten disk is still in use.
        for is_forgotten in [false, true] {
            for ((disk, _), action) in found.iter().zip(disks::plan(found, &listed, &[], settings)?) {
                if let Action::Mount(uuid) = action
                    && settings.forgets(&uuid) == is_forgotten
                    && self.mount(&uuid, disk).is_ok()
                {
                    online.push((uuid, disk.clone()));
                }
            }
            listed = inventory::listed(data, boot.known_disks(), &known(&online))?;
        }
        let offline = inventory::offline(data, &listed, &known(&online), found, settings)?;
        Ok(Survey { online, offline, listed })
    }

    fn maybe_repair(&mut self, disk: &Disk, content: &mut Content) {
        let settings = &self.config.disks;
        let Some(uuid) = disks::to_repair(disk, content, settings) else { return };
        if self.repaired.insert(uuid.clone()) {
            say!("repairing disk {}", disk.name);
            match xfs::repair(uuid, disk, settings.force_repair.contains(uuid)) {
                Ok(()) => say!("disk {} is repaired; remove {uuid} from the config file", disk.name),
                Err(error) => say!("warning: disk {} is not repaired: {error}", disk.name),
            }
            *content = xfs::classify(disk);
        }
    }

    fn mount(&mut self, uuid: &str, disk: &Disk) -> Result<(), String> {
        self.mounts.entry(uuid.into()).or_insert_with(|| xfs::mount(uuid, Some(disk))).clone()
    }

    /// Returns what was done. A formatted disk is added to `online`.
    fn carry_out(
        &mut self,
        disk: &Disk,
        content: &Content,
        action: Action,
        online: &mut Vec<(String, Disk)>,
    ) -> Result<String, String> {
        let done = match action {
            Action::Leave(reason) => return Err(reason),
            Action::Mount(uuid) => {
                self.mount(&uuid, disk).map_err(|error| Fault::of_mount(&error).explain(&uuid))?;
                return Ok(format!("mounted, at {DATA}/{uuid}"));
            }
            _ if power::requested().is_some() => return Err("the machine is stopping".into()),
            Action::Format => "formatted",
            Action::Erase => "erased and formatted",
        };
        let uuid = xfs::format(disk, content)?;
        self.mount(&uuid, disk)?;
        online.push((uuid.clone(), disk.clone()));
        Ok(format!("{done}, at {DATA}/{uuid}"))
    }
}

impl Volumes {
    /// Online and offline, by UUID.
    pub fn all(&self) -> Vec<Known> {
        let mut all = [&self.online[..], &self.offline].concat();
        all.sort_by(|one, other| one.uuid.cmp(&other.uuid));
        all
    }

    /// Records the usage and the list of disks. Call it after the log directories are formatted.
    ///
    /// A full or failed disk is no reason to keep the broker down, as long as another has the record.
    pub fn record(&self, boot: &BootDisk, config: &Config) -> Result<(), String> {
        let all = self.all();
        let usage = usage::Usage::of(config);
        // The directories must be durable before any disk is recorded as used.
        self.on_each_disk("its directories", os::sync_file_system)?;
        self.on_each_disk("its usage", move |root| usage.record(root))?;
        let list = all.clone();
        let on_data_disks = self.on_each_disk("the list of disks", move |root| inventory::write(root, &list));
        if boot.known_disks().is_ok_and(|listed| listed == all) {
            return Ok(());
        }
        boot.save_known_disks(&all).inspect_err(|error| say!("warning: {error}")).or(on_data_disks)
    }

    /// Fails only if it fails on every disk.
    fn on_each_disk(
        &self,
        what: &str,
        write: impl Fn(&Path) -> std::io::Result<()> + Clone + Send + 'static,
    ) -> Result<(), String> {
        let mut result = Err(format!("no data disk can store {what}"));
        for Known { uuid, .. } in &self.online {
            let root = xfs::root(uuid);
            let write = write.clone();
            match job::run(uuid, xfs::TIMEOUT, move || write(&root).context("write")) {
                Ok(()) => result = Ok(()),
                Err(error) => say!("warning: {DATA}/{uuid} cannot store {what}: {error}"),
            }
        }
        result
    }
}

fn known(online: &[(String, Disk)]) -> Vec<Known> {
    online.iter().map(|(uuid, disk)| Known { uuid: uuid.clone(), ids: disk.ids.clone() }).collect()
}
