//! Everything that an update or a new config writes to the boot disk, in an order that survives a power cut.
//!
//! FAT has no atomic rename, so each change takes effect by a write of the state, which is one sector.
//!
//! Invariants:
//! - nothing is written for an update until its checksums, signature and age are accepted;
//! - a file or slot is overwritten only while the state points to another, complete one;
//! - an applied config boots once, unless it is confirmed.

use crate::config::FILE;
use crate::console::say;
use crate::os::{self, Context};
use crate::slots::{Slot, State, Step};
use fleet::id_of;
use fleet::keys::PublicKey;
use fleet::message::CONFIG_SIZE_MAX;
use fleet::server::lock;
use fleet::update::{Manifest, Update};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

const APPLIED: &str = "applied.cfg";
/// Written in turn. The state has the id of the last good one.
const FETCHED: [&str; 2] = ["fetched0.cfg", "fetched1.cfg"];

/// Performs a write to a path, which it makes writable meanwhile.
pub type Writer = Box<dyn Fn(&Path, &dyn Fn() -> io::Result<()>) -> Result<(), String> + Send + Sync>;

pub struct Paths {
    pub state: PathBuf,
    pub config_dir: PathBuf,
    pub slots: [PathBuf; 2],
}

pub struct Store {
    pub paths: Paths,
    pub slot: Slot,
    pub running: Result<Manifest, String>,
    /// What the other slot held at the boot.
    other: Option<Manifest>,
    writer: Writer,
    /// Never locked during I/O, so that `status` responds while the disk hangs.
    state: Mutex<State>,
    saving: Mutex<()>,
    rollbacks: Mutex<Vec<String>>,
}

/// Which updates are accepted.
pub struct Policy<'a> {
    /// Without keys, no signature is needed.
    pub keys: &'a [PublicKey],
    /// Tells how to request a downgrade. `None` if one was requested.
    pub downgrade_hint: Option<&'a str>,
}

impl Store {
    /// Records this boot.
    pub fn open(paths: Paths, slot: Slot, is_trial: bool, writer: Writer) -> Store {
        let read = |slot: Slot| open(&paths.slots[slot as usize]).and_then(|file| Manifest::read(&file));
        let running = read(slot);
        let other = read(slot.other()).ok();
        let mut state = State::parse(&os::read(&paths.state));
        let fallback = if is_trial { None } else { state.on_boot(slot) };
        let (saving, rollbacks) = Default::default();
        let store = Store { paths, slot, running, other, writer, state: state.into(), saving, rollbacks };
        say!("{}, slot {slot}{}", store.version(), if is_trial { ", on trial" } else { "" });
        fallback.into_iter().for_each(|message| store.report_rollback(message));
        if !is_trial {
            // A boot disk that has turned read-only is no reason to keep the broker down.
            warn(store.save(|_| {}));
        }
        store
    }

    pub fn version(&self) -> &str {
        self.running.as_ref().map_or_else(|error| error, |manifest| &manifest.version)
    }

    pub fn state(&self) -> State {
        lock(&self.state).clone()
    }

    pub fn is_on_trial(&self) -> bool {
        let state = self.state();
        state.active != self.slot || matches!(state.applied, Some((Step::Trial, _)))
    }

    /// The release in the other slot, if that has been the active one.
    pub fn previous(&self) -> Option<&Manifest> {
        let state = self.state();
        let other = self.slot.other();
        self.other.as_ref().filter(|_| state.active == other || state.spare == Some(other))
    }

    pub fn rollbacks(&self) -> Vec<String> {
        lock(&self.rollbacks).clone()
    }

    /// The first rollback after a trial is preceded by what that trial saw.
    pub fn report_rollback(&self, message: String) {
        for message in crate::log::previous::take_cause().into_iter().chain([message]) {
            say!("{message}");
            lock(&self.rollbacks).push(message);
        }
    }

    /// Overwrites the block in place, as GRUB does.
    pub fn save(&self, change: impl FnOnce(&mut State)) -> Result<(), String> {
        let _saving = lock(&self.saving);
        let mut state = self.state();
        change(&mut state);
        self.write(&self.paths.state, |path| {
            let mut file = File::options().write(true).open(path)?;
            file.write_all(state.block().as_bytes()).and_then(|()| file.sync_all())
        })?;
        *lock(&self.state) = state;
        Ok(())
    }

    pub fn write(&self, path: &Path, change: impl Fn(&Path) -> io::Result<()>) -> Result<(), String> {
        (self.writer)(path, &|| change(path))
    }

    /// Writes nothing. Returns `None` if the update is already running.
    pub fn accept(&self, file: &File, policy: &Policy<'_>) -> Result<Option<Update>, String> {
        let id = Manifest::read(file)?.id;
        if self.running.as_ref().is_ok_and(|running| running.id == id) {
            return Ok(None);
        }
        let update = Update::read(file)?;
        if !policy.keys.is_empty() {
            update.verify_signature(file, policy.keys)?;
        }
        self.check_age(&update, policy).map(|()| Some(update))
    }

    /// Applies the rules for an update to the other slot, which must hold the one with this id.
    pub fn accept_other_slot(&self, id: &str, policy: &Policy<'_>) -> Result<Manifest, String> {
        let file = open(&self.paths.slots[self.slot.other() as usize]).inspect(os::drop_cache)?;
        let update = Update::read(&file)?;
        if update.manifest.id != id {
            return Err("the slot holds another release".into());
        }
        if !policy.keys.is_empty() {
            update.verify_slot_signature(&file, policy.keys)?;
        }
        self.check_age(&update, policy).map(|()| update.manifest)
    }

    fn check_age(&self, update: &Update, policy: &Policy<'_>) -> Result<(), String> {
        match (policy.downgrade_hint, &self.running) {
            (Some(hint), Err(error)) => Err(format!("the running version is unknown ({error}); {hint}")),
            (Some(hint), Ok(running)) if update.manifest.release < running.release => {
                Err(format!("{} is older than the running build; {hint}", update.manifest.version))
            }
            _ => Ok(()),
        }
    }

    /// Fills the inactive slot. It boots after [`State::finish_install`].
    pub fn install(&self, file: &File, update: &Update) -> Result<(), String> {
        if self.state().active != self.slot {
            return Err("the other slot is the fallback of an update that is on trial".into());
        }
        self.save(State::begin_install)?;
        let path = &self.paths.slots[self.slot.other() as usize];
        self.write(path, |path| update.copy(file, &File::options().write(true).open(path)?))?;
        update.verify_copy(&open(path).inspect(os::drop_cache)?)?;
        say!("installed {} in slot {}", update.manifest.version, self.slot.other());
        Ok(())
    }

    /// The config file, leaving out one that is not confirmed. `None` if there is none.
    pub fn confirmed_config(&self) -> Result<Option<Vec<u8>>, String> {
        match self.state().applied {
            // The copy to the config file may be incomplete.
            Some((Step::Confirmed, id)) if let Some(text) = self.read_by_id(APPLIED, &id) => Ok(Some(text)),
            _ => self.read(FILE),
        }
    }

    /// The config file of this boot, or of a restart for a staged one. It moves an applied config to its next
    /// step.
    pub fn config_for_boot(&self) -> Result<Option<Vec<u8>>, String> {
        let Some((step, id)) = self.state().applied else { return self.confirmed_config() };
        let cause = match (step, self.read_by_id(APPLIED, &id)) {
            (Step::Trial, _) => "it was not confirmed".into(),
            (_, None) => format!("{APPLIED} is missing or corrupt"),
            (Step::Staged, text) => match self.save(|state| state.applied = Some((Step::Trial, id))) {
                Ok(()) => return Ok(text),
                Err(error) => error,
            },
            (Step::Confirmed, Some(text)) => {
                warn(self.replace_config(&text));
                return Ok(Some(text));
            }
        };
        self.roll_back_config(&cause)
    }

    /// Drops the applied config, and returns the config file.
    pub fn roll_back_config(&self, cause: &str) -> Result<Option<Vec<u8>>, String> {
        self.report_rollback(format!("the applied config was rolled back: {cause}"));
        lock(&self.state).applied = None;
        warn(self.forget_applied());
        self.confirmed_config()
    }

    pub fn stage_config(&self, text: &[u8]) -> Result<(), String> {
        if let Some((Step::Confirmed, _)) = self.state().applied {
            return Err(format!("the previous config could not be copied to {FILE}; reboot to retry"));
        }
        self.write_file(APPLIED, text)?;
        self.save(|state| state.applied = Some((Step::Staged, id_of(text))))
    }

    /// Can be repeated, as a client does that has missed the response.
    pub fn confirm_config(&self) -> Result<(), String> {
        let id = match self.state().applied {
            Some((Step::Trial, id)) => id,
            Some((Step::Staged, _)) => return Err("the trial begins at the next boot".into()),
            _ => return Ok(()),
        };
        let text = self.read_by_id(APPLIED, &id).ok_or_else(|| format!("{APPLIED} is corrupt"))?;
        self.save(|state| state.applied = Some((Step::Confirmed, id)))?;
        say!("the applied config is confirmed");
        // The next boot retries the copy.
        warn(self.replace_config(&text));
        Ok(())
    }

    /// The last good config from the config server.
    pub fn fetched_config(&self) -> Option<Vec<u8>> {
        let id = self.state().fetched?;
        FETCHED.iter().find_map(|name| self.read_by_id(name, &id))
    }

    pub fn keep_fetched_config(&self, text: &[u8]) -> Result<(), String> {
        let is_first_used = self.state().fetched.is_some_and(|id| self.read_by_id(FETCHED[0], &id).is_some());
        self.write_file(FETCHED[usize::from(is_first_used)], text)?;
        self.save(|state| (state.fetched, state.is_fetched_on_trial) = (Some(id_of(text)), false))
    }

    fn replace_config(&self, text: &[u8]) -> Result<(), String> {
        self.write_file(FILE, text)?;
        self.forget_applied()
    }

    fn forget_applied(&self) -> Result<(), String> {
        self.save(|state| state.applied = None)?;
        self.write(&self.paths.config_dir.join(APPLIED), |path| fs::remove_file(path))
    }

    fn write_file(&self, name: &str, text: &[u8]) -> Result<(), String> {
        self.write(&self.paths.config_dir.join(name), |path| {
            let mut file = File::create(path)?;
            file.write_all(text).and_then(|()| file.sync_all())
        })
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, String> {
        let file = File::open(self.paths.config_dir.join(name));
        let mut text = Vec::new();
        match file.and_then(|file| file.take(CONFIG_SIZE_MAX + 1).read_to_end(&mut text)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Ok(size) if size as u64 > CONFIG_SIZE_MAX => Err(format!("{name} is larger than 1 MiB")),
            result => result.map(|_| Some(text)).context(name),
        }
    }

    fn read_by_id(&self, name: &str, id: &str) -> Option<Vec<u8>> {
        self.read(name).ok()?.filter(|text| id_of(text) == id)
    }
}

pub fn is_config_copy(name: &str) -> bool {
    name == APPLIED || FETCHED.contains(&name)
}

pub fn warn(result: Result<(), String>) {
    if let Err(error) = result {
        say!("warning: {error}");
    }
}

fn open(path: &Path) -> Result<File, String> {
    File::open(path).context(&path.to_string_lossy())
}
