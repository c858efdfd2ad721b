//! The format of an update, which is also that of a slot: a ustar archive whose first member is a manifest.
//!
//! The manifest has the version in its first line, a line `release N.N...` that orders updates, and the
//! output of `sha256sum` for the following members. After those, a signed update has the member `signature`.
//! Release 7404ebe6 ignores both that line and that member.
//!
//! A slot keeps the signature in the second block of the trailer, since GRUB stops at the first.
//!
//! Invariant: the signature covers every byte of a slot that GRUB interprets, including the tar headers.

use crate::keys::{PublicKey, SigningKey};
use crate::{hex, id_of};
use sha2::{Digest, Sha256};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// The size of a slot.
pub const SIZE_MAX: u64 = 128 << 20;
pub const UNSIGNED: &str = "it is not signed; run `corelog appliance sign`";
const MANIFEST: &str = "corelog-update";
const SIGNATURE: &str = "signature";
const SIGNATURE_SIZE: u64 = 64;
const REQUIRED: [&str; 3] = ["arguments", "vmlinuz", "initrd"];
const BLOCK: u64 = 512;
/// tar pads an archive to this size, which is also a whole number of CD sectors.
const RECORD: u64 = 20 * BLOCK;
const PIECE: u64 = 256 << 10;
const MANIFEST_SIZE_MAX: u64 = 4096;

#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    pub version: String,
    /// The SHA-256 of the manifest. Signing does not change it.
    pub id: String,
    /// The version's numbers, then the times of the commit and of the build. Empty in 7404ebe6, the oldest.
    pub release: Vec<u64>,
    /// Checksum and name.
    members: Vec<(String, String)>,
    end: u64,
}

/// An archive whose checksums are valid.
#[derive(Debug, PartialEq)]
pub struct Update {
    pub manifest: Manifest,
    /// Without the signature and the trailer.
    size: u64,
    /// The SHA-256 of the first `size` bytes.
    digest: String,
}

pub fn is_update(head: &[u8]) -> bool {
    head.strip_prefix(MANIFEST.as_bytes()).is_some_and(|rest| rest.starts_with(&[0]))
        && head.get(257..262) == Some(b"ustar")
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
        let release = lines.clone().find_map(|line| line.strip_prefix("release "));
        let release: Result<_, _> = release.iter().flat_map(|it| it.split('.')).map(str::parse).collect();
        let members = lines.filter_map(|line| line.split_once("  "));
        let members: Vec<(String, String)> = members.map(|(sum, name)| (sum.into(), name.into())).collect();
        if let Some(name) = REQUIRED.iter().find(|name| !members.iter().any(|(_, it)| it == *name)) {
            return Err(format!("the manifest does not list {name}"));
        }
        Ok(Manifest {
            version,
            id: id_of(&bytes),
            release: release.map_err(|_| "the manifest's release is malformed")?,
            members,
            end: BLOCK + size.next_multiple_of(BLOCK),
        })
    }
}

impl Update {
    /// Checks every member.
    pub fn read(file: &File) -> Result<Update, String> {
        let manifest = Manifest::read(file)?;
        let mut at = manifest.end;
        for (sum, name) in &manifest.members {
            let start = at + BLOCK;
            let end = at + BLOCK + member_size(file, at, name)?;
            at = end.next_multiple_of(BLOCK);
            if at + 2 * BLOCK > SIZE_MAX {
                return Err("it is larger than a slot".into());
            }
            if digest(file, start, end)? != *sum {
                return Err(format!("{name} has the wrong checksum"));
            }
        }
        Ok(Update { manifest, size: at, digest: digest(file, 0, at)? })
    }

    pub fn signature(&self, file: &File) -> Result<Vec<u8>, String> {
        match member_size(file, self.size, SIGNATURE) {
            Ok(SIGNATURE_SIZE) => read(file, self.size + BLOCK, SIGNATURE_SIZE),
            _ => Err(UNSIGNED.into()),
        }
    }

    pub fn verify_signature(&self, file: &File, keys: &[PublicKey]) -> Result<(), String> {
        self.verify(&self.signature(file)?, keys)
    }

    /// A slot that came with the image, or that release 0.2.0 has written, has no signature to verify.
    pub fn verify_slot_signature(&self, slot: &File, keys: &[PublicKey]) -> Result<(), String> {
        let signature = read(slot, self.size + BLOCK, SIGNATURE_SIZE)?;
        if signature.iter().all(|byte| *byte == 0) { Ok(()) } else { self.verify(&signature, keys) }
    }

    /// Adds or replaces the signature. The signed bytes are not written, so an interruption loses nothing.
    pub fn sign(&self, file: &File, key: &SigningKey) -> io::Result<()> {
        let end = (self.size + 4 * BLOCK).next_multiple_of(RECORD);
        let mut tail = [signature_header(), key.sign(self.signed_text().as_bytes())].concat();
        tail.resize((end - self.size) as usize, 0);
        file.write_all_at(&tail, self.size)?;
        file.set_len(end)?;
        file.sync_all()
    }

    /// Writes the signed bytes and a trailer to `to`, and syncs them.
    pub fn copy(&self, from: &File, to: &File) -> io::Result<()> {
        for at in (0..self.size).step_by(PIECE as usize) {
            to.write_all_at(&read(from, at, PIECE.min(self.size - at)).map_err(io::Error::other)?, at)?;
        }
        let mut trailer = [vec![0; BLOCK as usize], self.signature(from).unwrap_or_default()].concat();
        trailer.resize(2 * BLOCK as usize, 0);
        to.write_all_at(&trailer, self.size)?;
        to.sync_all()
    }

    /// Detects a bad write, and a medium that returned other bytes for the copy than for the verification.
    pub fn verify_copy(&self, copy: &File) -> Result<(), String> {
        let is_equal = Manifest::read(copy)? == self.manifest && digest(copy, 0, self.size)? == self.digest;
        if is_equal { Ok(()) } else { Err("the slot differs from the update after the copy".into()) }
    }

    fn verify(&self, signature: &[u8], keys: &[PublicKey]) -> Result<(), String> {
        match keys.iter().any(|key| key.verifies(self.signed_text().as_bytes(), signature)) {
            true => Ok(()),
            false => Err("its signature matches no key of appliance.update.public.keys".into()),
        }
    }

    fn signed_text(&self) -> String {
        format!("{MANIFEST} {}", self.digest)
    }
}

fn signature_header() -> Vec<u8> {
    const CHECKSUM_AT: usize = 148;
    let mut header = vec![0; BLOCK as usize];
    // Mode, owner, group, size, time, a blank checksum, and the type of a regular file.
    let numbers = format!("{:07o}\0{1:07}\0{1:07}\0{SIGNATURE_SIZE:011o}\0{1:011}\0        0", 0o644, 0);
    for (at, text) in [(0, SIGNATURE), (100, &numbers), (257, "ustar"), (263, "00")] {
        header[at..at + text.len()].copy_from_slice(text.as_bytes());
    }
    let sum: u32 = header.iter().copied().map(u32::from).sum();
    header[CHECKSUM_AT..CHECKSUM_AT + 7].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    header
}

fn digest(file: &File, start: u64, end: u64) -> Result<String, String> {
    let mut hash = Sha256::new();
    for piece in (start..end).step_by(PIECE as usize) {
        hash.update(read(file, piece, PIECE.min(end - piece))?);
    }
    Ok(hex(&hash.finalize()))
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
