//! The `sticky` assignor of streams groups. Its targets need not equal Kafka's: they are stored, and either broker starts from them.
//!
//! Promises:
//! - every task is active on one member, and members differ by at most one in their active tasks of each subtopology;
//! - within that, a task stays where it is, or goes to a member that has its state;
//! - a stateful task has as many standbys as are configured and as there are other processes, each in another process, and with other
//!   values of the rack-aware tags where such a member exists;
//! - the same spec gives the same targets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::tasks::{Role, TaskId, Tasks};
use super::topology::Shape;

pub const NAME: &str = "sticky";

#[derive(Clone, PartialEq, Default, Debug)]
pub struct Spec {
    pub members: Vec<Member>,
    pub subtopologies: BTreeMap<Arc<str>, Shape>,
    /// `streams.num.standby.replicas`
    pub standbys_count: usize,
}

#[derive(Clone, PartialEq, Default, Debug)]
pub struct Member {
    pub id: String,
    pub instance_id: Option<String>,
    pub process_id: String,
    /// Its value for each of `streams.rack.aware.assignment.tags`.
    pub tags: Vec<Option<String>>,
    /// The previous target.
    pub target: Arc<Tasks>,
    /// The tasks for which it has reported local state, with their offsets.
    pub stored: Vec<(TaskId, i64)>,
}

/// One task, and the members that it goes to: the active one first.
struct Slot {
    task: TaskId,
    subtopology: usize,
    is_stateful: bool,
    previous_active: Option<usize>,
    /// Members that have its state, the best first.
    warm: Vec<usize>,
    holders: Vec<usize>,
}

/// Who may take one more active task. Each member gets `tasks / members` of a subtopology; the remainders are *extras*, spread evenly.
struct Quotas {
    /// For each subtopology, the share of every member and the extras that are left.
    shares: Vec<(usize, usize)>,
    /// By subtopology and member.
    taken: BTreeMap<(usize, usize), usize>,
    extras: Vec<usize>,
    extras_share: usize,
    /// How many more members may exceed `extras_share` by one.
    larger_count: usize,
}

/// The target of each member, in the order of `spec.members`.
#[must_use]
pub fn assign(spec: &Spec) -> Vec<Tasks> {
    let mut targets = vec![Tasks::new(); spec.members.len()];
    if targets.is_empty() {
        return targets;
    }
    // Ties go to the first thread of every process before the second thread of any.
    let mut threads = BTreeMap::<&str, usize>::new();
    let mut order: Vec<(usize, usize)> = Vec::new();
    for (index, member) in spec.members.iter().enumerate() {
        let count = threads.entry(&member.process_id).or_default();
        order.push((*count, index));
        *count += 1;
    }
    order.sort_unstable();
    let members: Vec<&Member> = order.iter().map(|(_, index)| &spec.members[*index]).collect();

    let mut slots = slots(spec, &members);
    assign_active(spec, &mut slots);
    assign_standbys(&members, &mut slots, spec.standbys_count.min(threads.len() - 1));
    for slot in slots {
        for (rank, member) in slot.holders.into_iter().enumerate() {
            let role = if rank == 0 { Role::Active } else { Role::Standby };
            targets[order[member].1].insert((role, slot.task.clone()));
        }
    }
    targets
}

/// All tasks, sorted.
fn slots(spec: &Spec, members: &[&Member]) -> Vec<Slot> {
    let mut slots = Vec::new();
    for (subtopology, (id, shape)) in spec.subtopologies.iter().enumerate() {
        slots.extend((0..shape.tasks_count).map(|partition| Slot {
            task: TaskId { subtopology: Arc::clone(id), partition },
            subtopology,
            is_stateful: shape.is_stateful,
            previous_active: None,
            warm: Vec::new(),
            holders: Vec::new(),
        }));
    }
    let mut stored = Vec::new();
    for (index, member) in members.iter().enumerate() {
        stored.extend(member.stored.iter().map(|(task, offset)| (std::cmp::Reverse(*offset), index, task)));
        for (role, task) in &*member.target {
            let Ok(at) = slots.binary_search_by(|slot| slot.task.cmp(task)) else { continue };
            match role {
                Role::Active => slots[at].previous_active = Some(index),
                Role::Standby | Role::Warmup => slots[at].warm.push(index),
            }
        }
    }
    stored.sort_unstable();
    for (_, index, task) in stored {
        if let Ok(at) = slots.binary_search_by(|slot| slot.task.cmp(task)) {
            slots[at].warm.push(index);
        }
    }
    slots
}

impl Quotas {
    fn new(spec: &Spec) -> Self {
        let count = spec.members.len();
        let tasks = spec.subtopologies.values().map(|shape| shape.tasks_count as usize);
        let shares: Vec<_> = tasks.map(|tasks| (tasks / count, tasks % count)).collect();
        let extras_count: usize = shares.iter().map(|(_, extras)| extras).sum();
        let (extras_share, larger_count) = (extras_count / count, extras_count % count);
        Self { shares, taken: BTreeMap::new(), extras: vec![0; count], extras_share, larger_count }
    }

    fn taken(&self, subtopology: usize, member: usize) -> usize {
        self.taken.get(&(subtopology, member)).copied().unwrap_or(0)
    }

    fn has_room(&self, subtopology: usize, member: usize) -> bool {
        let ((share, left), taken) = (self.shares[subtopology], self.taken(subtopology, member));
        let allowed = self.extras_share + usize::from(self.larger_count > 0);
        taken < share || taken == share && left > 0 && self.extras[member] < allowed
    }

    fn take(&mut self, slot: &mut Slot, member: usize) {
        let (share, left) = &mut self.shares[slot.subtopology];
        let taken = self.taken.entry((slot.subtopology, member)).or_default();
        if *taken == *share {
            *left -= 1;
            let is_larger = self.extras[member] == self.extras_share;
            self.larger_count = self.larger_count.saturating_sub(usize::from(is_larger));
            self.extras[member] += 1;
        }
        *taken += 1;
        slot.holders.push(member);
    }
}

fn assign_active(spec: &Spec, slots: &mut [Slot]) {
    let mut quotas = Quotas::new(spec);
    for slot in slots.iter_mut() {
        if let Some(member) = slot.previous_active.filter(|member| quotas.has_room(slot.subtopology, *member))
        {
            quotas.take(slot, member);
        }
    }
    for slot in slots.iter_mut().filter(|slot| slot.holders.is_empty()) {
        if let Some(&member) = slot.warm.iter().find(|member| quotas.has_room(slot.subtopology, **member)) {
            quotas.take(slot, member);
        }
    }
    let mut by_extras: BTreeSet<(usize, usize)> = quotas.extras.iter().copied().zip(0..).collect();
    for slots in slots.chunk_by_mut(|one, next| one.subtopology == next.subtopology) {
        let subtopology = slots[0].subtopology;
        let (share, left) = quotas.shares[subtopology];
        let short = (0..if share > 0 { spec.members.len() } else { 0 }).flat_map(|member| {
            std::iter::repeat_n(member, share.saturating_sub(quotas.taken(subtopology, member)))
        });
        let mut takers: Vec<usize> = short.collect();
        let without_extra =
            by_extras.iter().filter(|(_, member)| quotas.taken(subtopology, *member) <= share);
        for (extras, member) in without_extra.take(left).copied().collect::<Vec<_>>() {
            by_extras.remove(&(extras, member));
            by_extras.insert((extras + 1, member));
            takers.push(member);
        }
        for (slot, member) in slots.iter_mut().filter(|slot| slot.holders.is_empty()).zip(takers) {
            quotas.take(slot, member);
        }
    }
}

fn assign_standbys(members: &[&Member], slots: &mut [Slot], standbys_count: usize) {
    let mut loads = vec![0; members.len()];
    slots.iter().flat_map(|slot| &slot.holders).for_each(|member| loads[*member] += 1);
    let mut by_load: BTreeSet<(usize, usize)> = loads.iter().copied().zip(0..).collect();
    let stateful_count = slots.iter().filter(|slot| slot.is_stateful).count();
    let quota = (slots.len() + stateful_count * standbys_count).div_ceil(members.len());
    for (needs_other_tags, is_sticky) in [(true, true), (true, false), (false, true), (false, false)] {
        for slot in slots.iter_mut().filter(|slot| slot.is_stateful) {
            while slot.holders.len() <= standbys_count {
                let fits = |member: &usize| {
                    slot.holders.iter().map(|holder| (members[*holder], members[*member])).all(
                        |(one, other)| {
                            let mut tags = one.tags.iter().zip(&other.tags);
                            one.process_id != other.process_id
                                && (!needs_other_tags || tags.all(|(a, b)| a != b))
                        },
                    )
                };
                let found = if is_sticky {
                    let warm = slot.previous_active.iter().chain(&slot.warm).copied();
                    warm.filter(|member| loads[*member] < quota).find(fits)
                } else {
                    by_load.iter().map(|(_, member)| *member).find(fits)
                };
                let Some(member) = found else { break };
                by_load.remove(&(loads[member], member));
                loads[member] += 1;
                by_load.insert((loads[member], member));
                slot.holders.push(member);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::Rng;

    use super::*;

    fn spec(tasks_counts: &[i32], processes: &[u64], standbys_count: usize) -> Spec {
        let shape = |(index, count): (usize, &i32)| {
            (Arc::from(index.to_string()), Shape { tasks_count: *count, is_stateful: index % 2 == 0 })
        };
        let member = |process: &u64| Member { process_id: process.to_string(), ..Member::default() };
        let subtopologies = tasks_counts.iter().enumerate().map(shape).collect();
        Spec { members: processes.iter().map(member).collect(), subtopologies, standbys_count }
    }

    fn reassign(spec: &mut Spec) -> Vec<Tasks> {
        let targets = assign(spec);
        spec.members.iter_mut().zip(&targets).for_each(|(member, it)| member.target = Arc::new(it.clone()));
        targets
    }

    fn check(spec: &Spec, targets: &[Tasks]) {
        let processes: BTreeSet<_> = spec.members.iter().map(|member| &member.process_id).collect();
        for (id, shape) in &spec.subtopologies {
            let is_active = |(role, task): &&(Role, TaskId)| *role == Role::Active && task.subtopology == *id;
            let loads: Vec<usize> = targets.iter().map(|it| it.iter().filter(is_active).count()).collect();
            assert_eq!(loads.iter().sum::<usize>(), shape.tasks_count as usize);
            assert!(loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1, "{loads:?}");
            for partition in 0..shape.tasks_count {
                let task = TaskId { subtopology: Arc::clone(id), partition };
                let holders = |role| {
                    let all = spec.members.iter().zip(targets);
                    let holders = all.filter(|(_, target)| target.contains(&(role, task.clone())));
                    holders.map(|(member, _)| &member.process_id).collect::<Vec<_>>()
                };
                let (active, standbys) = (holders(Role::Active), holders(Role::Standby));
                let wanted = if shape.is_stateful { spec.standbys_count.min(processes.len() - 1) } else { 0 };
                assert_eq!((active.len(), standbys.len()), (1, wanted));
                assert_eq!(active.iter().chain(&standbys).collect::<BTreeSet<_>>().len(), 1 + wanted);
            }
        }
    }

    #[test]
    fn streams_targets_are_complete_and_even_while_members_come_and_go() {
        for seed in 0..100 {
            let mut rng = Rng::new(seed);
            let counts: Vec<i32> = (0..=rng.below(4)).map(|_| 1 + rng.below(9) as i32).collect();
            let mut spec = spec(&counts, &[0], rng.below(3) as usize);
            for _ in 0..10 {
                if spec.members.len() > 1 && rng.below(3) == 0 {
                    spec.members.remove(rng.below(spec.members.len() as u64) as usize);
                } else {
                    spec.members.push(Member { process_id: rng.below(4).to_string(), ..Member::default() });
                }
                let targets = reassign(&mut spec);
                check(&spec, &targets);
            }
        }
    }

    #[test]
    fn an_unchanged_streams_group_keeps_its_targets() {
        let mut spec = spec(&[4, 3, 5], &[0, 0, 1, 2, 2], 1);
        assert_eq!(reassign(&mut spec), reassign(&mut spec));
    }

    #[test]
    fn an_active_task_fails_over_to_its_standby() {
        let mut spec = spec(&[3], &[0, 1, 2], 1);
        let before = reassign(&mut spec);
        let lost = before[0].first().unwrap();
        let standby = before.iter().position(|it| it.contains(&(Role::Standby, lost.1.clone()))).unwrap();
        spec.members.remove(0);
        assert!(assign(&spec)[standby - 1].contains(lost));
    }

    #[test]
    fn a_restarted_member_gets_the_task_whose_offset_it_reports() {
        let mut spec = spec(&[2], &[0, 1], 0);
        let task = TaskId { subtopology: "0".into(), partition: 1 };
        spec.members[0].stored = vec![(task.clone(), 5)];
        assert_eq!(assign(&spec)[0], Tasks::from([(Role::Active, task)]));
    }

    #[test]
    fn a_standby_goes_to_another_value_of_the_rack_aware_tag() {
        let mut spec = spec(&[1], &[0, 1, 2], 1);
        for (member, zone) in spec.members.iter_mut().zip(["a", "a", "b"]) {
            member.tags = vec![Some(zone.to_owned())];
        }
        assert_eq!(assign(&spec).iter().map(Tasks::len).collect::<Vec<_>>(), [1, 0, 1]);
    }
}
