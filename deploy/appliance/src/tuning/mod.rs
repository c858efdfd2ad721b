//! Tunes the host: applies `deploy/tuning.tsv`, the plan of the `topology` crate and the config's overrides,
//! before the broker starts and again when a link or a disk changes.
//!
//! Invariants:
//! - an override of the config wins over the table and the plan, in every pass;
//! - the CPUs of the broker do not change during a boot;
//! - no failure stops the boot, and neither `describe` nor the boot waits long for a device.

mod cards;
pub mod fetched;
mod files;
pub mod settings;
#[cfg(test)]
mod tests;
mod trim;

use crate::config::Config;
use crate::console::say;
use crate::os::{self, Context, names, read};
use crate::{devices, job};
use cards::Cards;
use fleet::server::lock;
use settings::Settings;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, mpsc};
use std::time::Duration;
use topology::plan::{Plan, Write};
use topology::split::Split;
use topology::{cpus, sysfs};

/// Rules out the deep C-states, which take a hundred microseconds or more to leave.
const WAKE_LATENCY_MICROS_MAX: i32 = 10;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A driver may still be setting up its queues when it reports the link, so a second pass follows.
const POLLS_TO_SECOND_PASS: u8 = 5;
const FIRST_PASS_TIMEOUT: Duration = Duration::from_mins(1);
/// A change of a disk's queue waits for the requests in flight.
const DISK_TIMEOUT: Duration = Duration::from_secs(10);

static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Writes below a root, which tests replace.
struct Tuner {
    root: PathBuf,
    settings: Settings,
    cards: Cards,
    /// What the first pass could not write, of the files that later passes leave alone. `None` before it.
    rejected_once: Option<Vec<String>>,
}

/// The default of `corelog.cpus`.
pub fn broker_cpus(config: &Config) -> Option<String> {
    let machine = sysfs::processors(Path::new("/"));
    let Split { broker, shards, .. } = Split::of(&machine, &config.tuning.options);
    (!config.tuning.is_off && (!shards.is_empty() || broker != machine.cpus())).then(|| cpus::list(&broker))
}

/// Validates the keys whose names only the kernel knows.
pub fn check(config: &Config) -> Result<(), String> {
    files::check(Path::new("/"), &config.tuning)
}

/// Tunes the host, and keeps it so.
pub fn start(config: &Config) {
    let root = Path::new("/");
    let settings = config.tuning.clone();
    let mut wake_latency = None;
    if !settings.is_off {
        os::confine_all_threads(&Split::of(&sysfs::processors(root), &settings.options).system);
        wake_latency = limit_wake_latency(root, &settings);
        trim::start(&settings);
    }
    let cards = Cards::new(Box::new(os::ioctl::ethtool));
    let mut tuner = Tuner { root: root.into(), settings, cards, rejected_once: None };
    let (done, first_pass) = mpsc::channel();
    spawn(move || {
        let _wake_latency = wake_latency;
        let mut seen = None;
        let mut polls = 0u8;
        loop {
            let state = Some([tuner.links(), devices::block_devices()]);
            polls = if state == seen { polls.saturating_add(1) } else { 0 };
            seen = state;
            if polls == 0 || polls == POLLS_TO_SECOND_PASS {
                let lines = tuner.pass();
                let previous = std::mem::replace(&mut *lock(&LINES), lines.clone());
                lines.iter().filter(|line| !previous.contains(line)).for_each(|line| say!("{line}"));
                let _ = done.send(());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    });
    let _ = first_pass.recv_timeout(FIRST_PASS_TIMEOUT);
}

/// The limit holds while the file is open.
fn limit_wake_latency(root: &Path, settings: &Settings) -> Option<std::fs::File> {
    let mut file = std::fs::File::options().write(true).open(root.join("dev/cpu_dma_latency")).ok()?;
    let micros = settings.wake_latency_micros.unwrap_or(WAKE_LATENCY_MICROS_MAX);
    file.write_all(&micros.to_ne_bytes()).ok().map(|()| file)
}

/// Lines for `corelog appliance status`.
pub fn describe() -> Vec<String> {
    let lines = lock(&LINES).clone();
    [lines, trim::describe()].concat()
}

fn spawn(work: impl FnOnce() + Send + 'static) {
    if let Err(error) = std::thread::Builder::new().spawn(work) {
        say!("warning: the tuning cannot start a thread: {error}");
    }
}

impl Tuner {
    /// Changes when an interface appears, is reset, or gains or loses its link.
    fn links(&self) -> Vec<String> {
        let dir = self.root.join("sys/class/net");
        let state =
            |name: &String| ["ifindex", "flags", "carrier_changes"].map(|it| read(dir.join(name).join(it)));
        names(&dir).iter().flat_map(state).collect()
    }

    /// Returns the state for an operator.
    fn pass(&mut self) -> Vec<String> {
        if self.settings.is_off {
            let mut lines = vec!["tuning: off".into()];
            let rejected = self.write_all(Vec::new(), &mut lines);
            lines.extend(rejected.iter().map(|path| format!("warning: {path} cannot be set")));
            return lines;
        }
        let mut rejected = self.tune_cards();
        let mut machine = sysfs::machine(&self.root);
        let mut plan = Plan::of(&machine, &self.settings.options);
        let mut overrides = Vec::new();
        let writes = [files::of_table(&self.root, &machine), plan.writes()].concat();
        for path in self.write_all(writes, &mut overrides) {
            // Only a write tells for sure that the kernel places an interrupt itself.
            let irq = path.strip_prefix("proc/irq/").and_then(|rest| rest.split('/').next()?.parse().ok());
            match irq.and_then(|irq| plan.interrupts.remove(&irq)) {
                Some(_) => machine.managed_count += 1,
                None => rejected.push(path),
            }
        }
        let governor = read(self.root.join("sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"));
        let governor = if governor.is_empty() { "not available" } else { &governor };
        let rejected = if rejected.is_empty() { "none".into() } else { rejected.join(", ") };
        let mut lines = plan.describe(&machine);
        lines.extend(self.single_queues(&plan));
        let command_line = read(self.root.join("proc/cmdline"));
        let is_missing = |word: &&String| !command_line.split(' ').any(|running| running == *word);
        let missing: Vec<String> = plan.kernel_arguments.iter().filter(is_missing).cloned().collect();
        lines.extend(
            (!missing.is_empty()).then(|| format!("kernel arguments not in effect: {}", missing.join(" "))),
        );
        lines.extend(overrides);
        lines.push(format!("tuning: governor {governor}; rejected settings: {rejected}"));
        lines
    }

    /// Names the cards that run on one queue although the plan has several for them.
    fn single_queues(&self, plan: &Plan) -> Vec<String> {
        let Some(wanted @ 2..) = plan.channels else { return Vec::new() };
        let describe = |name: &str| {
            let driver = self.root.join("sys/class/net").join(name).join("device/driver").read_link();
            let hint = match driver.is_ok_and(|driver| driver.ends_with("ice")) {
                true => "; ice has one in safe mode, which it enters without firmware that fits the card",
                false => "",
            };
            format!("warning: {name} has one queue instead of {wanted}{hint}")
        };
        plan.cards.iter().filter(|it| it.card.receive_queues == 1).map(|it| describe(&it.card.name)).collect()
    }

    /// Comes first, because it changes the cards' queues and interrupts.
    fn tune_cards(&mut self) -> Vec<String> {
        let machine = sysfs::machine(&self.root);
        let channels = Plan::of(&machine, &self.settings.options).channels;
        let mut rejected = Vec::new();
        for card in &machine.cards {
            let index = read(self.root.join("sys/class/net").join(&card.name).join("ifindex"));
            rejected.extend(self.cards.tune(&card.name, &index, channels, &self.settings));
        }
        rejected
    }

    /// Writes the files, and then the overrides, each of which adds a line. Returns the rejected paths.
    fn write_all(&mut self, mut writes: Vec<Write>, lines: &mut Vec<String>) -> Vec<String> {
        let real = |path: &str| self.root.join(path).canonicalize().unwrap_or_else(|_| self.root.join(path));
        let mut overrides = Vec::new();
        for it in &self.settings.overrides {
            let paths = files::expand(&self.root, &it.path);
            overrides.extend(paths.iter().map(|path| Write::new(path, &it.value)));
            lines.push(match paths.is_empty() {
                true => format!("warning: appliance.{}: this kernel has no such setting", it.key),
                // Such as `tcp_fastopen_key` and `stable_secret`.
                false if it.key.ends_with("key") || it.key.ends_with("secret") => continue,
                false => format!("override of {}: {}", it.key, it.value),
            });
        }
        let overridden: Vec<PathBuf> = overrides.iter().map(|write| real(&write.path)).collect();
        writes.retain(|write| overridden.is_empty() || !overridden.contains(&real(&write.path)));

        // Other files may trigger an action, or undo each other as `dirty_bytes` and `dirty_ratio` do.
        let is_of_device = |write: &Write| {
            let dirs = ["proc/irq/", "proc/sys/net/", "sys/class/net/", "sys/block/"];
            let is_readable =
                || self.root.join(&write.path).metadata().is_ok_and(|it| it.mode() & 0o400 != 0);
            dirs.iter().any(|dir| write.path.starts_with(dir)) && is_readable()
        };
        let mut rejected = Vec::new();
        let mut once = Vec::new();
        for write in writes.into_iter().chain(overrides) {
            let is_repeated = is_of_device(&write);
            if (is_repeated || self.rejected_once.is_none()) && self.write(&write).is_err() {
                if is_repeated { &mut rejected } else { &mut once }.push(write.path);
            }
        }
        rejected.extend_from_slice(self.rejected_once.get_or_insert(once));
        rejected
    }

    fn write(&self, write: &Write) -> Result<(), String> {
        let path = self.root.join(&write.path);
        let wanted = write.clone();
        let perform = move || {
            if std::fs::read_to_string(&path).is_ok_and(|text| wanted.is_in(&text)) {
                return Ok(());
            }
            let file = std::fs::File::options().write(true).truncate(true).open(path);
            file.and_then(|mut file| file.write_all(wanted.value.as_bytes())).context(&wanted.path)
        };
        match write.path.strip_prefix("sys/block/").and_then(|rest| rest.split('/').next()) {
            Some(disk) => {
                job::run(&self.root.join("sys/block").join(disk).to_string_lossy(), DISK_TIMEOUT, perform)
            }
            None => perform(),
        }
    }
}
