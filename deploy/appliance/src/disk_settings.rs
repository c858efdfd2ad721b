//! The `appliance.disks.*` keys. A disk is named by its id, and a data file system by its UUID.
//!
//! Invariant: data of this node is erased only by UUID. Formatting changes it, so a line that stays in the
//! file never erases twice.

use crate::disks::Disk;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct DiskSettings {
    /// Ids of foreign disks that may be erased.
    pub format: Vec<String>,
    /// Ids of disks that are not used.
    pub ignore: Vec<String>,
    /// The id of the disk for a new metadata log.
    pub metadata: Option<String>,
    /// UUIDs of data file systems that may be missing.
    pub forget: Vec<String>,
    pub erase: Vec<String>,
    pub repair: Vec<String>,
    /// Like `repair`, and a journal that cannot be replayed is discarded.
    pub force_repair: Vec<String>,
}

impl DiskSettings {
    /// `key` is without `appliance.disks.`.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        let items = || value.split(',').map(str::trim).filter(|item| !item.is_empty());
        let ids = || match items().any(is_device_name) {
            true => Err("needs the ids that the console shows: device names can change between boots"),
            false => Ok(items().map(String::from).collect::<Vec<_>>()),
        };
        let normalized = || items().map(|item| item.to_lowercase().replace('-', "")).collect::<Vec<_>>();
        let is_uuid = |text: &String| text.len() == 32 && text.chars().all(|c| c.is_ascii_hexdigit());
        let uuids = || match normalized() {
            all if all.iter().all(is_uuid) => Ok(all),
            _ => Err("needs the file system UUIDs that the console shows"),
        };
        match key {
            "format" => self.format = ids()?,
            "ignore" => self.ignore = ids()?,
            "metadata" if items().count() > 1 => return Err("needs the id of one disk"),
            "metadata" => self.metadata = ids()?.pop(),
            "forget" => self.forget = normalized(),
            "erase" => self.erase = uuids()?,
            "repair" => self.repair = uuids()?,
            "repair.force" => self.force_repair = uuids()?,
            _ => return Err("is not a known key"),
        }
        if self.format.iter().chain(&self.metadata).any(|id| self.ignore.contains(id)) {
            return Err("conflicts with an earlier line: a disk cannot be both used and ignored");
        }
        if self.erase.iter().any(|uuid| self.repairs(uuid)) {
            return Err("conflicts with an earlier line: a disk cannot be both repaired and erased");
        }
        Ok(())
    }

    pub fn ignores(&self, disk: &Disk) -> bool {
        disk.ids.iter().any(|id| self.ignore.contains(id))
    }

    pub fn forgets(&self, uuid: &str) -> bool {
        self.forget.iter().chain(&self.erase).any(|it| it == uuid)
    }

    pub fn repairs(&self, uuid: &str) -> bool {
        self.repair.iter().chain(&self.force_repair).any(|it| it == uuid)
    }
}

fn is_device_name(text: &str) -> bool {
    let is_lettered = |prefix| {
        text.strip_prefix(prefix)
            .is_some_and(|rest: &str| rest.len() <= 2 && rest.chars().all(char::is_lowercase))
    };
    let is_nvme =
        text.strip_prefix("nvme").is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    text.starts_with("/dev/") || is_lettered("sd") || is_lettered("vd") || is_nvme
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn erase_takes_only_uuids_and_conflicting_keys_are_rejected() {
        const UUID: &str = "5D416839-c637-4cf5-8298-b3d73d91cf4b";
        let mut settings = DiskSettings::default();
        settings.set("erase", UUID).unwrap();
        settings.set("ignore", "A1, B2").unwrap();
        assert!(settings.forgets("5d416839c6374cf58298b3d73d91cf4b"));
        for (key, value, expected) in [
            ("erase", "S4EWNX0R", "UUIDs"),
            ("repair.force", UUID, "both repaired and erased"),
            ("format", "B2", "both used and ignored"),
            ("metadata", "A1", "both used and ignored"),
            ("metadata", "C3,D4", "one disk"),
            ("ignore", "sdb", "device names"),
        ] {
            assert!(settings.clone().set(key, value).unwrap_err().contains(expected), "{key}");
        }
    }
}
