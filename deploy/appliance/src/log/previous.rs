//! Saves the end of this boot's log on the boot disk, and has that of the previous boot: its lines, how it
//! ended, and why its trial failed.
//!
//! Invariants:
//! - only a thread of its own waits for the boot disk, and a shutdown for a few seconds;
//! - a log that never stops causes one write in two minutes, which a USB stick bears for years.

use super::area::{self, Area};
use super::panic;
use crate::console::say;
use crate::os::{Context, names, read};
use crate::store::Store;
use crate::{job, status};
use fleet::server::lock;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant, UNIX_EPOCH};

const INTERVAL: Duration = Duration::from_secs(2);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
const WRITE_TIMEOUT: Duration = Duration::from_mins(1);
/// The writes that may follow each other at once. The second half is kept for warnings and errors.
const BURST: u32 = 60;
const REFILL_INTERVAL: Duration = Duration::from_mins(2);
/// WDIOF_CARDRESET
const WATCHDOG_RESET: u32 = 0x20;

static STATE: LazyLock<Mutex<State>> = LazyLock::new(Mutex::default);
static WRITER: Mutex<Option<Writer>> = Mutex::new(None);

/// Never locked during I/O.
#[derive(Default)]
struct State {
    previous: Option<Saved>,
    panic: Vec<String>,
    /// For the first rollback of this boot.
    cause: Option<String>,
    /// Why a trial of this boot has failed, from before the shutdown stopped the broker.
    final_cause: Option<String>,
    /// Set if this boot ends at once, to be repeated with other kernel arguments.
    handed_over: Option<Vec<String>>,
    writing_since: Option<Instant>,
    write_error: Option<String>,
}

/// What a boot leaves to the next one. As text it has a line for each field, an empty line, and the log.
#[derive(Clone, Debug, Default, PartialEq)]
struct Saved {
    /// The version, the slot and the time of the write.
    title: String,
    has_shut_down: bool,
    /// Set during a trial.
    cause: Option<String>,
    /// Those that the next boot reports in place of this one.
    rollbacks: Vec<String>,
    lines: Vec<String>,
}

/// The boot disk's area, between the reading of the old log and the first write.
pub struct Loaded(Result<Area, String>);

struct Writer {
    area: Area,
    store: Arc<Store>,
    /// Set during a trial.
    cause: Option<String>,
}

struct Budget {
    writes: u32,
    refilled: Instant,
}

/// Call it before this boot reports a rollback.
pub fn load(partition: Result<String, String>) -> Loaded {
    let opened = partition.and_then(|path| Area::open(path.as_str().into()).context(&path));
    let previous = opened.as_ref().ok().and_then(|(_, text)| text.as_deref()).map(Saved::parse);
    let panic = panic::take();
    let cause = explain(previous.as_ref(), panic::headline(&panic));
    *lock(&STATE) = State { previous, panic, cause, ..State::default() };
    Loaded(opened.map(|(area, _)| area))
}

impl Loaded {
    pub fn start_saving(self, store: &Arc<Store>) {
        let state = lock(&STATE);
        let rollbacks = state.previous.as_ref().map_or_default(|saved| saved.rollbacks.clone());
        let headline = panic::headline(&state.panic);
        drop(state);
        headline
            .into_iter()
            .for_each(|it| say!("warning: the previous boot ended with a kernel panic: {it}"));
        rollbacks.into_iter().for_each(|message| store.report_rollback(message));
        match self.0 {
            Ok(area) => {
                *lock(&WRITER) = Some(Writer { area, store: store.clone(), cause: None });
                std::thread::spawn(keep_saving);
            }
            Err(error) => say!("warning: the log is not kept across reboots: {error}"),
        }
    }
}

/// What went wrong in the previous boot, if that was a trial or has panicked. It is returned once.
pub fn take_cause() -> Option<String> {
    lock(&STATE).cause.take()
}

/// Passes these rollbacks, and the log that explains them, on to the next boot.
pub fn hand_over(rollbacks: Vec<String>) {
    lock(&STATE).handed_over = Some(rollbacks);
}

/// Call it before a shutdown stops the broker, since that is not why a trial has failed.
pub fn freeze_cause() {
    let cause = status::cause_of_failure();
    lock(&STATE).final_cause = Some(cause);
}

/// Saves the log for the last time.
pub fn close() {
    let _ = job::run("log", CLOSE_TIMEOUT, || {
        lock(&WRITER).take().into_iter().for_each(|mut writer| writer.save(true));
        Ok(())
    });
}

/// Why the boot disk does not take the log.
pub fn write_error() -> Option<String> {
    let state = lock(&STATE);
    let is_hung = state.writing_since.is_some_and(|since| since.elapsed() > WRITE_TIMEOUT);
    is_hung.then(|| "it does not respond".into()).or_else(|| state.write_error.clone())
}

/// A line for `status`.
pub fn describe() -> Vec<String> {
    lock(&STATE).ending().map(|ending| format!("previous boot: {ending}")).into_iter().collect()
}

/// The output of `logs --previous`.
pub fn text() -> Result<String, String> {
    let state = lock(&STATE);
    let ending = state.ending().ok_or("the boot disk has no log of an earlier boot")?;
    let mut lines = Vec::new();
    if let Some(saved) = &state.previous {
        lines.push(format!("--- the end of the log of {} ---", saved.title));
        lines.extend_from_slice(&saved.lines);
    }
    if !state.panic.is_empty() {
        lines.push("--- the kernel's last messages ---".into());
        lines.extend_from_slice(&state.panic);
    }
    drop(state);
    lines.push(format!("--- that boot {ending} ---\n"));
    Ok(super::redact(&lines.join("\n")))
}

/// A trial may panic before it has saved anything.
fn explain(previous: Option<&Saved>, panic: Option<String>) -> Option<String> {
    if let Some(headline) = panic {
        return Some(format!("the previous boot ended with a kernel panic: {headline}"));
    }
    let Saved { cause, has_shut_down, .. } = previous?;
    cause.as_ref().map(|cause| match has_shut_down {
        true => format!("in the trial, {cause}"),
        false => format!("the trial ended with a reset or a power failure; until then, {cause}"),
    })
}

fn keep_saving() {
    let mut budget = Budget { writes: BURST, refilled: Instant::now() };
    let mut next = 0;
    let mut has_changed = false;
    loop {
        let mut writer = lock(&WRITER);
        let Some(open) = writer.as_mut() else { return };
        has_changed |= open.update_cause();
        let log = super::lock();
        let worst = log.since(next).map(|(_, record)| record.priority & 7).min();
        let end = log.end();
        drop(log);
        let is_urgent = has_changed || worst.is_some_and(|severity| severity <= 4);
        let is_due = has_changed || worst.is_some() || write_error().is_some();
        if is_due && budget.spend(Instant::now(), is_urgent) {
            open.save(false);
            next = end;
            has_changed = false;
        }
        drop(writer);
        std::thread::sleep(INTERVAL);
    }
}

impl State {
    fn ending(&self) -> Option<String> {
        if let Some(headline) = panic::headline(&self.panic) {
            return Some(format!("ended with a kernel panic: {headline}"));
        }
        let has_reset = |name: &String| {
            read(format!("/sys/class/watchdog/{name}/bootstatus"))
                .parse()
                .is_ok_and(|it: u32| it & WATCHDOG_RESET != 0)
        };
        let ending = match self.previous.as_ref()?.has_shut_down {
            true => "ended with a shutdown",
            false if names("/sys/class/watchdog").iter().any(has_reset) => {
                "ended with a reset by the watchdog"
            }
            false => "ended without a shutdown: by a power failure, a reset, or a panic that left no record",
        };
        Some(ending.into())
    }
}

impl Writer {
    /// Returns whether it has changed.
    fn update_cause(&mut self) -> bool {
        let is_on_trial = self.store.is_on_trial() || self.store.state().is_fetched_on_trial;
        let frozen = lock(&STATE).final_cause.clone();
        let cause = is_on_trial.then(|| super::redact(&frozen.unwrap_or_else(status::cause_of_failure)));
        std::mem::replace(&mut self.cause, cause) != self.cause
    }

    fn save(&mut self, has_shut_down: bool) {
        self.update_cause();
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as i64;
        let now = chrono::DateTime::from_timestamp(now, 0).unwrap_or_default();
        let title = format!("{}, slot {}, saved at {now:?}", self.store.version(), self.store.slot);
        let mut saved = Saved { title, has_shut_down, cause: self.cause.clone(), ..Saved::default() };
        let mut state = lock(&STATE);
        if let Some(rollbacks) = state.handed_over.clone() {
            if let Some(previous) = state.previous.as_ref().filter(|_| !rollbacks.is_empty()) {
                saved.lines = [&previous.lines[..], &state.panic].concat();
            }
            saved.cause = None;
            saved.rollbacks = rollbacks;
        }
        state.writing_since = Some(Instant::now());
        drop(state);
        saved.lines.extend(super::tail(area::TEXT_BYTES_MAX));
        let error = self.area.write(&saved.text(area::TEXT_BYTES_MAX)).err().map(|error| error.to_string());
        let mut state = lock(&STATE);
        state.writing_since = None;
        let was_failing = std::mem::replace(&mut state.write_error, error.clone()).is_some();
        drop(state);
        if let (Some(error), false) = (error, was_failing) {
            say!("warning: the log cannot be saved on the boot disk: {error}");
        }
    }
}

impl Budget {
    fn spend(&mut self, now: Instant, is_urgent: bool) -> bool {
        let earned = ((now - self.refilled).as_secs() / REFILL_INTERVAL.as_secs()).min(BURST.into()) as u32;
        if earned > 0 {
            self.writes = BURST.min(self.writes + earned);
            self.refilled = now;
        }
        let may_write = earned > 0 || self.writes > if is_urgent { 0 } else { BURST / 2 };
        self.writes -= u32::from(may_write);
        may_write
    }
}

impl Saved {
    /// The oldest lines give way.
    fn text(&self, size_bytes_max: usize) -> String {
        let field = |name: &str, value: &str| {
            format!(
                "{name} {}\n",
                value[..value.floor_char_boundary(super::LINE_BYTES_MAX)].replace('\n', " ")
            )
        };
        let mut text = field("title", &self.title) + &field("shutdown", &self.has_shut_down.to_string());
        text.extend(self.cause.iter().map(|cause| field("cause", cause)));
        text.extend(self.rollbacks.iter().take(8).map(|message| field("rollback", message)));
        text.push('\n');
        let mut size_bytes = text.len();
        let fits = |line: &&String| {
            size_bytes += line.len() + 1;
            size_bytes <= size_bytes_max
        };
        let count = self.lines.iter().rev().take_while(fits).count();
        text.extend(self.lines[self.lines.len() - count..].iter().flat_map(|line| [line, "\n"]));
        text
    }

    fn parse(text: &str) -> Saved {
        let (head, lines) = text.split_once("\n\n").unwrap_or((text, ""));
        let mut saved = Saved { lines: lines.lines().map(String::from).collect(), ..Saved::default() };
        for (name, value) in head.lines().filter_map(|line| line.split_once(' ')) {
            match name {
                "title" => saved.title = value.into(),
                "shutdown" => saved.has_shut_down = value == "true",
                "cause" => saved.cause = Some(value.into()),
                "rollback" => saved.rollbacks.push(value.into()),
                _ => {}
            }
        }
        saved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_and_newest_lines_survive_a_flood_of_lines() {
        let saved = Saved {
            title: "v1, slot b".into(),
            has_shut_down: true,
            cause: Some("cannot bind".into()),
            rollbacks: vec!["a".into(), "b".into()],
            lines: (0..1000)
                .map(|number| number.to_string())
                .chain([String::new(), "cause x".into()])
                .collect(),
        };
        assert_eq!(Saved::parse(&saved.text(usize::MAX)), saved);
        let lines = saved.lines[997..].to_vec();
        assert_eq!(Saved::parse(&saved.text(96)), Saved { lines, ..saved });
    }

    #[test]
    fn saved_log_of_0_3_0_is_read_from_its_place_on_the_boot_disk() {
        let folder = it::folder::Folder::new("appliance");
        let slot = include_str!("../../tests/data/0.3.0/saved-log");
        let partition = "g".repeat(990 * 512) + slot + &"\0".repeat((512 << 10) - slot.len());
        let text = Area::open(folder.file("bios", &partition)).unwrap().1.unwrap();
        let expected = Saved {
            title: "corelog 0.3.0, slot b".into(),
            has_shut_down: true,
            cause: Some("the broker is not ready".into()),
            rollbacks: vec!["the applied config was rolled back".into()],
            lines: vec!["ready at 192.0.2.11".into()],
        };
        assert_eq!(Saved::parse(&text), expected);
    }

    #[test]
    fn rollback_is_explained_by_a_trial_or_a_panic_and_not_by_an_ordinary_boot() {
        let trial = |has_shut_down| Saved { has_shut_down, cause: Some("x".into()), ..Saved::default() };
        assert_eq!(explain(Some(&Saved::default()), None), None);
        assert_eq!(explain(Some(&trial(true)), None).unwrap(), "in the trial, x");
        assert!(explain(Some(&trial(false)), None).unwrap().ends_with("power failure; until then, x"));
        for previous in [None, Some(&trial(false))] {
            assert!(explain(previous, Some("y".into())).unwrap().ends_with("kernel panic: y"));
        }
    }

    #[test]
    fn endless_log_is_saved_every_two_minutes_and_a_warning_still_at_once() {
        let start = Instant::now();
        let mut budget = Budget { writes: BURST, refilled: start };
        let ticks = |hour: u32| (hour * 1800..(hour + 1) * 1800).map(move |tick| start + INTERVAL * tick);
        let mut count = |hour, is_urgent| ticks(hour).filter(|now| budget.spend(*now, is_urgent)).count();
        assert_eq!([count(0, false), count(1, false), count(2, true), count(3, true)], [59, 30, 60, 30]);
    }

    #[test]
    fn flood_of_warnings_delays_later_lines_by_two_minutes_and_quiet_hours_restore_the_burst() {
        let start = Instant::now();
        let mut budget = Budget { writes: 0, refilled: start };
        assert_eq!([INTERVAL, REFILL_INTERVAL].map(|wait| budget.spend(start + wait, false)), [false, true]);
        let later = start + Duration::from_hours(24);
        assert_eq!((0..100).filter(|_| budget.spend(later, true)).count(), BURST as usize);
    }
}
