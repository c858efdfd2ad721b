//! The format of an update, which is also that of a slot: a ustar archive whose first member is a manifest.
//!
//! The manifest has the version in its first line, then the output of `sha256sum` for the other members in
//! their order. The checksums detect corruption. They do not authenticate: supplying an update takes the same
//! access as rewriting the boot disk.

use sha2::{Digest, Sha256};
use std::fs::File;
use std::os::unix::fs::FileExt;

const MANIFEST: &str = "corelog-update";
const REQUIRED: [&str; 3] = ["arguments", "vmlinuz", "initrd"];
const BLOCK: u64 = 512;
const PIECE: u64 = 1 << 20;
const MANIFEST_SIZE_MAX: u64 = 4096;
/// The size of a slot.
const SIZE_MAX: u64 = 128 << 20;

#[derive(Debug, PartialEq)]
pub struct Manifest {
    pub version: String,
    /// The SHA-256 of the manifest, and so of the whole update.
    pub id: String,
    /// Checksum and name.
    members: Vec<(String, String)>,
    end: u64,
}

pub fn is_update(head: &[u8]) -> bool {
    head.strip_prefix(MANIFEST.as_bytes()).is_some_and(|rest| rest.starts_with(&[0]))
        && head.get(257..262) == Some(b"ustar")
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl Manifest {
    pub fn read(file: &File) -> Result<Manifest, String> {
        let size = member_size(file, 0, MANIFEST)?;
        if size > MANIFEST_SIZE_MAX {
            return Err("the manifest is too large".into());
        }
        let bytes = read(file, BLOCK, size)?;
        let text = String::from_utf8_lossy(&bytes);
        let mut lines = text.lines();
        let version = lines.next().unwrap_or_default().to_string();
        let members = lines.filter_map(|line| line.split_once("  "));
        let members: Vec<(String, String)> = members.map(|(sum, name)| (sum.into(), name.into())).collect();
        if let Some(name) = REQUIRED.iter().find(|name| !members.iter().any(|(_, it)| it == *name)) {
            return Err(format!("the manifest does not list {name}"));
        }
        Ok(Manifest {
            version,
            id: hex(&Sha256::digest(&bytes)),
            members,
            end: BLOCK + size.next_multiple_of(BLOCK),
        })
    }

    /// Checks every member. Returns the archive's size without its trailer.
    pub fn verify(&self, file: &File) -> Result<u64, String> {
        let mut at = self.end;
        for (sum, name) in &self.members {
            let size = member_size(file, at, name)?;
            let (start, end) = (at + BLOCK, at + BLOCK + size);
            at = end.next_multiple_of(BLOCK);
            if at + 2 * BLOCK > SIZE_MAX {
                return Err("it is larger than a slot".into());
            }
            let mut hash = Sha256::new();
            for piece in (start..end).step_by(PIECE as usize) {
                hash.update(read(file, piece, PIECE.min(end - piece))?);
            }
            if hex(&hash.finalize()) != *sum {
                return Err(format!("{name} has the wrong checksum"));
            }
        }
        Ok(at)
    }
}

/// Writes the first `size` bytes of `from` and a trailer to `to`, and syncs them.
pub fn copy(from: &File, to: &File, size: u64) -> Result<(), String> {
    for at in (0..size).step_by(PIECE as usize) {
        to.write_all_at(&read(from, at, PIECE.min(size - at))?, at).map_err(|error| error.to_string())?;
    }
    to.write_all_at(&[0; 2 * BLOCK as usize], size)
        .and_then(|()| to.sync_all())
        .map_err(|error| error.to_string())
}

fn member_size(file: &File, at: u64, name: &str) -> Result<u64, String> {
    let header = read(file, at, BLOCK)?;
    let field = |start: usize, end: usize| {
        String::from_utf8_lossy(&header[start..end]).trim_end_matches(['\0', ' ']).to_string()
    };
    let size = u64::from_str_radix(&field(124, 136), 8).ok();
    size.filter(|_| field(0, 100) == name && field(257, 262) == "ustar")
        .ok_or_else(|| format!("the archive has no {name} at byte {at}"))
}

fn read(file: &File, at: u64, size: u64) -> Result<Vec<u8>, String> {
    let mut bytes = vec![0; size as usize];
    file.read_exact_at(&mut bytes, at).map_err(|error| format!("it is truncated or unreadable: {error}"))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use it::folder::Folder;

    fn archive(folder: &Folder, members: &str) -> Vec<u8> {
        REQUIRED.iter().for_each(|name| drop(folder.file(name, &name.repeat(100))));
        let script = format!(
            "(echo v1; sha256sum {members}) > {MANIFEST}; tar --format=ustar -c {MANIFEST} {members}"
        );
        std::process::Command::new("sh")
            .args(["-c", &script])
            .current_dir(folder.path())
            .output()
            .unwrap()
            .stdout
    }

    fn verify(folder: &Folder, bytes: &[u8]) -> Result<u64, String> {
        std::fs::write(folder.join("update"), bytes).unwrap();
        let file = File::open(folder.join("update")).unwrap();
        Manifest::read(&file)?.verify(&file)
    }

    #[test]
    fn copy_of_an_update_verifies_with_the_same_id() {
        let folder = Folder::new("appliance");
        let bytes = archive(&folder, "arguments vmlinuz initrd");
        assert!(is_update(&bytes));
        let size = verify(&folder, &bytes).unwrap();
        let (from, to) =
            (File::open(folder.join("update")).unwrap(), File::create_new(folder.join("slot")).unwrap());
        copy(&from, &to, size).unwrap();
        let manifest = Manifest::read(&to).unwrap();
        assert_eq!((manifest.version.as_str(), manifest.verify(&to)), ("v1", Ok(size)));
        assert_eq!(Manifest::read(&from), Ok(manifest));
    }

    #[test]
    fn corrupt_truncated_and_incomplete_updates_are_rejected() {
        let folder = Folder::new("appliance");
        let good = archive(&folder, "arguments vmlinuz initrd");
        let changed = |at: usize, bytes: &[u8]| [&good[..at], bytes, &good[at + bytes.len()..]].concat();
        for (bytes, expected) in [
            (changed(1600, b"!"), "arguments has the wrong checksum"),
            (changed(124, b"77777777777"), "manifest is too large"),
            (changed(1024 + 124, b"77777777777"), "larger than a slot"),
            (good[..4700].to_vec(), "truncated"),
            (Vec::new(), "truncated"),
            (vec![0xff; 2048], "has no corelog-update"),
            (archive(&folder, "arguments initrd"), "does not list vmlinuz"),
        ] {
            let error = verify(&folder, &bytes).unwrap_err();
            assert!(error.contains(expected), "{error} is not {expected}");
        }
    }
}
