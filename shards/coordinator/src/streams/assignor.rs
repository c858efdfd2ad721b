//! The `sticky` assignor of streams groups. Its target assignments need not equal Kafka's: they are stored in
//! the log, and both Kafka and Corelog continue from the stored assignment.
//!
//! Guarantees:
//! - every task is active on one member, and members differ by at most one in their active tasks;
//! - only as many active tasks move as this balance requires, and each goes to a process that has the task's
//!   local state if that process has capacity;
//! - a stateful task has the configured number of standbys, limited by the number of other processes. Each
//!   standby is in a different process, with different rack-aware tag values where such a member exists;
//! - the same spec gives the same targets.

mod active;
mod loads;
mod standby;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::loads::Loads;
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
    /// The member's value for each tag in `streams.rack.aware.assignment.tags`.
    pub tags: Vec<Option<String>>,
    /// The member's previous target assignment.
    pub target: Arc<Tasks>,
    /// The tasks for which the member has reported local state, with their changelog offsets.
    pub stored: Vec<(TaskId, i64)>,
}

/// One task and the members that it is assigned to: first the owner of the active task, then the standbys.
struct Slot {
    task: TaskId,
    subtopology: usize,
    is_stateful: bool,
    previous_active: Option<usize>,
    /// The members that have local state for the task, in order of preference.
    warm: Vec<usize>,
    /// How many members of `warm` have the task in their previous target assignment. The others have only
    /// reported a changelog offset for it.
    current_count: usize,
    /// The processes of `warm`, sorted.
    warm_processes: Vec<usize>,
    holders: Vec<usize>,
}

/// The remaining number of steps for searches for a better placement. The limit keeps their cost linear in
/// the number of tasks.
struct Budget(usize);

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

    let mut loads = Loads::new(&members);
    let mut slots = slots(spec, &members, &loads);
    active::assign(&mut slots, &mut loads);
    standby::assign(&members, &mut slots, &mut loads, spec.standbys_count.min(threads.len() - 1));
    for slot in slots {
        for (rank, member) in slot.holders.into_iter().enumerate() {
            let role = if rank == 0 { Role::Active } else { Role::Standby };
            targets[order[member].1].insert((role, slot.task.clone()));
        }
    }
    targets
}

/// All tasks, sorted.
fn slots(spec: &Spec, members: &[&Member], loads: &Loads) -> Vec<Slot> {
    let mut slots = Vec::new();
    for (subtopology, (id, shape)) in spec.subtopologies.iter().enumerate() {
        slots.extend((0..shape.tasks_count).map(|partition| Slot {
            task: TaskId { subtopology: Arc::clone(id), partition },
            subtopology,
            is_stateful: shape.is_stateful,
            previous_active: None,
            warm: Vec::new(),
            current_count: 0,
            warm_processes: Vec::new(),
            holders: Vec::new(),
        }));
    }
    let mut stored = Vec::new();
    for (index, member) in members.iter().enumerate() {
        stored.extend(member.stored.iter().map(|(task, offset)| (std::cmp::Reverse(*offset), index, task)));
        for (role, task) in &*member.target {
            let Ok(at) = slots.binary_search_by(|slot| slot.task.cmp(task)) else { continue };
            let slot = &mut slots[at];
            if *role == Role::Active {
                slot.previous_active = Some(index);
            }
            if slot.is_stateful {
                slot.warm.push(index);
                slot.current_count += 1;
            }
        }
    }
    stored.sort_unstable();
    for (_, index, task) in stored {
        if let Ok(at) = slots.binary_search_by(|slot| slot.task.cmp(task)) {
            slots[at].warm.push(index);
        }
    }
    for slot in &mut slots {
        slot.warm_processes.extend(slot.warm.iter().map(|member| loads.process[*member]));
        slot.warm_processes.sort_unstable();
        slot.warm_processes.dedup();
    }
    slots
}

impl Budget {
    fn new(tasks_count: usize) -> Self {
        Self(10_000 + 32 * tasks_count)
    }

    /// Deducts search steps. Returns `None` once the budget is exhausted.
    fn spend(&mut self, steps: usize) -> Option<()> {
        self.0 = self.0.saturating_sub(steps);
        (self.0 > 0).then_some(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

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

    fn active(tasks: &Tasks) -> BTreeSet<&TaskId> {
        tasks.iter().filter(|(role, _)| *role == Role::Active).map(|(_, task)| task).collect()
    }

    fn spread(targets: &[Tasks], load: impl Fn(&Tasks) -> usize) -> usize {
        targets.iter().map(&load).max().unwrap() - targets.iter().map(&load).min().unwrap()
    }

    fn check(spec: &Spec, targets: &[Tasks]) {
        assert!(spread(targets, |it| active(it).len()) <= 1, "{targets:?}");
        let processes: BTreeSet<_> = spec.members.iter().map(|member| &member.process_id).collect();
        for (id, shape) in &spec.subtopologies {
            let is_active = |(role, task): &&(Role, TaskId)| *role == Role::Active && task.subtopology == *id;
            let loads: Vec<usize> = targets.iter().map(|it| it.iter().filter(is_active).count()).collect();
            assert_eq!(loads.iter().sum::<usize>(), shape.tasks_count as usize);
            for partition in 0..shape.tasks_count {
                let task = TaskId { subtopology: Arc::clone(id), partition };
                let holders = |role| {
                    let all = spec.members.iter().zip(targets);
                    let holders = all.filter(|(_, target)| target.contains(&(role, task.clone())));
                    holders.map(|(member, _)| &member.process_id).collect::<Vec<_>>()
                };
                let active = holders(Role::Active);
                let standbys = holders(Role::Standby);
                let wanted = if shape.is_stateful { spec.standbys_count.min(processes.len() - 1) } else { 0 };
                assert_eq!((active.len(), standbys.len()), (1, wanted));
                assert_eq!(active.iter().chain(&standbys).collect::<BTreeSet<_>>().len(), 1 + wanted);
            }
        }
    }

    #[test]
    fn streams_assignments_stay_complete_and_balanced_as_members_join_and_leave() {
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
                let before = spec.members.clone();
                let targets = reassign(&mut spec);
                check(&spec, &targets);
                for (member, target) in before.iter().zip(&targets) {
                    let old = active(&member.target);
                    let new = active(target);
                    assert!(old.is_subset(&new) || new.is_subset(&old), "seed {seed}: a needless move");
                }
                assert_eq!(assign(&spec), targets, "seed {seed}");
            }
        }
    }

    #[test]
    fn an_unchanged_streams_group_keeps_its_target_assignment() {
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
    fn a_standby_task_goes_to_a_member_with_a_different_rack_aware_tag_value() {
        let mut spec = spec(&[1], &[0, 1, 2], 1);
        for (member, zone) in spec.members.iter_mut().zip(["a", "a", "b"]) {
            member.tags = vec![Some(zone.to_owned())];
        }
        assert_eq!(assign(&spec).iter().map(Tasks::len).collect::<Vec<_>>(), [1, 0, 1]);
    }

    #[test]
    fn a_new_streams_instance_gets_its_share_from_different_subtopologies() {
        let mut spec = spec(&[4; 12], &[0, 1, 2, 3], 1);
        reassign(&mut spec);
        spec.members.push(Member { process_id: "new".into(), ..Member::default() });
        let targets = assign(&spec);
        check(&spec, &targets);
        let subtopologies: BTreeSet<_> = active(&targets[4]).iter().map(|it| &it.subtopology).collect();
        assert_eq!(subtopologies.len(), 9);
        assert!(spread(&targets, Tasks::len) <= 1);
    }

    #[test]
    fn active_tasks_stay_balanced_across_processes_after_a_streams_failover() {
        let mut spec = spec(&[4; 6], &Vec::from_iter((0..20).map(|it| it / 4)), 1);
        spec.subtopologies.values_mut().for_each(|shape| shape.is_stateful = true);
        reassign(&mut spec);
        spec.members.drain(..4);
        let load = |threads: &[Tasks]| threads.iter().map(|it| active(it).len()).sum::<usize>();
        assert_eq!(Vec::from_iter(assign(&spec).chunks(4).map(load)), [6; 4]);
    }

    #[test]
    fn the_tasks_of_any_lost_streams_instance_go_to_their_standbys() {
        for (processes, threads, widths) in
            [(6, 1, &[3; 8][..]), (4, 2, &[4; 6]), (3, 4, &[12, 6, 6]), (6, 4, &[5; 4])]
        {
            let all: Vec<u64> = (0..processes * threads).map(|it| it / threads).collect();
            let mut spec = spec(widths, &all, 1);
            spec.subtopologies.values_mut().for_each(|shape| shape.is_stateful = true);
            reassign(&mut spec);
            for lost in 0..processes {
                let mut spec = spec.clone();
                spec.members.retain(|member| member.process_id != lost.to_string());
                for (member, target) in spec.members.iter().zip(assign(&spec)) {
                    let siblings = spec.members.iter().filter(|it| it.process_id == member.process_id);
                    let state = siblings.flat_map(|it| it.target.iter()).map(|(_, task)| task).collect();
                    assert!(active(&target).is_subset(&state), "process {lost} of {processes}");
                }
            }
        }
    }
}
