//! The state of the two root slots and of new configs, in the environment block that `grub.cfg` reads. Pure.
//!
//! Invariants:
//! - `active` changes only to a slot that is running, and an update is never written to it;
//! - GRUB clears `next` before it boots that slot, so any reset during a trial returns to `active`;
//! - the variables fit into the block's first sector, so a write cannot be torn.

use crate::identity::Identity;
use std::fmt;

const HEADER: &str = "# GRUB Environment Block\n";
const BLOCK_SIZE: usize = 1024;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Slot {
    #[default]
    A,
    B,
}

impl Slot {
    pub fn parse(text: &str) -> Option<Slot> {
        match text {
            "a" => Some(Slot::A),
            "b" => Some(Slot::B),
            _ => None,
        }
    }

    pub fn other(self) -> Slot {
        if self == Slot::A { Slot::B } else { Slot::A }
    }

    pub fn partition(self) -> u32 {
        if self == Slot::A { 4 } else { 5 }
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Slot::A { "a" } else { "b" })
    }
}

/// How far a config file from `corelog appliance apply` has come.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Step {
    /// The next boot tries it.
    Staged,
    /// The next boot rolls it back.
    Trial,
    /// It is being copied over the config file.
    Confirmed,
}

impl Step {
    fn key(self) -> &'static str {
        match self {
            Step::Staged => "config_staged",
            Step::Trial => "config_trial",
            Step::Confirmed => "config_confirmed",
        }
    }
}

/// GRUB also counts its `attempts` to boot `active`. Writing this state resets them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    pub active: Slot,
    /// The other slot, while it holds a system that has been active. GRUB boots it when `active` fails three
    /// times.
    pub spare: Option<Slot>,
    /// The slot that GRUB boots once.
    pub next: Option<Slot>,
    /// The slot with an update whose outcome has not been reported.
    pub trial: Option<Slot>,
    /// That update came over the management port, which must therefore work under it.
    pub is_trial_remote: bool,
    /// Other nodes reboot at the same time, so the broker may exit for want of a quorum.
    pub is_trial_shared: bool,
    /// The slot to which `rollback` has returned, so that repeating the command does not undo it.
    pub returned: Option<Slot>,
    /// The id of the update that was taken from an attached disk, so that it is tried only once.
    pub attached: Option<String>,
    /// With the id of the file.
    pub applied: Option<(Step, String)>,
    /// The id of the last good config from the config server.
    pub fetched: Option<String>,
    /// A newer config from the server is on trial, so the next boot uses the last good one.
    pub is_fetched_on_trial: bool,
    pub identity: Option<Identity>,
}

impl State {
    pub fn parse(block: &str) -> State {
        let get = |key: &str| block.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        let slot = |key: &str| get(key).and_then(Slot::parse);
        let id = |key: &str| get(key).filter(|id| id.len() == 64).map(String::from);
        let steps = [Step::Staged, Step::Trial, Step::Confirmed];
        State {
            active: slot("active").unwrap_or_default(),
            spare: slot("spare"),
            next: slot("next"),
            trial: slot("trial"),
            is_trial_remote: get("remote").is_some(),
            is_trial_shared: get("shared").is_some(),
            returned: slot("returned"),
            attached: id("attached"),
            applied: steps.into_iter().find_map(|step| Some((step, id(step.key())?))),
            fetched: id("fetched"),
            is_fetched_on_trial: get("fetched_trial").is_some(),
            identity: get("node").and_then(Identity::parse),
        }
    }

    pub fn block(&self) -> String {
        let mut text = format!("{HEADER}active={}\n", self.active);
        let slots = [self.spare, self.next, self.trial, self.returned];
        for (key, slot) in ["spare", "next", "trial", "returned"].into_iter().zip(slots) {
            if let Some(slot) = slot {
                text += &format!("{key}={slot}\n");
            }
        }
        if self.is_trial_remote && self.trial.is_some() {
            text += "remote=1\n";
        }
        if self.is_trial_shared && self.trial.is_some() {
            text += "shared=1\n";
        }
        if let Some(id) = &self.attached {
            text += &format!("attached={id}\n");
        }
        if let Some((step, id)) = &self.applied {
            text += &format!("{}={id}\n", step.key());
        }
        if let Some(id) = &self.fetched {
            text += &format!("fetched={id}\n");
        }
        if self.is_fetched_on_trial {
            text += "fetched_trial=1\n";
        }
        if let Some(identity) = &self.identity {
            text += &format!("node={identity}\n");
        }
        format!("{text:#<BLOCK_SIZE$}")
    }

    /// Records a boot that is not a trial. Returns a message if it is a fallback.
    pub fn on_boot(&mut self, booted: Slot) -> Option<String> {
        let untried = self.next.take();
        let trial = self.trial.take();
        if booted != self.active {
            self.active = booted;
            self.spare = None;
            return Some(format!("slot {} does not boot; fell back to slot {booted}", booted.other()));
        }
        if let Some(slot) = untried {
            return Some(format!(
                "the update in slot {slot} was not tried: the boot loader cannot write to the boot disk"
            ));
        }
        trial.map(|slot| format!("the update in slot {slot} failed; fell back to slot {booted}"))
    }

    /// The state must be saved before the inactive slot is overwritten.
    pub fn begin_install(&mut self) {
        self.spare = None;
        self.next = None;
        self.trial = None;
        self.is_trial_remote = false;
        self.is_trial_shared = false;
        self.returned = self.returned.filter(|slot| *slot == self.active);
    }

    pub fn finish_install(&mut self) {
        self.next = Some(self.active.other());
        self.trial = self.next;
    }

    pub fn commit(&mut self, booted: Slot) {
        self.active = booted;
        self.spare = Some(booted.other());
        self.next = None;
        self.trial = None;
        self.returned = self.returned.filter(|slot| *slot == booted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn installed() -> State {
        let mut state = State { spare: Some(Slot::B), attached: Some("0".repeat(64)), ..State::default() };
        state.applied = Some((Step::Confirmed, "1".repeat(64)));
        state.fetched = Some("2".repeat(64));
        state.is_fetched_on_trial = true;
        state.begin_install();
        assert_eq!(state.spare, None, "a half-written slot is no fallback");
        state.finish_install();
        state.is_trial_remote = true;
        state.is_trial_shared = true;
        state.returned = Some(Slot::B);
        state.identity = Identity::parse(&format!("{}:{}:cluster", i32::MAX, "A".repeat(36)));
        state
    }

    #[test]
    fn block_round_trips_within_one_sector() {
        let block = installed().block();
        assert_eq!(State::parse(&block), installed());
        assert_eq!(block.len(), BLOCK_SIZE);
        assert!(block.trim_end_matches('#').len() < 450, "GRUB adds its attempts");
        assert_eq!(State::parse("active=c\nnext=\n\0"), State::default());
    }

    #[test]
    fn failed_update_is_reported_once_and_its_slot_is_not_kept_as_the_spare() {
        let mut state = State { next: None, ..installed() };
        assert_eq!(state.on_boot(Slot::A).unwrap(), "the update in slot b failed; fell back to slot a");
        assert_eq!((state.active, state.spare, state.next), (Slot::A, None, None));
        assert_eq!(state.on_boot(Slot::A), None);
    }

    #[test]
    fn committed_update_keeps_the_old_slot_as_the_spare() {
        let mut state = installed();
        state.commit(Slot::B);
        assert_eq!(state.on_boot(Slot::B), None);
        assert_eq!((state.active, state.spare), (Slot::B, Some(Slot::A)));
        assert_eq!(state.on_boot(Slot::A).unwrap(), "slot b does not boot; fell back to slot a");
        assert_eq!((state.active, state.spare), (Slot::A, None));
    }

    #[test]
    fn update_is_not_blamed_if_grub_could_not_clear_next() {
        assert!(installed().on_boot(Slot::A).unwrap().contains("was not tried"));
    }
}
