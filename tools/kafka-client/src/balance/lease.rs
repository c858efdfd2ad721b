//! The lease that lets one driver write at a time.
//!
//! Configs have no compare-and-set, but every broker applies them in the order of the metadata log. So of two
//! drivers that each write a claim and read it back, at least one sees the other's. A heartbeat follows each
//! round of writes: a broker that shows it shows those writes too. Expiry compares no clocks: a driver evicts
//! another whose heartbeat it has seen unchanged for `EXPIRY_MS`.
//!
//! A decommission claims the lease even while a balance holds it, and the balance then releases it.

use super::admin::{Admin, Change};
use super::record::{self, Entry, Record};
use crate::failure::Exception;
use std::collections::{BTreeMap, BTreeSet};

const EXPIRY_MS: u64 = 30_000;
const RENEWAL_MS: u64 = 5_000;
/// The beat that stands for the claim. A heartbeat does not set it, so it cannot undo an eviction.
const CLAIM: u64 = 0;
/// A claim skips the beats that a crashed driver of the same name may have written and a stale read lacks.
const CLAIM_GAP: u64 = 1_000_000;
/// Begins the name of a decommission's driver. It sorts first, so that its claim wins.
const URGENT: &str = "0-decommission-";
/// Until then, a heartbeat that seems new may be an old one that a lagging broker shows late.
const CATCH_UP_MS: u64 = 3_000;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Priority {
    /// Releases the lease for an urgent claim.
    #[default]
    Low,
    Urgent,
    /// Every other driver counts as expired.
    Forced,
}

#[derive(Debug, Default)]
pub(super) struct Lease {
    name: String,
    priority: Priority,
    role: Role,
    /// Reads are stale until they show this beat.
    beat: u64,
    renewed_ms: u64,
    /// The beats of this driver that may be in the record.
    stored: BTreeSet<u64>,
    /// The beats of each other driver, and when they were first seen.
    others: BTreeMap<String, (BTreeSet<u64>, u64)>,
    /// Deletes the entries of the expired drivers.
    evictions: Vec<Change>,
    first_check_ms: Option<u64>,
    /// Another driver has renewed or released its claim, and none has expired since.
    has_live_rival: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Role {
    #[default]
    Observer,
    Claimant,
    Holder,
}

pub(super) enum Claim {
    Free,
    /// The record does not show this driver's last write yet.
    Pending,
    Held,
    Taken(String),
    Lost,
}

impl Lease {
    pub(super) fn new(name: &str, priority: Priority) -> Self {
        let prefix = if priority == Priority::Urgent { URGENT } else { "" };
        let name = prefix.to_owned() + &name.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        Self { name, priority, ..Self::default() }
    }

    pub(super) fn has_live_rival(&self) -> bool {
        self.has_live_rival
    }

    /// Asks a holder of lower priority to release the lease.
    pub(super) fn request(
        &mut self,
        admin: &mut dyn Admin,
        holder: &str,
        now_ms: u64,
    ) -> Result<(), Exception> {
        match self.role {
            _ if holder.starts_with(URGENT) || *self.name > *holder => Ok(()),
            Role::Observer => self.claim(admin, now_ms),
            _ => self.maybe_renew(admin, now_ms),
        }
    }

    pub(super) fn is_held(&self) -> bool {
        self.role == Role::Holder
    }

    /// Whether a crashed driver's entries are left, also under this driver's name. Only a read that shows a
    /// new claim is sure to show that driver's last writes.
    pub(super) fn must_evict(&self) -> bool {
        let has_predecessor = self.beat == CLAIM && !self.stored.is_empty();
        !self.is_held() && (has_predecessor || !self.evictions.is_empty())
    }

    pub(super) fn check(
        &mut self,
        admin: &mut dyn Admin,
        record: &Record,
        now_ms: u64,
    ) -> Result<Claim, Exception> {
        let is_forced = self.priority == Priority::Forced;
        let rival = self.watch_others(record, if is_forced { 0 } else { EXPIRY_MS }, now_ms);
        let own = record.drivers.get(&self.name).cloned().unwrap_or_default();
        self.stored.extend(&own);
        let is_claimed = own.contains(&CLAIM);
        let is_current = own.contains(&self.beat);
        match (self.role, rival) {
            (Role::Holder, _) if !is_claimed => self.release(admin).map(|()| Claim::Lost),
            (Role::Holder, Some(rival)) if self.yields_to(&rival, record) => {
                self.release(admin).map(|()| Claim::Taken(rival))
            }
            (Role::Holder, _) if is_current => Ok(Claim::Held),
            (Role::Holder, _) => self.heartbeat(admin, now_ms).map(|()| Claim::Pending),
            (Role::Observer, None) => Ok(Claim::Free),
            // Of two claimants, the one with the lower name keeps its claim.
            (Role::Claimant, Some(rival)) if self.name < rival => Ok(Claim::Taken(rival)),
            (_, Some(rival)) => self.release(admin).map(|()| Claim::Taken(rival)),
            (Role::Claimant, None) if is_claimed && is_current && self.others.is_empty() => {
                self.role = Role::Holder;
                Ok(Claim::Held)
            }
            (Role::Claimant, None) => self.claim(admin, now_ms).map(|()| Claim::Pending),
        }
    }

    pub(super) fn claim(&mut self, admin: &mut dyn Admin, now_ms: u64) -> Result<(), Exception> {
        if self.role == Role::Observer {
            self.beat = self.beat.max(self.stored.last().copied().unwrap_or(0)).saturating_add(CLAIM_GAP);
        }
        self.role = Role::Claimant;
        self.renewed_ms = now_ms;
        self.stored.extend([CLAIM, self.beat]);
        let own = [CLAIM, self.beat].map(|beat| self.entry(beat).set());
        record::write(admin, self.evictions.iter().cloned().chain(own))
    }

    /// Whether the lease is still held after the reads of this step, which may have been slow.
    pub(super) fn begin_writes(&mut self, admin: &mut dyn Admin) -> Result<bool, Exception> {
        self.beat = self.beat.saturating_add(1);
        Ok(Record::read(admin)?.drivers.get(&self.name).is_some_and(|beats| beats.contains(&CLAIM)))
    }

    pub(super) fn maybe_renew(&mut self, admin: &mut dyn Admin, now_ms: u64) -> Result<(), Exception> {
        if now_ms.saturating_sub(self.renewed_ms) < RENEWAL_MS {
            return Ok(());
        }
        self.beat = self.beat.saturating_add(1);
        self.heartbeat(admin, now_ms)
    }

    pub(super) fn heartbeat(&mut self, admin: &mut dyn Admin, now_ms: u64) -> Result<(), Exception> {
        let kept = BTreeSet::from([CLAIM, self.beat]);
        self.stored.insert(self.beat);
        let old = self.stored.difference(&kept).map(|beat| self.entry(*beat).delete());
        record::write(admin, old.chain([self.entry(self.beat).set()]))?;
        self.stored = kept;
        self.renewed_ms = now_ms;
        Ok(())
    }

    pub(super) fn release(&mut self, admin: &mut dyn Admin) -> Result<(), Exception> {
        self.role = Role::Observer;
        record::write(admin, self.stored.iter().map(|beat| self.entry(*beat).delete()))?;
        self.stored.clear();
        Ok(())
    }

    fn yields_to(&self, rival: &str, record: &Record) -> bool {
        self.priority == Priority::Low && rival.starts_with(URGENT) && record.drivers[rival].contains(&CLAIM)
    }

    fn entry(&self, beat: u64) -> Entry {
        Entry::Driver(self.name.clone(), beat)
    }

    /// Returns the lowest name of the other drivers that have not expired.
    fn watch_others(&mut self, record: &Record, expiry_ms: u64, now_ms: u64) -> Option<String> {
        let is_caught_up = now_ms.saturating_sub(*self.first_check_ms.get_or_insert(now_ms)) >= CATCH_UP_MS;
        let is_alive = |(name, (beats, _)): (&String, &(BTreeSet<u64>, u64))| {
            record.drivers.get(name).is_none_or(|now| is_caught_up && now != beats)
        };
        self.has_live_rival =
            self.evictions.is_empty() && (self.has_live_rival || self.others.iter().any(is_alive));
        self.others.retain(|name, (beats, _)| record.drivers.get(name) == Some(beats));
        self.evictions.clear();
        let mut rival = None;
        for (name, beats) in record.drivers.iter().filter(|(name, _)| **name != self.name) {
            let (_, since_ms) = self.others.entry(name.clone()).or_insert_with(|| (beats.clone(), now_ms));
            if now_ms.saturating_sub(*since_ms) >= expiry_ms {
                self.evictions.extend(beats.iter().map(|beat| Entry::Driver(name.clone(), *beat).delete()));
            } else if rival.is_none() {
                rival = Some(name.clone());
            }
        }
        rival
    }
}
