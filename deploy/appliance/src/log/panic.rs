//! Lets a kernel panic outlive the reboot, through the kernel's pstore.
//!
//! pstore takes one backend. ACPI's ERST registers by itself. Without it UEFI variables are used, and under a
//! BIOS a piece of memory, which survives a reset unless the firmware clears it.

use crate::os::{self, names, read};
use rustix::mount::MountFlags;
use std::path::Path;

const DIR: &str = "/sys/fs/pstore";
/// `build` reserves this memory. It is below the kernel's lowest address, and the ISA hole.
const RESERVATION: &str = "memmap=256K$14M";
const ADDRESS: u64 = 14 << 20;
const SIZE: u64 = 256 << 10;

/// A failure costs only the record of a panic, and the kernel logs it.
pub fn arm() {
    if !has_backend() && Path::new("/sys/firmware/efi").exists() {
        let _ = os::run("modprobe", &["efi-pstore"]);
    }
    if !has_backend() && is_memory_reserved() {
        let place = [format!("mem_address={ADDRESS}"), format!("mem_size={SIZE}")];
        let sizes = ["record_size=65536", "console_size=0", "ftrace_size=0", "pmsg_size=0"];
        let _ = os::run("modprobe", &[&["ramoops", &place[0], &place[1]], &sizes[..]].concat());
    }
    let _ =
        os::mount("pstore", DIR, "pstore", MountFlags::NOSUID | MountFlags::NOEXEC | MountFlags::NODEV, "");
    // The kernel panics when init aborts, and the record then has the cause.
    std::panic::set_hook(Box::new(|panic| {
        let message = panic.to_string().replace('\n', " ");
        let _ = std::fs::write(
            "/dev/kmsg",
            format!("<2>init {}\n", &message[..message.floor_char_boundary(800)]),
        );
    }));
}

/// The kernel's last messages before a panic. The records are deleted, since firmware has little space.
pub fn take() -> Vec<String> {
    let paths = names(DIR).into_iter().filter(|name| name.starts_with("dmesg-"));
    let take = |path: String| {
        let text = read(&path);
        let _ = std::fs::remove_file(path);
        text
    };
    assemble(&paths.map(|name| take(format!("{DIR}/{name}"))).collect::<Vec<_>>())
}

/// The line that names the cause. After an oops, that comes before the panic's own.
pub fn headline(lines: &[String]) -> Option<String> {
    let find = |words: &str| lines.iter().rev().find_map(|line| Some(&line[line.find(words)?..]));
    let causes = ["init panicked at", "BUG: ", "Kernel panic - "].map(find);
    let causes: Vec<&str> = causes.into_iter().flatten().collect();
    lines.last().map(|last| if causes.is_empty() { last.clone() } else { causes.join("; ") })
}

fn has_backend() -> bool {
    !matches!(read("/sys/module/pstore/parameters/backend").as_str(), "" | "(null)")
}

/// The firmware's own map shows whether the reserved addresses are ordinary memory.
fn is_memory_reserved() -> bool {
    let covers = |entry: &String| {
        let field = |name: &str| read(format!("/sys/firmware/memmap/{entry}/{name}"));
        let address = |name: &str| u64::from_str_radix(field(name).trim_start_matches("0x"), 16).ok();
        field("type") == "System RAM"
            && address("start").is_some_and(|start| start <= ADDRESS)
            && address("end").is_some_and(|last| last >= ADDRESS + SIZE - 1)
    };
    read("/proc/cmdline").split(' ').any(|word| word == RESERVATION)
        && names("/sys/firmware/memmap").iter().any(covers)
}

/// A record begins with a line such as `Panic#2 Part1`. Part 1 of a dump has its newest messages, and the
/// dump of a panic repeats that of its oops.
fn assemble(records: &[String]) -> Vec<String> {
    let parse = |record: &'_ String| {
        let (head, text) = record.split_once('\n')?;
        let (dump, part) = head.split_once('#')?.1.split_once(" Part")?;
        Some((dump.parse::<u32>().ok()?, part.parse::<u32>().ok()?, text.to_string()))
    };
    let mut parts: Vec<_> = records.iter().filter_map(parse).collect();
    parts.sort();
    let last = parts.last().map(|(dump, ..)| *dump);
    let lines =
        parts.iter().rev().filter(|(dump, ..)| Some(*dump) == last).flat_map(|(.., text)| text.lines());
    let message = |line: &str| {
        let text =
            line.strip_prefix('<').and_then(|rest| rest.split_once('>')).map_or(line, |(_, text)| text);
        format!("kernel: {}", text.replace(char::is_control, " "))
    };
    lines.map(message).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_the_last_dump_are_joined_oldest_first() {
        let records = [
            "Panic#2 Part1\n<0>[ 9.3] Kernel panic - not syncing: Fatal exception\n<0>[ 9.4] Kernel Offset: 0",
            "Oops#1 Part1\n<1>[ 9.2] BUG: kernel NULL pointer dereference",
            "Panic#2 Part10\n<6>[ 0.1] early",
            "Panic#2 Part2\n<1>[ 9.2] BUG: kernel NULL pointer dereference",
            "\u{fffd}",
        ];
        let lines = assemble(&records.map(String::from));
        assert_eq!((lines.len(), lines[0].as_str()), (4, "kernel: [ 0.1] early"));
        let expected = "BUG: kernel NULL pointer dereference; Kernel panic - not syncing: Fatal exception";
        assert_eq!((headline(&lines).unwrap().as_str(), headline(&[])), (expected, None));
    }

    #[test]
    fn the_image_reserves_the_memory() {
        assert!(include_str!("../../build").contains(&RESERVATION.replace('$', "\\$")));
        assert_eq!(RESERVATION, format!("memmap={}K${}M", SIZE >> 10, ADDRESS >> 20));
    }
}
