//! The power fails before and in the middle of every write, and again in every write of the next boot.

use super::*;
use crate::media::maybe_update;

/// `observe` boots the machine. Returns what it finds as the cut moves through `change`, without repeats.
fn outcomes(
    prepare: impl Fn(&Disk),
    change: impl Fn(&Disk) -> Result<(), String>,
    observe: impl Fn(&Disk) -> String,
) -> Vec<String> {
    let disk = Disk::new("old=1");
    let mut all = Vec::new();
    prepare(&disk);
    let paths = || os::names(disk.folder.path()).into_iter().map(|name| disk.folder.join(&name));
    let files: Vec<_> = paths().map(|path| (fs::read(&path).unwrap(), path)).collect();
    let completes = |steps: i32, work: &dyn Fn()| {
        disk.steps_left.store(steps, Ordering::Relaxed);
        work();
        disk.steps_left.swap(i32::MAX, Ordering::Relaxed) >= 0
    };
    let mut first = 0;
    let mut second = 0;
    loop {
        paths().for_each(|path| fs::remove_file(path).unwrap());
        files.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
        let is_changed = completes(first, &|| assert!(change(&disk).is_ok() || !disk.has_power()));
        let is_booted = completes(second, &|| drop(observe(&disk)));
        // This boot may be a trial, which is not confirmed.
        observe(&disk);
        all.push(observe(&disk));
        all.dedup();
        (first, second) = match (is_changed, is_booted) {
            (true, true) => return all,
            (false, true) => (first + 1, 0),
            (_, false) => (first, second + 1),
        };
    }
}

fn commit(disk: &Disk) -> Result<(), String> {
    let store = disk.boot();
    store.save(|state| state.commit(store.slot))
}

fn install(disk: &Disk, file: &File) -> Result<(), String> {
    let store = disk.boot();
    store.install(file, &Update::read(file)?)?;
    store.save(State::finish_install)?;
    commit(disk)
}

#[test]
fn power_cut_during_apply_leaves_the_old_or_the_new_config() {
    let apply = |disk: &Disk| {
        disk.boot().stage_config(b"new=2")?;
        let store = disk.boot();
        store.config_for_boot()?;
        store.confirm_config()
    };
    let observe = |disk: &Disk| {
        let store = disk.boot();
        let text = String::from_utf8(store.config_for_boot().unwrap().unwrap()).unwrap();
        assert!(text == "old=1" || text == "new=2", "{text}");
        assert!(disk.config() == text || store.is_on_trial() || !disk.has_power());
        text
    };
    assert_eq!(outcomes(|_| {}, apply, observe), ["old=1", "new=2"]);
}

#[test]
fn power_cut_during_update_leaves_the_old_or_the_new_system() {
    let v6 = file(&update("v6", 6));
    let v7 = update("v7", 7);
    // The slot to overwrite is the spare.
    let prepare = |disk: &Disk| install(disk, &v6).unwrap();
    let observe = |disk: &Disk| disk.boot().version().to_string();
    assert_eq!(outcomes(prepare, |disk| install(disk, &file(&v7)), observe), ["v6", "v7"]);
    let from_file = |disk: &Disk| {
        fs::write(disk.folder.join("update.tar"), &v7).unwrap();
        maybe_update(&disk.boot(), &[]).and_then(|_| commit(disk))
    };
    assert_eq!(outcomes(prepare, from_file, observe), ["v6", "v7"]);
}

#[test]
fn power_cut_never_loses_the_last_good_fetched_config() {
    let keep = |disk: &Disk, text: &str| disk.boot().keep_fetched_config(text.as_bytes());
    let observe = |disk: &Disk| String::from_utf8(disk.boot().fetched_config().unwrap()).unwrap();
    let twice = |disk: &Disk| keep(disk, "a=2").and_then(|()| keep(disk, "a=3"));
    assert_eq!(outcomes(|disk| keep(disk, "a=1").unwrap(), twice, observe), ["a=1", "a=2", "a=3"]);
}
