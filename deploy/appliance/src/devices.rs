//! What sysfs says about the machine's devices, and the loading of their drivers.

use crate::disks::Disk;
use crate::os::{self, names, read};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

/// USB storage appears a second after its driver is loaded.
const QUIET: Duration = Duration::from_secs(2);
const SETTLE_MAX: Duration = Duration::from_secs(60);

/// The module aliases that have been passed to modprobe.
#[derive(Default)]
pub struct Drivers(BTreeSet<String>);

impl Drivers {
    /// Loads drivers until no device has appeared for a while.
    pub fn settle(&mut self) {
        let start = Instant::now();
        let (mut changed, mut seen) = (start, Vec::new());
        while changed.elapsed() < QUIET && start.elapsed() < SETTLE_MAX {
            let is_loaded = self.load(&names("/sys/bus"));
            let devices = [names("/sys/class/block"), names("/sys/class/net")].concat();
            if is_loaded || devices != seen {
                (changed, seen) = (Instant::now(), devices);
            } else {
                std::thread::sleep(QUIET / 2);
            }
        }
    }

    /// Loads the drivers of new devices on these buses. Returns whether there were any.
    pub fn load(&mut self, buses: &[String]) -> bool {
        let mut aliases = Vec::new();
        for dir in buses.iter().map(|bus| format!("/sys/bus/{bus}/devices")) {
            let all = names(&dir).into_iter().map(|device| read(format!("{dir}/{device}/modalias")));
            aliases.extend(all.filter(|alias| !alias.is_empty() && self.0.insert(alias.clone())));
        }
        if !aliases.is_empty() {
            let arguments: Vec<&str> =
                ["-qa"].into_iter().chain(aliases.iter().map(String::as_str)).collect();
            // Most devices have no module, which modprobe reports as a failure.
            let _ = os::run("modprobe", &arguments);
        }
        !aliases.is_empty()
    }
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
    fn sysfs_gives_ids_and_partitions_of_real_disks_only() {
        let sys = Folder::new("appliance");
        for dir in ["sda/device", "sda/sda2", "sdb/device", "loop0"] {
            std::fs::create_dir_all(sys.join("block").join(dir)).unwrap();
        }
        for (file, text) in [
            ("sda/size", "8\n"),
            ("sda/device/vpd_pg80", "\0\0\0\x08  Z1 23\0"),
            ("sda/device/wwid", "t10.ATA   Disk,1\n"),
            ("sda/sda2/partition", "2\n"),
            ("sdb/size", "0\n"),
            ("loop0/size", "8\n"),
        ] {
            sys.file(&format!("block/{file}"), text);
        }
        let expected = Disk {
            name: "sda".into(),
            size_bytes: 4096,
            ids: vec!["Z1_23".into(), "t10.ATA_Disk_1".into()],
            partitions: vec![(2, "sda2".into())],
            ..Disk::default()
        };
        assert_eq!(disks(sys.path()), [expected]);
    }
}
