//! The lease that lets one driver write at a time.
//!
//! Configs have no compare-and-set, but every broker applies them in the order of the metadata log. So of two
//! drivers that each write a claim and read it back, at least one sees the other's. A heartbeat follows each
//! round of writes: a broker that shows it shows those writes too. Expiry compares no clocks: a driver evicts
//! another whose heartbeat it has seen unchanged for `EXPIRY_MS`.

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

#[derive(Debug, Default)]
pub(super) struct Lease {
    name: String,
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
    pub(super) fn new(name: &str) -> Self {
        Self { name: name.replace(|c: char| !c.is_ascii_alphanumeric(), "-"), ..Self::default() }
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

    /// With `is_forced`, every other driver counts as expired.
    pub(super) fn check(
        &mut self,
        admin: &mut dyn Admin,
        record: &Record,
        is_forced: bool,
        now_ms: u64,
    ) -> Result<Claim, Exception> {
        let rival = self.watch_others(record, if is_forced { 0 } else { EXPIRY_MS }, now_ms);
        let own = record.drivers.get(&self.name).cloned().unwrap_or_default();
        self.stored.extend(&own);
        let (is_claimed, is_current) = (own.contains(&CLAIM), own.contains(&self.beat));
        match (self.role, rival) {
            (Role::Holder, _) if !is_claimed => self.release(admin).map(|()| Claim::Lost),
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
        (self.role, self.renewed_ms) = (Role::Claimant, now_ms);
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
        (self.stored, self.renewed_ms) = (kept, now_ms);
        Ok(())
    }

    pub(super) fn release(&mut self, admin: &mut dyn Admin) -> Result<(), Exception> {
        self.role = Role::Observer;
        record::write(admin, self.stored.iter().map(|beat| self.entry(*beat).delete()))?;
        self.stored.clear();
        Ok(())
    }

    fn entry(&self, beat: u64) -> Entry {
        Entry::Driver(self.name.clone(), beat)
    }

    /// Returns the lowest name of the other drivers that have not expired.
    fn watch_others(&mut self, record: &Record, expiry_ms: u64, now_ms: u64) -> Option<String> {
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
