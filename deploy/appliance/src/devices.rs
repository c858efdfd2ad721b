//! What sysfs says about the machine's devices, and the loading of their drivers.

use crate::disks::Disk;
use crate::os::{self, names, read};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

/// USB storage appears a second after its driver is loaded.
const QUIET: Duration = Duration::from_secs(2);
const SETTLE_MAX: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct Drivers {
    /// The module aliases that have been passed to modprobe.
    aliases: BTreeSet<String>,
    /// The kernel's count of device events at the last `poll`.
    events: String,
}

impl Drivers {
    /// Loads drivers until no device has appeared for a while.
    pub fn settle(&mut self) {
        let start = Instant::now();
        let mut changed = start;
        let mut seen = Vec::new();
        while changed.elapsed() < QUIET && start.elapsed() < SETTLE_MAX {
            let is_loaded = self.poll();
            let devices = [names("/sys/class/block"), names("/sys/class/net")].concat();
            if is_loaded || devices != seen {
                changed = Instant::now();
                seen = devices;
            } else {
                std::thread::sleep(QUIET / 2);
            }
        }
    }

    /// Like `load` for all buses, and cheap while no device has appeared.
    pub fn poll(&mut self) -> bool {
        let events = read("/sys/kernel/uevent_seqnum");
        std::mem::replace(&mut self.events, events) != self.events && self.load(&names("/sys/bus"))
    }

    /// Loads the drivers of new devices on these buses. Returns whether there were any.
    fn load(&mut self, buses: &[String]) -> bool {
        let mut aliases = aliases(Path::new("/sys"), buses);
        aliases.retain(|alias| self.aliases.insert(alias.clone()));
        if !aliases.is_empty() {
            let arguments: Vec<&str> =
                ["-qa"].into_iter().chain(aliases.iter().map(String::as_str)).collect();
            // Most devices have no module, which modprobe reports as a failure.
            let _ = os::run("modprobe", &arguments);
        }
        !aliases.is_empty()
    }
}

/// Devices of some buses, such as the auxiliary bus of mlx4_en, have their alias only in `uevent`.
fn aliases(sys: &Path, buses: &[String]) -> Vec<String> {
    let alias = |device: &Path| match read(device.join("modalias")) {
        alias if !alias.is_empty() => Some(alias),
        _ => {
            read(device.join("uevent")).lines().find_map(|line| Some(line.strip_prefix("MODALIAS=")?.into()))
        }
    };
    let mut all = Vec::new();
    for dir in buses.iter().map(|bus| sys.join("bus").join(bus).join("devices")) {
        all.extend(names(&dir).iter().filter_map(|device| alias(&dir.join(device))));
    }
    all
}

/// Changes when a disk is attached, detached or spun up. Sends no command to any disk.
pub fn block_devices() -> Vec<String> {
    let state = |name: &String| ["diskseq", "size"].map(|file| read(format!("/sys/block/{name}/{file}")));
    names("/sys/block").iter().flat_map(state).collect()
}

pub fn open(device: &str) -> std::io::Result<File> {
    File::open(format!("/dev/{device}"))
}

/// The disks that have a medium.
pub fn disks(sys: &Path) -> Vec<Disk> {
    let disk = |name: String| {
        let dir = sys.join("block").join(&name);
        let size_bytes = read(dir.join("size")).parse::<u64>().ok().filter(|sectors| *sectors > 0)? * 512;
        // The paths of a multipath NVMe namespace are hidden; the namespace itself is listed.
        if !dir.join("device").exists() || read(dir.join("hidden")) == "1" {
            return None;
        }
        let page = std::fs::read(dir.join("device/vpd_pg80")).unwrap_or_default();
        let scsi_serial = String::from_utf8_lossy(page.get(4..).unwrap_or_default()).into_owned();
        let others = ["serial", "device/serial", "wwid", "device/wwid"].map(|file| read(dir.join(file)));
        let mut ids: Vec<String> =
            std::iter::once(&scsi_serial).chain(&others).map(|text| id(text)).collect();
        ids.retain(|id| !id.is_empty());
        ids.dedup();
        let numbered = |part: String| Some((read(dir.join(&part).join("partition")).parse().ok()?, part));
        let is_usb = dir.canonicalize().is_ok_and(|path| path.to_string_lossy().contains("/usb"));
        Some(Disk {
            size_bytes,
            ids,
            is_removable: is_usb || read(dir.join("removable")) == "1",
            is_read_only: read(dir.join("ro")) == "1",
            is_rotational: read(dir.join("queue/rotational")) == "1",
            partitions: names(&dir)
                .into_iter()
                .filter(|part| part.starts_with(&name))
                .filter_map(numbered)
                .collect(),
            name,
        })
    };
    names(sys.join("block")).into_iter().filter_map(disk).collect()
}

/// One word that can be typed into a list in the config file.
fn id(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("_")
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    #[test]
    fn device_without_a_modalias_file_gets_its_driver_from_uevent() {
        let sys = Folder::new("appliance");
        for (file, text) in [
            ("bus/auxiliary/devices/mlx4_core.eth.0/uevent", "A=b\nMODALIAS=auxiliary:mlx4_core.eth\n"),
            ("bus/pci/devices/0000:01:00.0/modalias", "pci:v000015B3d00001003\n"),
            ("bus/memory/devices/memory0/uevent", ""),
        ] {
            std::fs::create_dir_all(sys.join(file).parent().unwrap()).unwrap();
            sys.file(file, text);
        }
        let found = aliases(sys.path(), &names(sys.join("bus")));
        assert_eq!(found, ["pci:v000015B3d00001003", "auxiliary:mlx4_core.eth"]);
    }

    #[test]
    fn sysfs_gives_ids_and_partitions_of_real_disks_only() {
        let sys = Folder::new("appliance");
        for dir in ["sda/device", "sda/queue", "sda/sda2", "sdb/device", "loop0"] {
            std::fs::create_dir_all(sys.join("block").join(dir)).unwrap();
        }
        for (file, text) in [
            ("sda/size", "8\n"),
            ("sda/device/vpd_pg80", "\0\0\0\x08  Z1 23\0"),
            ("sda/device/wwid", "t10.ATA   Disk,1\n"),
            ("sda/sda2/partition", "2\n"),
            ("sda/queue/rotational", "1\n"),
            ("sdb/size", "0\n"),
            ("loop0/size", "8\n"),
        ] {
            sys.file(&format!("block/{file}"), text);
        }
        let expected = Disk {
            name: "sda".into(),
            size_bytes: 4096,
            is_rotational: true,
            ids: vec!["Z1_23".into(), "t10.ATA_Disk_1".into()],
            partitions: vec![(2, "sda2".into())],
            ..Disk::default()
        };
        assert_eq!(disks(sys.path()), [expected]);
    }
}
