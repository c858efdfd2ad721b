//! The checks of each log directory: its file system, its mount options, whether an append can block a shard,
//! its read-ahead, and the scheduler and TRIM of the disks below it.

use super::host::Host;
use super::{Finding, Node, kernel, table};
use crate::start::container::image;
use shards::{GATED_READ_AHEAD_KB_MAX, has_stable_writes, queue_setting};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// One line of `/proc/self/mountinfo`.
struct Mount {
    /// `major:minor`.
    device: String,
    point: PathBuf,
    kind: String,
    source: String,
    /// The mount options, followed by the filesystem's options.
    options: Vec<String>,
}

/// Also returns the names of the disks.
pub fn check(host: &Host, node: &Node) -> (Vec<Finding>, BTreeSet<String>) {
    let table = host.read("/proc/self/mountinfo").unwrap_or_default();
    let mounts: Vec<Mount> = table.lines().filter_map(Mount::parse).collect();
    let mut findings = Vec::new();
    let mut disks = BTreeSet::new();
    let of_log_dirs = node.log_dirs.iter().filter_map(|dir| mount_of(&mounts, &host.resolve(dir)));
    let has_several_devices = of_log_dirs.map(|mount| &mount.device).collect::<BTreeSet<_>>().len() > 1;
    for dir in &node.dirs {
        let real = host.resolve(dir);
        let subject = dir.to_string_lossy();
        let Some(mount) = mount_of(&mounts, &real) else {
            findings.push(Finding::skipped("file-system", "its mount is unknown").about(&subject));
            continue;
        };
        findings.push(file_system(host, mount, &real).about(&subject));
        findings.extend(mount_options(mount).into_iter().map(|finding| finding.about(&subject)));
        let more = [appends(host, node, mount, has_several_devices), read_ahead(host, mount)];
        findings.extend(more.into_iter().flatten().map(|finding| finding.about(&subject)));
        // Btrfs reports a virtual device number, so the mount's source device is tried as a fallback.
        let source = host.resolve(Path::new(&mount.source));
        let source = source.file_name().unwrap_or_default().to_string_lossy();
        let devices = [format!("/sys/dev/block/{}", mount.device), format!("/sys/class/block/{source}")];
        if let Some(device) = devices.iter().find(|device| host.path(device).join("dev").exists()) {
            collect_disks(host, device, &mut disks);
        }
    }
    if disks.is_empty() {
        findings.push(Finding::skipped("scheduler", "no block device was found"));
    }
    findings.extend(disks.iter().map(|disk| scheduler(host, disk).about(disk)));
    findings.extend(trim(host, &disks));
    (findings, disks)
}

fn mount_of<'a>(mounts: &'a [Mount], dir: &Path) -> Option<&'a Mount> {
    // Of several mounts on one point the last is visible, and `max_by_key` returns the last.
    let above = mounts.iter().filter(|mount| dir.starts_with(&mount.point));
    above.max_by_key(|mount| mount.point.as_os_str().len())
}

impl Mount {
    fn parse(line: &str) -> Option<Self> {
        let (mount, file_system) = line.split_once(" - ")?;
        let mount: Vec<&str> = mount.split(' ').collect();
        let [kind, source, more] = file_system.splitn(3, ' ').collect::<Vec<_>>()[..] else { return None };
        let escapes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
        let point =
            escapes.iter().fold((*mount.get(4)?).to_owned(), |text, (from, to)| text.replace(from, to));
        Some(Self {
            device: mount[2].to_owned(),
            point: point.into(),
            kind: kind.to_owned(),
            source: source.to_owned(),
            options: mount.get(5)?.split(',').chain(more.split(',')).map(str::to_owned).collect(),
        })
    }
}

fn file_system(host: &Host, mount: &Mount, dir: &Path) -> Finding {
    const MOVE: &str = "put the log directory on a local XFS or ext4 file system";
    let finding = Finding::ok("file-system", format!("{} on {}", mount.kind, mount.point.display()));
    // Nothing cleans a container's temporary directories, and Apache's image has its volume there.
    let is_cleaned =
        (dir.starts_with("/tmp") || dir.starts_with("/var/tmp")) && !host.path(image::HEALTH_CHECK).exists();
    match mount.kind.as_str() {
        "tmpfs" | "ramfs" | "rootfs" => {
            finding.fail("It is held in memory, so a reboot loses every record.", MOVE)
        }
        _ if is_cleaned => finding.fail(
            "The system deletes files in its temporary directories, at boot or by age.",
            "set log.dirs to a permanent directory",
        ),
        "xfs" | "ext4" => finding,
        "overlay" => {
            finding.fail("A container's own layer is deleted with the container.", "mount a volume there")
        }
        "nfs" | "nfs4" | "zfs" => {
            finding.warn("It cannot reserve space, so the metadata log has no reserve for a full disk.", MOVE)
        }
        "btrfs" => finding.warn("Copy-on-write fragments segments and makes fsync slow.", MOVE),
        _ => finding.warn("Corelog is tuned for XFS and ext4.", MOVE),
    }
}

fn mount_options(mount: &Mount) -> Vec<Finding> {
    let setting = table::get("mount-options");
    let atime =
        mount.options.iter().find(|option| setting.accepts(option)).map_or("strictatime", String::as_str);
    let point = mount.point.display();
    let mut findings = vec![setting.judge(atime, &format!("mount {point} with {}", setting.value))];
    for option in mount.options.iter().collect::<BTreeSet<_>>() {
        let finding = Finding::ok(setting.name, option);
        let change = format!("mount {point} without {option}");
        findings.push(match option.as_str() {
            "ro" => finding.fail("A node cannot write there.", &change),
            "nobarrier" | "barrier=0" => finding.fail(
                "An fsync does not flush the disk's cache, so a power loss can lose synced records.",
                &change,
            ),
            "sync" => finding.warn("Every append waits for the disk.", &change),
            "data=journal" => finding.warn("Every record is written twice.", &change),
            "discard" => finding.warn(
                "Deleting a segment issues discards that compete with appends.",
                &format!("{change}, and enable fstrim.timer"),
            ),
            _ => continue,
        });
    }
    if findings.len() > 1 {
        findings.retain(|finding| finding.advice.is_some());
    }
    if mount.kind == "ext4" && !mount.options.iter().any(|option| option == "lazytime") {
        let why =
            "An append updates its file's time, and can then wait for the journal behind the disk's queue.";
        let finding = Finding::ok(setting.name, "no lazytime");
        findings.push(finding.warn(why, &format!("mount {point} with lazytime")).optional());
    }
    findings
}

/// `None` for a file system that has a finding of its own. A warning needs a kernel on which the change
/// helps.
fn appends(host: &Host, node: &Node, mount: &Mount, has_several_devices: bool) -> Option<Finding> {
    const CHECK: &str = "appends";
    const WHY: &str = "An append that waits for the disk can block its shard, with all its partitions.";
    if !["xfs", "ext4"].contains(&mount.kind.as_str()) {
        return None;
    }
    let is_xfs = mount.kind == "xfs";
    let is_lazy = mount.options.iter().any(|option| option == "lazytime");
    let is_recent = kernel::release(host).1.is_some_and(|version| version >= (7, 0));
    let blocking = Finding::ok(CHECK, "the kernel cannot refuse one that would block");
    let can_refuse = is_recent && is_xfs && is_lazy;
    let stable_writes = has_stable_writes(&host.path(&format!("/sys/dev/block/{}", mount.device)));
    let stable = Finding::ok(CHECK, "the device has stable writes, so one can wait for write-back");
    Some(match node.offloads_appends {
        Some(true) => Finding::ok(CHECK, "worker threads write all"),
        None if has_several_devices && stable_writes == Some(true) => {
            Finding::ok(CHECK, "worker threads write all, since the device has stable writes")
        }
        None if is_recent && stable_writes == Some(true) => stable.warn(
            WHY,
            "set corelog.appends.offload, to true for the cost of more CPU or to false to accept this",
        ),
        _ if stable_writes == Some(true) => stable,
        _ if can_refuse && stable_writes.is_none() => {
            Finding::skipped(CHECK, "whether the device has stable writes is unknown")
        }
        _ if can_refuse => Finding::ok(CHECK, "the kernel refuses one that would block"),
        None if has_several_devices => {
            Finding::ok(CHECK, "worker threads write all; XFS with lazytime on Linux 7.0 takes less CPU")
        }
        _ if !is_recent => {
            Finding::ok(CHECK, format!("{}; that takes Linux 7.0 and XFS with lazytime", blocking.found))
        }
        _ if is_xfs => blocking.warn(WHY, &format!("mount {} with lazytime", mount.point.display())),
        Some(false) => blocking,
        None => blocking.warn(
            WHY,
            "use XFS mounted with noatime,lazytime; or set corelog.appends.offload, to true for the cost of more CPU or to false to accept this",
        ),
    })
}

/// `None` except on ext4.
fn read_ahead(host: &Host, mount: &Mount) -> Option<Finding> {
    let device = host.path(&format!("/sys/dev/block/{}", mount.device));
    let kb = queue_setting(&device, "read_ahead_kb").filter(|_| mount.kind == "ext4")?;
    let finding = Finding::ok("read-ahead", format!("{kb} KiB"));
    let why = "With over 512 KiB, the default of a virtio disk from Linux 6.17 on, reads skip the disk's gate. Lagging consumers then fill its queue, and on ext4 producers wait for up to hundreds of milliseconds.";
    let change = format!(
        "use XFS; or, unless the disk spins, run blockdev --setra 256 {} at every boot, and restart the node",
        mount.source
    );
    Some(if kb > GATED_READ_AHEAD_KB_MAX { finding.warn(why, &change) } else { finding })
}

/// Adds the whole disks below a block device: a partition's disk, or the members of a RAID or device mapper
/// volume.
fn collect_disks(host: &Host, device: &str, disks: &mut BTreeSet<String>) {
    let mut dir = host.resolve(Path::new(device));
    if host.path(&format!("{device}/partition")).exists() {
        dir.pop();
    }
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let members = host.list(&format!("/sys/block/{name}/slaves"));
    if members.is_empty() {
        disks.insert(name.into_owned());
    }
    for member in members {
        collect_disks(host, &format!("/sys/class/block/{member}"), disks);
    }
}

fn scheduler(host: &Host, disk: &str) -> Finding {
    let is_rotating =
        host.read(&format!("/sys/block/{disk}/queue/rotational")).is_some_and(|flag| flag != "0");
    let setting = table::get(if is_rotating { "scheduler-hdd" } else { "scheduler-ssd" });
    let file = setting.file.replace('*', disk);
    match host.choice(&file) {
        Some(found) => Finding {
            check: "scheduler",
            ..setting.judge(&found, &format!("echo {} > {file}", setting.value))
        },
        None => Finding::skipped("scheduler", "the device has none"),
    }
}

/// `None` without an SSD that accepts discards.
fn trim(host: &Host, disks: &BTreeSet<String>) -> Option<Finding> {
    const CHECK: &str = "trim";
    let is_zero =
        |disk: &str, file: &str| Some(host.read(&format!("/sys/block/{disk}/queue/{file}"))? == "0");
    disks.iter().find(|it| {
        (is_zero(it, "rotational"), is_zero(it, "discard_max_bytes")) == (Some(true), Some(false))
    })?;
    let exists = |path: &str| host.path(path).symlink_metadata().is_ok();
    let is_wanted = |dir: &&str| exists(&format!("{dir}/systemd/system/timers.target.wants/fstrim.timer"));
    Some(if exists("/etc/corelog-appliance") {
        Finding::skipped(CHECK, "the appliance does it; see its status")
    } else if ["/etc", "/usr/lib"].iter().any(is_wanted) {
        Finding::ok(CHECK, "fstrim.timer is enabled")
    } else if exists("/run/systemd/system") {
        Finding::ok(CHECK, "fstrim.timer is not enabled").warn(
            "An SSD that is never trimmed takes the blocks of deleted segments for live data, and slows down.",
            "systemctl enable --now fstrim.timer",
        )
    } else {
        Finding::skipped(CHECK, "systemd is not running")
    })
}
