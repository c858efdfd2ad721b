//! The format of updates, signatures, and the media that are read at boot.

use super::*;
use crate::media::maybe_update;
use fleet::keys::PublicKey;

#[test]
fn corrupt_truncated_and_incomplete_updates_are_rejected() {
    let good = update("v1", 1);
    assert!(fleet::update::is_update(&good));
    let changed = |at: usize, bytes: &[u8]| [&good[..at], bytes, &good[at + bytes.len()..]].concat();
    for (bytes, expected) in [
        (changed(1600, b"!"), "arguments has the wrong checksum"),
        (changed(124, b"77777777777"), "manifest is too large"),
        (changed(1024 + 124, b"77777777777"), "larger than a slot"),
        (good[..4700].to_vec(), "truncated"),
        (Vec::new(), "truncated"),
        (vec![0xff; 2048], "has no corelog-update"),
        (archive("v1", "arguments initrd"), "does not list vmlinuz"),
        (archive("v1\nrelease x", "arguments vmlinuz initrd"), "release is malformed"),
    ] {
        assert_fails(Update::read(&file(&bytes)), expected);
    }
}

#[test]
fn signature_covers_headers_and_padding_and_leaves_a_tar_archive() {
    let keys = Keys::new();
    let unsigned = update("v1", 1);
    let signed = keys.sign(&Keys::new().sign(&unsigned));
    let trusted = [PublicKey::parse(&SigningKey::load(keys.0.path()).unwrap().public()).unwrap()];
    let verify = |bytes: &[u8]| Update::read(&file(bytes))?.verify_signature(&file(bytes), &trusted);
    assert_eq!(verify(&signed), Ok(()));
    let original = Update::read(&file(&unsigned)).unwrap();
    assert_eq!(original.verify_copy(&file(&signed)), Ok(()), "what 7404ebe6 reads is unchanged");
    for at in (0..11 * 512).step_by(13) {
        let mut changed = signed.clone();
        changed[at] ^= 1;
        assert!(verify(&changed).is_err() && original.verify_copy(&file(&changed)).is_err(), "byte {at}");
    }
    let listed = std::process::Command::new("tar").arg("t").stdin(file(&signed)).output().unwrap();
    assert!(listed.status.success() && listed.stdout.ends_with(b"initrd\nsignature\n"));
    assert_fails(keys::generate(keys.0.path(), 2000), "never overwritten");
}

#[test]
fn node_with_a_public_key_takes_no_other_update_from_any_medium() {
    let keys = Keys::new();
    let unsigned = update("v6", 6);
    let disk = Disk::new(&keys.config("appliance.known.only.to.the.update=1"));
    for bad in [Keys::new().sign(&unsigned), unsigned.clone()] {
        fs::write(disk.folder.join("update.tar"), &bad).unwrap();
        assert_eq!(maybe_update(&disk.boot(), &[file(&bad)]), Ok(false));
        assert_eq!(fs::read(disk.folder.join("rejected.tar")).unwrap(), bad);
        assert_eq!(os::read(disk.folder.join("b")), "");
    }
    // Rejected updates do not hide a good one.
    fs::write(disk.folder.join("update.tar"), &unsigned).unwrap();
    assert_eq!(maybe_update(&disk.boot(), &[file(&update("v7", 7)), file(&keys.sign(&unsigned))]), Ok(true));
    assert_eq!(disk.boot().version(), "v6");
}

#[test]
fn keys_that_cannot_be_read_let_no_update_in() {
    let attached = [file(&update("v6", 6))];
    for (config, expected) in [
        ("appliance.update.public.keys=", "needs Ed25519"),
        ("appliance.update.public.key=x", "did you mean"),
        ("a=\\u", "hexadecimal"),
        ("appliance.config.url=https://localhost/", "not fetched yet"),
    ] {
        assert_fails(maybe_update(&Disk::new(config).boot(), &attached), expected);
    }
    let disk = Disk::new("appliance.config.url=https://localhost/");
    disk.boot().keep_fetched_config(Keys::new().config("").as_bytes()).unwrap();
    assert_eq!(maybe_update(&disk.boot(), &attached), Ok(false));
    fs::rename(disk.folder.join(FILE), disk.folder.join("corelog.properties.txt")).unwrap();
    assert_fails(maybe_update(&disk.boot(), &attached), "rename or delete it");
}

#[test]
fn only_a_file_on_the_config_partition_downgrades() {
    for old in [update("old", 4), archive("old", "arguments vmlinuz initrd")] {
        let disk = Disk::new("");
        assert_eq!(maybe_update(&disk.boot(), &[file(&old)]), Ok(false));
        fs::write(disk.folder.join("update.tar"), &old).unwrap();
        assert_eq!(maybe_update(&disk.boot(), &[]), Ok(true));
        assert_eq!(disk.boot().version(), "old");
        assert!(!disk.folder.join("update.tar").exists());
    }
}

#[test]
fn newest_attached_update_is_tried_once_until_it_is_detached() {
    let disk = Disk::new("");
    let attached = [file(&update("v6", 6)), file(&update("v10", 10))];
    for _ in 0..2 {
        assert_eq!(maybe_update(&disk.boot(), &attached), Ok(true));
        assert_eq!(disk.boot().version(), "v10");
        assert_eq!(maybe_update(&disk.boot(), &attached), Ok(false));
        assert_eq!(maybe_update(&disk.boot(), &[]), Ok(false));
    }
}
