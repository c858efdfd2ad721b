//! A boot disk in a folder, with power cuts and a model of `grub.cfg`, for the tests below.

mod config_server;
mod kernel_arguments;
mod port;
mod power_cuts;
mod repairs;
mod updates;

use crate::config::FILE;
use crate::os::{self, Context};
use crate::slots::{Slot, State};
use crate::store::{Paths, Store};
use fleet::keys::{self, SigningKey};
use fleet::update::Update;
use it::folder::Folder;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

struct Keys(Folder);

struct Disk {
    folder: Folder,
    /// Each write takes two steps. At zero the power fails: before a write, or in the middle of it.
    steps_left: Arc<AtomicI32>,
}

impl Keys {
    fn new() -> Keys {
        let folder = Folder::new("appliance");
        // The certificates have expired, as they seem to a node with a wrong clock.
        keys::generate(folder.path(), 1990).unwrap();
        Keys(folder)
    }

    fn config(&self, more: &str) -> String {
        format!("{more}\n{}\n", os::read(self.0.join(keys::PROPERTIES_FILE)))
    }

    fn sign(&self, update: &[u8]) -> Vec<u8> {
        let file = file(update);
        Update::read(&file).unwrap().sign(&file, &SigningKey::load(self.0.path()).unwrap()).unwrap();
        let mut signed = Vec::new();
        std::io::copy(&mut &file, &mut signed).unwrap();
        signed
    }
}

impl Disk {
    /// It runs `v5`.
    fn new(config: &str) -> Disk {
        let folder = Folder::new("appliance");
        folder.file("state", &State::default().block());
        folder.file(FILE, config);
        folder.file("b", "");
        fs::write(folder.join("a"), update("v5", 5)).unwrap();
        Disk { folder, steps_left: Arc::new(i32::MAX.into()) }
    }

    /// Panics unless every slot that GRUB may choose is complete.
    fn boot(&self) -> Store {
        let path = |name: &str| self.folder.join(name);
        let mut state = State::parse(&os::read(path("state")));
        for slot in [Some(state.active), state.spare, state.next].into_iter().flatten() {
            Update::read(&File::open(path(&slot.to_string())).unwrap()).unwrap();
        }
        let next: Option<Slot> = state.next.take();
        if self.has_power() {
            self.folder.file("state", &state.block());
        }
        let steps_left = self.steps_left.clone();
        let writer = move |path: &Path, write: &dyn Fn() -> std::io::Result<()>| {
            match steps_left.fetch_sub(2, Ordering::Relaxed) {
                2.. => return write().context("write"),
                1 => {
                    write().context("write")?;
                    // Only the state is one sector.
                    if let Ok(bytes) = fs::read(path)
                        && !path.ends_with("state")
                    {
                        fs::write(path, &bytes[..bytes.len() / 3]).unwrap();
                    }
                }
                _ => {}
            }
            Err("no power".into())
        };
        let paths = Paths { state: path("state"), config_dir: path(""), slots: [path("a"), path("b")] };
        Store::open(paths, next.unwrap_or(state.active), next.is_some(), Box::new(writer))
    }

    fn steps_left(&self) -> i32 {
        self.steps_left.load(Ordering::Relaxed)
    }

    fn has_power(&self) -> bool {
        self.steps_left() >= 0
    }

    fn config(&self) -> String {
        fs::read_to_string(self.folder.join(FILE)).unwrap()
    }
}

fn update(version: &str, release: u32) -> Vec<u8> {
    archive(&format!("{version}\nrelease 0.{release}"), "arguments vmlinuz initrd")
}

/// Uses the tools of `build`.
fn archive(head: &str, members: &str) -> Vec<u8> {
    let folder = Folder::new("appliance");
    members.split(' ').for_each(|name| drop(folder.file(name, &name.repeat(100))));
    folder.file("corelog-update", &format!("{head}\n"));
    let script =
        format!("sha256sum {members} >> corelog-update; tar --format=ustar -c corelog-update {members}");
    std::process::Command::new("sh").args(["-c", &script]).current_dir(folder.path()).output().unwrap().stdout
}

fn file(bytes: &[u8]) -> File {
    let file = os::memory_file().unwrap();
    file.write_all_at(bytes, 0).unwrap();
    file
}

#[track_caller]
fn assert_fails<T>(result: Result<T, String>, expected: &str) {
    let Err(error) = result else { panic!("no error with {expected:?}") };
    assert!(error.contains(expected), "{error:?} lacks {expected:?}");
}
