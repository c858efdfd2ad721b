//! Opens the files that the init process of each release left on a boot disk and two data disks.
//!
//! `tests/data/7404ebe6` has them from one boot under QEMU, with the first sector of each data disk. The
//! broker's logs are left out: the archives of the `storage` crate cover those.
//!
//! `tests/data/0.2.0` has the files that this release added, written by its functions without a boot. Disk
//! `one` is offline, a config is staged, and an update from the management port awaits its trial.
//!
//! `tests/data/0.3.0` has what that release added, also without a boot: a rollback of all nodes awaits its
//! trial, and a time server has put the clock ahead. `log/previous.rs` opens its saved log.

use crate::config::Config;
use crate::disks::{self, Action, Content, Disk, Known};
use crate::identity::Identity;
use crate::last_run::LastRun;
use crate::log_dirs::{self, Located};
use crate::slots::{Slot, State};
use crate::store::{Paths, Store};
use crate::trusted_time::{Reading, TrustedTime};
use crate::usage::{self, Usage};
use crate::{inventory, os};
use it::folder::Folder;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/7404ebe6").join(name)
}

fn fixture_of_0_2_0(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/0.2.0").join(name)
}

fn disk(id: &str) -> (Disk, Content) {
    let folder = Folder::new("appliance");
    let mut head = fs::read(fixture(&format!("{id}.superblock"))).unwrap();
    head.resize(4096, 0);
    fs::write(folder.join(id), head).unwrap();
    let content = disks::signature(&File::open(folder.join(id)).unwrap()).unwrap();
    // The metadata log is on the slower disk.
    (
        Disk { size_bytes: 1 << 30, ids: vec![id.into()], is_rotational: id == "two", ..Disk::default() },
        content,
    )
}

/// The decisions of a boot with these disks attached, all of which `appliance.disks.format` names.
fn boot(ids: &[&str], on_boot_disk: Vec<Known>) -> Result<Located, String> {
    let data = fixture("data");
    let config = Config::read(&fixture("config"))?;
    let found: Vec<_> = ids.iter().map(|id| disk(id)).collect();
    let mut online = Vec::new();
    let mut known = Vec::new();
    for ((disk, _), action) in found.iter().zip(disks::plan(&found, &on_boot_disk, &[], &config.disks)?) {
        let Action::Mount(uuid) = action else { panic!("{disk:?}: {action:?}") };
        known.push(Known { uuid: uuid.clone(), ids: disk.ids.clone() });
        online.push((uuid, disk.clone()));
    }
    assert_eq!(usage::check(&data, &known, &config), Ok(Some(Usage::Cluster)));
    let listed = inventory::listed(&data, Ok(on_boot_disk), &known)?;
    let offline = inventory::offline(&data, &listed, &known, &found, &config.disks)?;
    log_dirs::locate(&data, &online, &offline, &config)
}

#[test]
fn disks_of_7404ebe6_give_the_same_log_dirs_after_an_update_and_with_a_new_boot_disk() {
    let list = inventory::read(&fixture("loader")).unwrap();
    let roots: Vec<PathBuf> = list.iter().map(|known| fixture("data").join(&known.uuid)).collect();
    for (ids, list) in [(&["one", "two"][..], &list[..]), (&["one", "two"], &[]), (&["two"], &list)] {
        let Located { dirs, cluster_id, .. } = boot(ids, list.to_vec()).unwrap();
        assert_eq!(Path::new(&dirs.metadata), roots[0].join("metadata"));
        assert_eq!(dirs.logs, [0, 1].map(|index| roots[index].join("log").display().to_string()));
        assert_eq!(cluster_id.as_deref(), Some("MkU3OEVBNTcwNTJENDM2Qk"));
    }
    assert!(LastRun::read(&roots).is_some());
    assert_eq!(State::parse(&os::read(fixture("loader/grub/grubenv"))), State::default());
    assert_eq!(Known::text(&list), fs::read_to_string(fixture("loader/disks")).unwrap(), "for a fallback");
}

#[test]
fn absent_metadata_disk_of_7404ebe6_is_noticed_with_either_boot_disk() {
    for list in [inventory::read(&fixture("loader")).unwrap(), Vec::new()] {
        assert!(boot(&["one"], list).unwrap_err().ends_with("no other disk has the metadata log"));
    }
}

#[test]
fn data_disk_of_0_2_0_names_the_offline_disk_and_the_last_run() {
    let data = fixture_of_0_2_0("data");
    let both = inventory::read(&fixture("loader")).unwrap();
    let (online, offline) = both.split_at(1);
    assert_eq!(inventory::listed(&data, Ok(Vec::new()), online).unwrap(), both);
    let root = data.join(&online[0].uuid);
    assert_eq!(inventory::check_none_lost(&root, offline), Ok(()));
    assert!(inventory::check_none_lost(&root, &both).unwrap_err().contains("[two]"));
    let last = LastRun::read(&[root]);
    assert_eq!(last, Some(LastRun { time: 1_700_000_000, held_seconds: 90, is_server_ahead: false }));
    let ahead = Reading { time: 1_800_000_000, uptime: 5 };
    let mut time = TrustedTime::new(last, ahead, ahead.uptime, true, None);
    time.update(ahead);
    assert_eq!(Some(time.record()), last, "the hold goes on");
}

#[test]
fn boot_disk_of_0_2_0_keeps_its_remote_update_and_its_staged_and_fetched_configs() {
    let paths = Paths {
        state: fixture_of_0_2_0("loader/grub/grubenv"),
        config_dir: fixture_of_0_2_0("config"),
        slots: Default::default(),
    };
    // The writer drops all writes, so the fixture stays as it is.
    let store = Store::open(paths, Slot::B, true, Box::new(|_, _| Ok(())));
    let state = store.state();
    assert_eq!((state.active, state.trial, state.is_trial_remote), (Slot::A, Some(Slot::B), true));
    assert!(state.is_fetched_on_trial);
    assert_eq!(store.fetched_config().unwrap(), b"num.partitions=2\n");
    assert_eq!(store.config_for_boot().unwrap().unwrap(), b"num.partitions=3\n");
}

#[test]
fn disks_of_0_3_0_keep_their_rollback_identity_and_clock_hold() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/0.3.0");
    let state = State::parse(&os::read(dir.join("loader/grub/grubenv")));
    assert_eq!((state.trial, state.returned, state.is_trial_shared), (Some(Slot::A), Some(Slot::A), true));
    assert!(state.identity.is_some() && state.identity == Identity::read(&fixture("data")));
    let last = LastRun::read(&[dir.join("data/39932a5e2d9d4469ae505b0fe231f396")]);
    assert_eq!(last, Some(LastRun { time: 1_700_000_000, held_seconds: 90, is_server_ahead: true }));
}
