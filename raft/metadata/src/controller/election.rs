//! Builds a PartitionChangeRecord: computes the leader, ISR and ELR from a partition's target state.
//!
//! It implements the rules of leader election and of eligible leader replicas (KIP-966), of recovery after
//! unclean elections (KIP-704) and of finishing a reassignment (KIP-455). It sees no other partition, no
//! broker state beyond one predicate, and writes nothing itself.
//!
//! Invariants of the result: a leader comes from the target ISR, or with an empty target ISR from the target
//! ELR, unless the election is unclean; then the ISR is the leader alone. A reassignment that can finish
//! does.

use crate::features::MetadataVersion;
use crate::topics::{LeaderRecovery, Partition, PartitionChange, directory};
use protocol::{BrokerId, PartitionIndex, Uuid};
use raft::bugs;
use std::collections::BTreeMap;

/// The election type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Election {
    /// Elects the preferred replica if it is eligible, and otherwise behaves like `Online`.
    Preferred,
    /// Keeps the current leader if it is eligible, and otherwise elects the first eligible replica.
    Online,
    /// Like `Online`, but if no replica is eligible, elects the first live replica even if it is out of sync.
    Unclean,
}

/// The target state of a partition. Fields default to the current state.
pub(crate) struct Target<'a> {
    partition: &'a Partition,
    topic: Uuid,
    index: PartitionIndex,
    level: MetadataVersion,
    /// The smaller of the topic's `min.insync.replicas` and its replication factor.
    min_isr: usize,
    elr_enabled: bool,
    /// Whether a replica's broker is alive and its log dir is online.
    acceptable: &'a dyn Fn(BrokerId) -> bool,
    /// Chooses the log dir for a replica that has none yet.
    default_dir: &'a dyn Fn(BrokerId) -> Uuid,
    directories: BTreeMap<BrokerId, Uuid>,
    pub(crate) election: Election,
    pub(crate) isr: Vec<BrokerId>,
    pub(crate) replicas: Vec<BrokerId>,
    pub(crate) removing: Vec<BrokerId>,
    pub(crate) adding: Vec<BrokerId>,
    pub(crate) recovery: LeaderRecovery,
    /// A broker that restarted after an unclean shutdown and may have lost data.
    pub(crate) unclean_shutdown: Option<BrokerId>,
    elr: Vec<BrokerId>,
}

/// The election settings shared by all partitions of a topic.
#[derive(Clone, Copy)]
pub(crate) struct Rules<'a> {
    pub(crate) level: MetadataVersion,
    pub(crate) min_isr: usize,
    pub(crate) elr_enabled: bool,
    pub(crate) default_dir: &'a dyn Fn(BrokerId) -> Uuid,
}

impl<'a> Target<'a> {
    pub(crate) fn of(
        topic: Uuid,
        index: PartitionIndex,
        partition: &'a Partition,
        rules: Rules<'a>,
        acceptable: &'a dyn Fn(BrokerId) -> bool,
    ) -> Self {
        Self {
            partition,
            topic,
            index,
            level: rules.level,
            min_isr: rules.min_isr,
            elr_enabled: rules.elr_enabled,
            acceptable,
            default_dir: rules.default_dir,
            directories: partition
                .replicas
                .iter()
                .copied()
                .zip(partition.directories.iter().copied())
                .collect(),
            election: Election::Online,
            isr: partition.isr.clone(),
            replicas: partition.replicas.clone(),
            removing: partition.removing.clone(),
            adding: partition.adding.clone(),
            recovery: partition.recovery,
            unclean_shutdown: None,
            elr: partition.elr.clone(),
        }
    }

    pub(crate) fn set_directory(&mut self, replica: BrokerId, dir: Uuid) {
        self.directories.insert(replica, dir);
    }

    /// Returns the change that reaches the target state, or `None` if nothing changes.
    pub(crate) fn build(mut self) -> Option<PartitionChange> {
        let mut change = PartitionChange::of(self.topic, self.index);
        self.maybe_complete_reassignment();
        self.populate_elr();
        self.elect(&mut change);
        // Bump the leader epoch, so that a removed replica cannot keep fetching.
        if change.leader.is_none() && !self.partition.replicas.iter().all(|r| self.replicas.contains(r)) {
            change.leader = Some(self.partition.leader);
        }
        let clean = change.isr.is_none();
        if !clean || !self.elr_enabled {
            self.elr.clear();
        }
        if self.elr != self.partition.elr {
            change.elr = Some(self.elr.clone());
        }
        if clean && (!self.isr.is_empty() || self.elr_enabled) && self.isr != self.partition.isr {
            change.isr = Some(self.isr.clone());
        }
        if self.level.bumps_leader_epoch_on_isr_shrink()
            && change.leader.is_none()
            && let Some(isr) = &change.isr
            && !self.partition.isr.iter().all(|r| isr.contains(r))
        {
            change.leader = Some(self.partition.leader);
        }
        self.update_last_known_leader(&mut change);
        self.set_assignment(&mut change);
        if self.recovery != self.partition.recovery {
            change.recovery = Some(self.recovery);
        }
        (!change.is_nothing()).then_some(change)
    }

    /// Drops the removing replicas once all adding replicas are in the ISR.
    fn maybe_complete_reassignment(&mut self) {
        if self.removing.is_empty() && self.adding.is_empty() {
            return;
        }
        let kept = |from: &[BrokerId]| -> Vec<BrokerId> {
            from.iter().copied().filter(|r| !self.removing.contains(r)).collect()
        };
        let isr = kept(&self.isr);
        let replicas = kept(&self.replicas);
        // A later reassignment may remove a replica that an earlier one was still adding.
        let adding = kept(&self.adding);
        // If the replication factor shrinks, all remaining replicas must be in the ISR.
        let awaited = if self.adding.len() < self.removing.len() { &replicas } else { &adding };
        if isr.is_empty() || replicas.is_empty() || !awaited.iter().all(|r| isr.contains(r)) {
            return;
        }
        if !bugs::is_injected("KAFKA-9672") {
            self.isr = isr;
        }
        self.replicas = replicas;
        self.removing.clear();
        self.adding.clear();
    }

    /// Below `min_isr`, a replica that leaves the ISR joins the ELR unless it shut down uncleanly. Otherwise
    /// the ELR is cleared.
    fn populate_elr(&mut self) {
        if !self.elr_enabled {
            return;
        }
        // The cap is this partition's replica count after the change (KAFKA-21266).
        if self.isr.len() >= self.min_isr.min(self.replicas.len()) {
            self.elr.clear();
            return;
        }
        self.elr.extend(&self.partition.isr);
        // Replicas that a reassignment removes must leave the ELR too.
        let stays = |r: &BrokerId| {
            !self.isr.contains(r) && Some(*r) != self.unclean_shutdown && self.replicas.contains(r)
        };
        self.elr.retain(stays);
        self.elr.sort_unstable();
        self.elr.dedup();
    }

    fn may_lead(&self, replica: BrokerId) -> bool {
        let eligible = self.isr.contains(&replica) || (self.isr.is_empty() && self.elr.contains(&replica));
        eligible && (self.acceptable)(replica)
    }

    /// Whether the broker has a replica both before and after this change.
    fn keeps_replica(&self, id: BrokerId) -> bool {
        self.partition.replicas.contains(&id) && self.replicas.contains(&id)
    }

    /// Returns the new leader, and whether the election is unclean.
    fn leader(&self) -> (BrokerId, bool) {
        if self.election == Election::Preferred
            && let Some(&preferred) = self.replicas.first()
            && self.may_lead(preferred)
        {
            return (preferred, false);
        }
        if self.may_lead(self.partition.leader) {
            return (self.partition.leader, false);
        }
        if let Some(&replica) = self.replicas.iter().find(|r| self.may_lead(**r)) {
            return (replica, false);
        }
        // With an empty ISR and ELR, the last known leader most likely has the longest log.
        if self.elr_enabled
            && self.elr.is_empty()
            && self.isr.is_empty()
            && let [last] = self.partition.last_known_elr[..]
            && self.keeps_replica(last)
            && (self.acceptable)(last)
        {
            return (last, true);
        }
        if (self.election == Election::Unclean || bugs::is_injected("KAFKA-4623"))
            && let Some(&replica) = self.replicas.iter().find(|r| (self.acceptable)(**r))
        {
            return (replica, true);
        }
        (BrokerId::NONE, false)
    }

    fn elect(&mut self, change: &mut PartitionChange) {
        let (leader, unclean) = self.leader();
        if leader == self.partition.leader {
            return;
        }
        change.leader = Some(leader);
        if self.elr.contains(&leader) {
            self.isr = vec![leader];
            self.elr.retain(|r| *r != leader);
        } else if unclean {
            change.isr = Some(vec![leader]);
            if self.partition.recovery != LeaderRecovery::Recovering {
                change.recovery = Some(LeaderRecovery::Recovering);
            }
        }
    }

    fn update_last_known_leader(&self, change: &mut PartitionChange) {
        if !self.elr_enabled {
            return;
        }
        let last = self.partition.leader;
        let leads = match change.leader {
            Some(leader) => leader != BrokerId::NONE,
            None => last != BrokerId::NONE,
        };
        // The ISR may outlast the leader, if the log dirs of its other members are offline.
        let mut known = match last {
            _ if leads => Vec::new(),
            BrokerId::NONE => self.partition.last_known_elr.clone(),
            _ => vec![last],
        };
        // A removed replica deletes its log, and would be elected empty if it were added again.
        known.retain(|id| self.keeps_replica(*id));
        if known != self.partition.last_known_elr {
            change.last_known_elr = Some(known);
        }
    }

    fn set_assignment(&self, change: &mut PartitionChange) {
        if !self.replicas.is_empty() {
            if self.level.has_directory_assignment() {
                let dirs: Vec<Uuid> = self
                    .replicas
                    .iter()
                    .map(|r| self.directories.get(r).copied().unwrap_or_else(|| (self.default_dir)(*r)))
                    .collect();
                if dirs != self.partition.directories {
                    change.directories = Some(dirs);
                }
            }
            if self.replicas != self.partition.replicas {
                change.replicas = Some(self.replicas.clone());
            }
        }
        if self.removing != self.partition.removing {
            change.removing = Some(self.removing.clone());
        }
        if self.adding != self.partition.adding {
            change.adding = Some(self.adding.clone());
        }
    }
}

/// Builds a partition whose ISR is its active replicas. Returns `None` if no replica is active.
pub(crate) fn new_partition(
    replicas: Vec<BrokerId>,
    active: impl Fn(BrokerId) -> bool,
    level: MetadataVersion,
    default_dir: impl Fn(BrokerId) -> Uuid,
) -> Option<Partition> {
    let isr: Vec<BrokerId> = replicas.iter().copied().filter(|r| active(*r)).collect();
    let leader = *isr.first()?;
    let directories = if level.has_directory_assignment() {
        replicas.iter().map(|r| default_dir(*r)).collect()
    } else {
        vec![directory::MIGRATING; replicas.len()]
    };
    Some(Partition {
        directories,
        replicas,
        isr,
        removing: Vec::new(),
        adding: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader,
        leader_epoch: protocol::LeaderEpoch(0),
        partition_epoch: 0,
        recovery: LeaderRecovery::Recovered,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::LeaderEpoch;

    fn ids(list: &[i32]) -> Vec<BrokerId> {
        list.iter().copied().map(BrokerId).collect()
    }

    /// `leader | isr | elr | last known elr` of a partition with replicas 1, 2, 3.
    fn partition(text: &str) -> Partition {
        let parts: Vec<Vec<i32>> =
            text.split('|').map(|p| p.split_whitespace().map(|n| n.parse().unwrap()).collect()).collect();
        Partition {
            replicas: ids(&[1, 2, 3]),
            directories: vec![Uuid([9; 16]); 3],
            isr: ids(&parts[1]),
            removing: vec![],
            adding: vec![],
            elr: ids(&parts[2]),
            last_known_elr: ids(&parts[3]),
            leader: BrokerId(parts[0][0]),
            leader_epoch: LeaderEpoch(5),
            partition_epoch: 50,
            recovery: LeaderRecovery::Recovered,
        }
    }

    struct Case {
        alive: &'static [i32],
        min_isr: usize,
        elr: bool,
        election: Election,
        unclean_shutdown: Option<i32>,
    }

    const CASE: Case =
        Case { alive: &[1, 2, 3], min_isr: 2, elr: true, election: Election::Online, unclean_shutdown: None };

    /// Applies a target ISR and checks the resulting partition.
    fn check(before: &str, case: &Case, isr: &[i32], expected: &str) {
        let before = partition(before);
        let acceptable = |r: BrokerId| case.alive.contains(&r.0);
        let rules = Rules {
            level: MetadataVersion::LATEST,
            min_isr: case.min_isr,
            elr_enabled: case.elr,
            default_dir: &|_| directory::UNASSIGNED,
        };
        let mut target = Target::of(Uuid::ZERO, PartitionIndex(0), &before, rules, &acceptable);
        target.isr = ids(isr);
        target.election = case.election;
        target.unclean_shutdown = case.unclean_shutdown.map(BrokerId);
        let found = match target.build() {
            None => "nothing".to_owned(),
            Some(change) => {
                let p = before.merge(&change);
                let list = |l: &[BrokerId]| l.iter().map(|b| b.0.to_string()).collect::<Vec<_>>().join(" ");
                let recovering = if p.recovery == LeaderRecovery::Recovering { " recovering" } else { "" };
                format!(
                    "{}@{}|{}|{}|{}{recovering}",
                    p.leader,
                    p.leader_epoch,
                    list(&p.isr),
                    list(&p.elr),
                    list(&p.last_known_elr)
                )
            }
        };
        assert_eq!(found, expected);
    }

    #[test]
    fn the_first_isr_replica_replaces_a_lost_leader() {
        check("1|1 2 3||", &Case { alive: &[2, 3], ..CASE }, &[2, 3], "2@6|2 3||");
        check("1|1 3||", &Case { alive: &[2, 3], ..CASE }, &[3], "3@6|3|1|");
        check("2|1 2 3||", &CASE, &[1, 2, 3], "nothing");
        check("2|1 2 3||", &Case { election: Election::Preferred, ..CASE }, &[1, 2, 3], "1@6|1 2 3||");
    }

    #[test]
    fn replicas_leaving_below_min_isr_join_the_elr() {
        check("1|1 2 3||", &Case { alive: &[1], ..CASE }, &[1], "1@5|1|2 3|");
        check("1|1|2 3|", &Case { alive: &[2], ..CASE }, &[], "2@6|2|1 3|");
        check("1|1 2|3|", &CASE, &[1, 2], "1@5|1 2||");
        check("1|1|2 3|", &CASE, &[1, 2], "1@5|1 2||");
    }

    #[test]
    fn the_last_isr_member_becomes_the_last_known_leader() {
        // A single node writes these changes on shutdown and restart.
        check("1|1||", &Case { alive: &[], min_isr: 1, ..CASE }, &[], "-1@6||1|1");
        check("-1||1|1", &Case { alive: &[1], min_isr: 1, ..CASE }, &[], "1@6|1||");
        check("1|1||", &Case { alive: &[], elr: false, ..CASE }, &[], "-1@6|1||");
        check("-1|1||", &Case { alive: &[1], elr: false, ..CASE }, &[1], "1@6|1||");
    }

    #[test]
    fn the_last_known_leader_is_recorded_although_the_isr_outlasts_it() {
        check("1|1 2||", &Case { alive: &[], ..CASE }, &[2], "-1@6|2|1|1");
        check("-1|2|1|1", &Case { alive: &[], ..CASE }, &[], "-1@5||1 2|1");
        check("-1|2||1", &Case { alive: &[1], ..CASE }, &[2], "nothing");
        check("-1|2|1|1", &Case { alive: &[2], ..CASE }, &[2], "2@6|2|1|");
    }

    #[test]
    fn a_last_known_leader_that_a_reassignment_has_removed_is_forgotten() {
        check("-1|||4", &Case { alive: &[4], ..CASE }, &[], "-1@5|||");
    }

    #[test]
    fn the_last_known_leader_is_elected_as_recovering_after_an_unclean_shutdown() {
        let gone = Case { alive: &[], min_isr: 1, unclean_shutdown: Some(1), ..CASE };
        check("1|1||", &gone, &[], "-1@6|||1");
        check("-1|||1", &Case { alive: &[1], min_isr: 1, ..CASE }, &[], "1@6|1|| recovering");
        check("-1|||1", &Case { alive: &[2, 3], min_isr: 1, ..CASE }, &[], "nothing");
        check(
            "-1|||1",
            &Case { alive: &[2, 3], election: Election::Unclean, ..CASE },
            &[],
            "2@6|2|| recovering",
        );
    }

    #[test]
    fn a_reassignment_ends_when_all_added_replicas_are_in_sync() {
        let mut before = partition("3|3||");
        before.removing = ids(&[3]);
        before.adding = ids(&[1]);
        let acceptable = |_| true;
        let rules = Rules {
            level: MetadataVersion::LATEST,
            min_isr: 1,
            elr_enabled: true,
            default_dir: &|_| directory::UNASSIGNED,
        };
        let build = |isr: &[i32]| {
            let mut target = Target::of(Uuid::ZERO, PartitionIndex(0), &before, rules, &acceptable);
            target.isr = ids(isr);
            target.build()
        };
        let partly = build(&[3, 2]).unwrap();
        assert_eq!((partly.isr, partly.replicas, partly.leader), (Some(ids(&[3, 2])), None, None));
        // A retained replica that is offline blocks completion only if the replication factor shrinks.
        assert_eq!(build(&[3, 1]).unwrap().replicas, Some(ids(&[1, 2])));
        let shrinking = Partition { adding: Vec::new(), isr: ids(&[3, 1]), ..before.clone() };
        assert_eq!(Target::of(Uuid::ZERO, PartitionIndex(0), &shrinking, rules, &acceptable).build(), None);
        let undone = Partition { adding: ids(&[3]), isr: ids(&[3, 1]), ..before.clone() };
        let undone = Target::of(Uuid::ZERO, PartitionIndex(0), &undone, rules, &acceptable).build();
        assert_eq!(undone.unwrap().replicas, Some(ids(&[1, 2])));
        let done = build(&[3, 1, 2]).unwrap();
        assert_eq!(done.replicas, Some(ids(&[1, 2])));
        assert_eq!(done.isr, Some(ids(&[1, 2])));
        assert_eq!(done.leader, Some(BrokerId(1)));
        assert_eq!((done.removing, done.adding), (Some(vec![]), Some(vec![])));
        assert_eq!(done.directories.unwrap().len(), 2);
    }
}
