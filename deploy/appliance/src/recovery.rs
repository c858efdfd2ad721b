//! Brings data disks back after the broker's first start: mounts a late disk, and remounts one that has
//! failed. The broker reopens a log directory only when it starts, so either takes a restart.
//!
//! Invariant: nothing is formatted or repaired here, and `log.dirs` does not change.

use crate::console::say;
use crate::disk_fault::Fault;
use crate::disk_settings::DiskSettings;
use crate::disks::{self, Known};
use crate::os::Context;
use crate::retry::{self, Scans};
use crate::volumes::{self, Volumes};
use crate::xfs::{self, DATA};
use crate::{devices, inventory, job, status};
use std::time::{Duration, Instant};

const REPORT_INTERVAL: Duration = Duration::from_mins(5);

pub struct Recovery<'a> {
    boot_disk: String,
    settings: &'a DiskSettings,
    metadata_disk: String,
    disks: Vec<DataDisk>,
    scans: Scans,
    reported: Instant,
}

struct DataDisk {
    known: Known,
    is_online: bool,
    /// When the broker was restarted for this disk.
    restarts: Vec<Instant>,
}

impl<'a> Recovery<'a> {
    pub fn new(volumes: &Volumes, boot_disk: &str, settings: &'a DiskSettings) -> Recovery<'a> {
        let disk =
            |known| DataDisk { is_online: volumes.online.contains(&known), known, restarts: Vec::new() };
        let mut recovery = Recovery {
            boot_disk: boot_disk.into(),
            settings,
            metadata_disk: volumes.located.metadata_disk.clone(),
            disks: volumes.all().into_iter().map(disk).collect(),
            scans: Scans::default(),
            reported: Instant::now(),
        };
        recovery.report();
        recovery
    }

    /// Call it before the broker is restarted. Fails while the metadata log is offline.
    pub fn remount(&mut self) -> Result<(), String> {
        if self.check_metadata_disk().is_ok() {
            self.scans = Scans::default();
        }
        if self.scans.begin(Instant::now(), devices::block_devices()) {
            let found = volumes::scan(&self.boot_disk, self.settings);
            for DataDisk { known, is_online, .. } in &mut self.disks {
                let uuid = &known.uuid;
                let holder = disks::holder(&found, &known.uuid);
                let fault = xfs::mount(uuid, holder).err().map(|error| {
                    say!("warning: {DATA}/{uuid}: {error}");
                    holder.map_or_else(|| Fault::of_scan(known, &found), |_| Fault::of_mount(&error))
                });
                *is_online = fault.is_none();
                status::disks::set_fault(uuid, fault);
            }
            self.report();
        }
        self.check_metadata_disk()
    }

    /// Call it every few seconds while the broker serves. Returns whether to restart it.
    pub fn poll(&mut self) -> bool {
        let mut has_changed = false;
        for disk in self.disks.iter_mut().filter(|disk| disk.is_online && xfs::is_shut_down(&disk.known.uuid))
        {
            disk.is_online = false;
            has_changed = true;
            self.scans = Scans::default();
            let fault =
                if retry::is_exhausted(&disk.restarts) { Fault::Recurring } else { Fault::shut_down() };
            status::disks::set_fault(&disk.known.uuid, Some(fault));
        }
        if self.disks.iter().all(|disk| disk.is_online) {
            return false;
        }
        if has_changed || self.reported.elapsed() > REPORT_INTERVAL {
            self.report();
        }
        let now = Instant::now();
        let is_candidate = |disk: &DataDisk| !disk.is_online && retry::may_restart(&disk.restarts, now);
        if !self.disks.iter().any(is_candidate) || !self.scans.begin(now, devices::block_devices()) {
            return false;
        }
        let found = volumes::scan(&self.boot_disk, self.settings);
        for disk in self.disks.iter_mut().filter(|disk| is_candidate(disk)) {
            let uuid = &disk.known.uuid;
            let Some(device) = disks::holder(&found, uuid) else {
                status::disks::set_fault(uuid, Some(Fault::of_scan(&disk.known, &found)));
                continue;
            };
            let record = |error: String| status::disks::set_fault(uuid, Some(Fault::of_mount(&error)));
            // A failed file system cannot be unmounted for a test, because the broker has files open on it.
            if xfs::is_mounted(uuid) || xfs::mount(uuid, Some(device)).map_err(record).is_ok() {
                say!("disk {} with {DATA}/{uuid} is back; restarting the broker", device.name);
                disk.restarts.push(now);
                self.scans = Scans::default();
                return true;
            }
        }
        false
    }

    fn check_metadata_disk(&self) -> Result<(), String> {
        match self.disks.iter().find(|disk| !disk.is_online && disk.known.uuid == self.metadata_disk) {
            Some(disk) => Err(format!("{}\nit has the metadata log", status::disks::advice(&disk.known))),
            None => Ok(()),
        }
    }

    /// Prints the offline disks, and records them for the trial of the next update.
    fn report(&mut self) {
        self.reported = Instant::now();
        let offline: Vec<Known> =
            self.disks.iter().filter(|disk| !disk.is_online).map(|disk| disk.known.clone()).collect();
        for known in &offline {
            say!("warning: {DATA}/{}/log is offline: {}", known.uuid, status::disks::advice(known));
        }
        if self.check_metadata_disk().is_ok() {
            let root = xfs::root(&self.metadata_disk);
            let write = move || inventory::write_offline(&root, &offline).context("write");
            if let Err(error) = job::run(&self.metadata_disk, xfs::TIMEOUT, write) {
                say!("warning: the offline disks cannot be recorded: {error}");
            }
        }
    }
}
