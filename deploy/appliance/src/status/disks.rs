//! Every disk of the machine: what `volumes` and `recovery` last found, and what a probe finds now.
//!
//! Invariant: each probe is a `job`, and all run in parallel, so hung disks cost one short timeout, once.

use super::{Survey, broker, stalls};
use crate::disk_fault::Fault;
use crate::disks::{Disk, Known};
use crate::os::{self, Context};
use crate::xfs::{self, DATA};
use crate::{devices, job, log, nvme};
use fleet::server::lock;
use std::path::Path;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// A disk with less free space than this part of its size is full.
const FULL_DIVISOR: u64 = 100;

static DISKS: LazyLock<Mutex<Disks>> = LazyLock::new(Mutex::default);

#[derive(Clone, Default)]
struct Disks {
    boot: Disk,
    data: Vec<(Known, Option<Fault>)>,
    metadata_uuid: String,
    /// With the reason.
    unused: Vec<(Disk, String)>,
    /// The last list that sysfs has returned.
    attached: Vec<Disk>,
}

/// A mounted data disk.
pub struct Mount {
    pub uuid: String,
    /// The name below `/dev`.
    pub device: String,
    pub space: Result<Space, Fault>,
}

#[derive(Clone, Copy, Default)]
pub struct Space {
    pub size_bytes: u64,
    pub free_bytes: u64,
    /// Without the blocks that only root can use.
    pub available_bytes: u64,
    pub files: u64,
    pub files_free: u64,
    pub is_read_only: bool,
}

pub fn set_boot_disk(disk: &Disk) {
    lock(&DISKS).boot = disk.clone();
}

pub fn set_data_disks(all: Vec<(Known, Option<Fault>)>) {
    lock(&DISKS).data = all;
}

pub fn set_metadata_disk(uuid: &str) {
    lock(&DISKS).metadata_uuid = uuid.into();
}

pub fn set_fault(uuid: &str, fault: Option<Fault>) {
    if let Some(entry) = lock(&DISKS).data.iter_mut().find(|(known, _)| known.uuid == uuid) {
        entry.1 = fault;
    }
}

pub fn set_unused(disk: &Disk, reason: &str) {
    let unused = &mut lock(&DISKS).unused;
    unused.retain(|(it, _)| it.name != disk.name);
    unused.push((disk.clone(), reason.into()));
}

/// The message for an offline disk.
pub fn advice(known: &Known) -> String {
    let disks = lock(&DISKS);
    let fault = disks.data.iter().find(|(it, _)| it.uuid == known.uuid).and_then(|(_, fault)| fault.as_ref());
    fault.unwrap_or(&Fault::Missing).advice(known)
}

/// The messages for all disks that are known to be offline.
pub fn faults() -> Vec<String> {
    lock(&DISKS).data.iter().filter_map(|(known, fault)| Some(fault.as_ref()?.advice(known))).collect()
}

/// Also updates the list of attached disks.
pub fn probe() -> Vec<Mount> {
    // A job that another probe has in flight would look like a hung disk.
    static PROBING: Mutex<()> = Mutex::new(());
    let _probing = lock(&PROBING);
    std::thread::scope(|scope| {
        let start = |(uuid, device): (String, String)| {
            scope.spawn(move || Mount { space: measure(&uuid, &device), uuid, device })
        };
        let threads: Vec<_> = mounted(&os::read("/proc/mounts")).into_iter().map(start).collect();
        // A virtio disk is asked for its serial number each time.
        if let Ok(attached) = job::run("probe", PROBE_TIMEOUT, || Ok(devices::disks(Path::new("/sys")))) {
            lock(&DISKS).attached = attached;
        }
        threads.into_iter().filter_map(|thread| thread.join().ok()).collect()
    })
}

pub fn survey() -> Survey {
    let mounts = probe();
    let disks = lock(&DISKS).clone();
    let mut survey = disks.describe(&mounts, broker::disk_fault, log::previous::write_error());
    for (name, health) in nvme::all() {
        survey.lines.push(format!("NVMe health: /dev/{name}, {}", health.describe()));
        survey.problems.extend(health.warning().map(|warning| format!("/dev/{name} reports {warning}")));
    }
    survey
}

/// The UUID and the device of each data file system in `/proc/mounts`.
fn mounted(table: &str) -> Vec<(String, String)> {
    let parse = |line: &str| {
        let (device, rest) = line.strip_prefix("/dev/")?.split_once(&format!(" {DATA}/"))?;
        Some((rest.split(' ').next()?.into(), device.into()))
    };
    table.lines().filter_map(parse).collect()
}

fn measure(uuid: &str, device: &str) -> Result<Space, Fault> {
    if let Some(stall) = stalls::of(device) {
        return Err(Fault::Transient(format!("it has completed no request for {} s", stall.as_secs())));
    }
    let name = format!("probe {uuid}");
    let uuid = uuid.to_string();
    let read = move || match xfs::is_shut_down(&uuid) {
        true => Ok(None),
        false => {
            let dir = format!("{DATA}/{uuid}");
            rustix::fs::statvfs(&dir).map(Some).context(&dir)
        }
    };
    let usage =
        job::run(&name, PROBE_TIMEOUT, read).map_err(Fault::Transient)?.ok_or_else(Fault::shut_down)?;
    Ok(Space {
        size_bytes: usage.f_blocks * usage.f_frsize,
        free_bytes: usage.f_bfree * usage.f_frsize,
        available_bytes: usage.f_bavail * usage.f_frsize,
        files: usage.f_files,
        files_free: usage.f_ffree,
        is_read_only: usage.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY),
    })
}

impl Disks {
    fn describe(
        &self,
        mounts: &[Mount],
        broker_fault: impl Fn(&str) -> Option<&'static str>,
        boot_error: Option<String>,
    ) -> Survey {
        let label = |disk: &Disk| format!("/dev/{}, id [{}]", disk.name, disk.ids.join(" "));
        let is_attached =
            self.attached.is_empty() || self.attached.iter().any(|it| it.name == self.boot.name);
        let boot_error = if is_attached { boot_error } else { Some("it is detached".into()) };
        let state = boot_error.as_ref().map_or("online".into(), |error| format!("failed: {error}"));
        let mut lines = vec![format!("boot disk: {}, {state}", label(&self.boot))];
        let mut problems: Vec<_> =
            boot_error.iter().map(|it| format!("the boot disk has failed: {it}")).collect();
        let mut shown = vec![&self.boot.name];
        for (known, fault) in &self.data {
            let uuid = &known.uuid;
            let ids = known.ids.join(" ");
            let mount = mounts.iter().find(|mount| mount.uuid == *uuid);
            // The namespaces of an NVMe disk share their first id.
            let holder = self.attached.iter().find(|disk| !disk.ids.is_empty() && disk.ids == known.ids);
            let device = mount.map(|mount| &mount.device).or(holder.map(|disk| &disk.name));
            shown.extend(device);
            let space = match (fault, mount) {
                (None, Some(mount)) => mount.space.clone(),
                (None, None) => Err(Fault::Transient("it is not mounted".into())),
                (Some(fault), _) => Err(fault.clone()),
            };
            let state = match (space, broker_fault(uuid)) {
                (Err(fault), _) => {
                    problems.push(fault.advice(known));
                    format!("offline: {}", fault.summary())
                }
                (Ok(space), fault) => {
                    let is_full = space.available_bytes < space.size_bytes / FULL_DIVISOR;
                    let state = match fault {
                        Some(fault) => format!("offline: {fault}"),
                        None => if is_full { "full" } else { "online" }.into(),
                    };
                    let is_sick = is_full || fault.is_some();
                    problems.extend(is_sick.then(|| format!("the data disk with id [{ids}] is {state}")));
                    format!("{state}, {} of {} MiB free", space.available_bytes >> 20, space.size_bytes >> 20)
                }
            };
            let device = device.map_or("no device".into(), |name| format!("/dev/{name}"));
            let role = if *uuid == self.metadata_uuid { ", with the metadata log" } else { "" };
            lines.push(format!("data disk: {device} at {DATA}/{uuid}, id [{ids}]{role}, {state}"));
        }
        for disk in self.attached.iter().filter(|disk| !shown.contains(&&disk.name)) {
            let reason = self.unused.iter().find(|(it, _)| it == disk).map(|(_, reason)| reason.as_str());
            let reason = reason.unwrap_or(match self.metadata_uuid.is_empty() {
                true => "it has not been examined yet",
                false => "it was attached after the broker's start, and is examined at the next boot",
            });
            lines.push(format!("unused disk: {}, {} MiB: {reason}", label(disk), disk.size_bytes >> 20));
        }
        Survey { lines, problems }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_disk_is_listed_and_each_sick_one_is_a_problem() {
        let disk = |id: &str| Disk { name: format!("sd{id}"), ids: vec![id.into()], ..Disk::default() };
        let known = |id: &str| Known { uuid: id.repeat(2), ids: vec![id.into()] };
        let space =
            |free: u64| Space { size_bytes: 1000 << 20, available_bytes: free << 20, ..Space::default() };
        let mut data: Vec<_> = ["b", "c", "d", "e"].map(|id| (known(id), None)).into();
        data.extend([(known("f"), Some(Fault::Corrupt("x".into()))), (known("g"), Some(Fault::Missing))]);
        let disks = Disks {
            boot: disk("a"),
            data,
            metadata_uuid: "bb".into(),
            unused: vec![(disk("h"), "it is not blank".into())],
            attached: ["a", "b", "c", "d", "e", "f", "h"].map(disk).into(),
        };
        let mounts =
            [("b", Ok(space(10))), ("c", Ok(space(9))), ("d", Err(Fault::shut_down())), ("e", Ok(space(50)))]
                .map(|(id, space)| Mount { uuid: id.repeat(2), device: format!("sd{id}"), space });
        let survey = disks.describe(&mounts, |uuid| (uuid == "ee").then_some("it hangs"), None);
        let expected = [
            "boot disk: /dev/sda, id [a], online",
            "data disk: /dev/sdb at /data/bb, id [b], with the metadata log, online, 10 of 1000 MiB free",
            "data disk: /dev/sdc at /data/cc, id [c], full, 9 of 1000 MiB free",
            "data disk: /dev/sdd at /data/dd, id [d], offline: its file system has shut down after an error",
            "data disk: /dev/sde at /data/ee, id [e], offline: it hangs, 50 of 1000 MiB free",
            "data disk: /dev/sdf at /data/ff, id [f], offline: its file system is corrupt",
            "data disk: no device at /data/gg, id [g], offline: no attached disk holds it",
            "unused disk: /dev/sdh, id [h], 0 MiB: it is not blank",
        ];
        assert_eq!(survey.lines, expected);
        let ids = survey.problems.iter().map(|problem| problem.split(['[', ']']).nth(1).unwrap());
        assert_eq!(ids.collect::<String>(), "cdefg");
        let alone = Disks { data: Vec::new(), ..disks };
        assert_eq!(
            alone.describe(&[], |_| None, Some("EIO".into())).problems,
            ["the boot disk has failed: EIO"]
        );
    }

    #[test]
    fn only_data_file_systems_are_probed() {
        let table = "tmpfs /data tmpfs rw 0 0\n/dev/vda1 /boot vfat ro 0 0\n/dev/nvme0n1 /data/ab xfs rw 0 0";
        assert_eq!(mounted(table), [("ab".to_string(), "nvme0n1".to_string())]);
    }
}
