//! Places the standby tasks: first on members that have their local state, then on members with capacity. It
//! then evens out the loads, which count active and standby tasks together.
//!
//! The standbys for one process's active tasks are spread over the other members, because each member can
//! take over only a fraction of those tasks if the process fails.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::loads::Loads;
use super::{Budget, Member, Slot};

/// The maximum number of members considered when placing a standby task, and of standby tasks considered when
/// choosing one to move.
const CANDIDATES_COUNT_MAX: usize = 16;

struct Placement<'a> {
    members: &'a [&'a Member],
    slots: &'a mut [Slot],
    loads: &'a mut Loads,
    /// The mean of the final loads, rounded down.
    share: usize,
    /// The slots of each member's standbys.
    held: Vec<BTreeSet<usize>>,
    /// For each member, the number of its standby tasks, keyed by the process that runs the active task.
    followed: Vec<BTreeMap<usize, isize>>,
    /// For each process, the number of its standby tasks, keyed by the process that runs the active task.
    followed_by_process: Vec<BTreeMap<usize, isize>>,
    /// 1 for a member with more active tasks than the others, which has less capacity at a failover.
    extras: Vec<isize>,
    /// The active tasks per thread in each member's process.
    active_loads: Vec<isize>,
    budget: Budget,
}

#[derive(Clone, Copy)]
struct Move {
    at: usize,
    from: usize,
    to: usize,
}

pub fn assign(members: &[&Member], slots: &mut [Slot], loads: &mut Loads, standbys_count: usize) {
    // Tasks are ordered round-robin by the process of their active task, so that the last process's standbys
    // still have several candidate members.
    let mut turns = vec![0; loads.threads.len()];
    let mut order = Vec::new();
    for (at, slot) in slots.iter().enumerate().filter(|(_, slot)| slot.is_stateful) {
        let process = loads.process[slot.holders[0]];
        turns[process] += 1;
        order.push((slot.warm_processes.len(), turns[process], process, at));
    }
    order.sort_unstable();
    let mut placement = Placement {
        share: (slots.len() + order.len() * standbys_count) / members.len(),
        held: vec![BTreeSet::new(); members.len()],
        followed: vec![BTreeMap::new(); members.len()],
        followed_by_process: vec![BTreeMap::new(); loads.threads.len()],
        active_loads: (0..members.len()).map(|it| loads.of_process(it) as isize).collect(),
        extras: (0..members.len())
            .map(|it| isize::from(loads.of(it) > slots.len() / members.len()))
            .collect(),
        budget: Budget::new(slots.len()),
        members,
        slots,
        loads,
    };
    for (needs_other_tags, is_sticky) in [(true, true), (true, false), (false, true), (false, false)] {
        // Every task gets its first standby before any gets a second, so that the first standbys alone are
        // spread well enough for a failover.
        for count in [standbys_count.min(1), standbys_count] {
            for &(.., at) in &order {
                while placement.slots[at].holders.len() <= count {
                    let Some(member) = placement.choose(at, needs_other_tags, is_sticky) else { break };
                    placement.add(at, member);
                }
            }
        }
    }
    for may_lose_state in [false, true] {
        placement.level_directly(may_lose_state);
        placement.level_by_chains(may_lose_state);
    }
    placement.spread();
}

impl Placement<'_> {
    fn choose(&self, at: usize, needs_other_tags: bool, is_sticky: bool) -> Option<usize> {
        let fits = |member: &usize| self.fits(at, None, *member, needs_other_tags);
        let slot = &self.slots[at];
        if is_sticky {
            let current = slot.warm[..slot.current_count].iter().copied().filter(fits);
            return current
                .min_by_key(|it| self.loads.of(*it))
                .or_else(|| slot.warm.iter().copied().find(fits));
        }
        let candidates = self.loads.sorted.iter().filter(|(_, it)| fits(it)).take(CANDIDATES_COUNT_MAX);
        let best = candidates.min_by_key(|&&(load, it)| {
            (
                self.share.max(load + 1),
                self.process_followed(at, it),
                self.followed(at, it),
                load,
                self.loads.of_process(it),
            )
        });
        best.map(|(_, member)| *member)
    }

    /// Whether the member may host a standby of the task. Its process must differ from those of the task's
    /// current members except `replaced`, and so must its rack-aware tags if `needs_other_tags` is set.
    fn fits(&self, at: usize, replaced: Option<usize>, member: usize, needs_other_tags: bool) -> bool {
        self.slots[at].holders.iter().filter(|holder| Some(**holder) != replaced).all(|&holder| {
            let mut tags = self.members[holder].tags.iter().zip(&self.members[member].tags);
            self.loads.process[holder] != self.loads.process[member]
                && (!needs_other_tags || tags.all(|(one, other)| one != other))
        })
    }

    fn has_state(&self, at: usize, member: usize) -> bool {
        self.slots[at].warm_processes.binary_search(&self.loads.process[member]).is_ok()
    }

    fn loses_state(&self, Move { at, from, to }: Move) -> bool {
        self.has_state(at, from) && !self.has_state(at, to)
    }

    fn allows(&self, step: Move, may_lose_state: bool) -> bool {
        let Move { at, from, to } = step;
        (may_lose_state || !self.loses_state(step))
            && self.fits(at, Some(from), to, self.fits(at, Some(from), from, true))
    }

    fn active_process(&self, at: usize) -> usize {
        self.loads.process[self.slots[at].holders[0]]
    }

    /// The number of the member's standbys whose active task runs in the same process as this task, plus 1 if
    /// the member has an extra active task.
    fn followed(&self, at: usize, member: usize) -> isize {
        self.followed[member].get(&self.active_process(at)).copied().unwrap_or(0) + self.extras[member]
    }

    /// The active tasks per thread that the member's process would have if the process that runs this task
    /// failed over to its standbys, as a fixed-point number.
    fn process_followed(&self, at: usize, member: usize) -> isize {
        let followed = self.followed_by_process[self.loads.process[member]].get(&self.active_process(at));
        (followed.copied().unwrap_or(0) << 20) / self.loads.siblings(member).len() as isize
            + self.active_loads[member]
    }

    /// Negative if the move spreads the standbys of a process more evenly.
    fn crowding(&self, Move { at, from, to }: Move) -> isize {
        self.followed(at, to) + 1 - self.followed(at, from)
    }

    fn add(&mut self, at: usize, member: usize) {
        let process = self.active_process(at);
        self.slots[at].holders.push(member);
        self.held[member].insert(at);
        *self.followed[member].entry(process).or_default() += 1;
        *self.followed_by_process[self.loads.process[member]].entry(process).or_default() += 1;
        self.loads.set(member, self.loads.of(member) + 1);
    }

    fn apply(&mut self, Move { at, from, to }: Move) {
        let process = self.active_process(at);
        self.slots[at].holders.retain(|holder| *holder != from);
        self.held[from].remove(&at);
        *self.followed[from].entry(process).or_default() -= 1;
        *self.followed_by_process[self.loads.process[from]].entry(process).or_default() -= 1;
        self.loads.set(from, self.loads.of(from) - 1);
        self.add(at, to);
    }

    /// Moves standbys from the most loaded members to members with at least two tasks fewer.
    fn level_directly(&mut self, may_lose_state: bool) {
        let mut untried: Vec<VecDeque<usize>> =
            self.held.iter().map(|it| it.iter().copied().collect()).collect();
        let mut pending = self.loads.sorted.clone();
        while let Some((_, from)) = pending.pop_last() {
            let all = std::iter::from_fn(|| untried[from].pop_front());
            let possible = all.filter_map(|at| self.find_move(at, from, may_lose_state));
            let moves: Vec<Move> = possible.take(CANDIDATES_COUNT_MAX).collect();
            let best = moves
                .iter()
                .min_by_key(|it| (self.loads.of(it.to), self.loses_state(**it), self.crowding(**it)));
            let Some(&best) = best else { continue };
            untried[from].extend(moves.iter().map(|it| it.at).filter(|at| *at != best.at));
            self.apply(best);
            pending.insert((self.loads.of(from), from));
        }
    }

    fn find_move(&self, at: usize, from: usize, may_lose_state: bool) -> Option<Move> {
        let is_lighter = |to: &usize| self.loads.of(*to) + 1 < self.loads.of(from);
        let allowed = |to| Some(Move { at, from, to }).filter(|step| self.allows(*step, may_lose_state));
        if may_lose_state || !self.has_state(at, from) {
            return self.loads.sorted.iter().map(|(_, to)| *to).take_while(is_lighter).find_map(allowed);
        }
        let warm = self.slots[at].warm_processes.iter().flat_map(|it| &self.loads.threads[*it]).copied();
        warm.filter(is_lighter).filter_map(allowed).min_by_key(|step| self.loads.of(step.to))
    }

    /// Balances loads by moving standbys through intermediate members, when an underloaded member is not
    /// eligible for any standby of an overloaded member.
    fn level_by_chains(&mut self, may_lose_state: bool) {
        self.budget = Budget::new(self.slots.len());
        let mut pending = self.loads.sorted.clone();
        while let Some((_, from)) = pending.pop_last() {
            if let Some(chain) = self.find_chain(from, may_lose_state) {
                chain.into_iter().for_each(|step| self.apply(step));
                pending.insert((self.loads.of(from), from));
            }
        }
    }

    fn find_chain(&mut self, start: usize, may_lose_state: bool) -> Option<Vec<Move>> {
        let load_max = self.loads.of(start).checked_sub(2)?;
        self.loads.sorted.first().filter(|(load, _)| *load <= load_max)?;
        self.budget.spend(self.members.len())?;
        let mut unvisited: Vec<usize> =
            self.loads.sorted.iter().map(|it| it.1).filter(|it| *it != start).collect();
        let mut queue = VecDeque::from([(start, Vec::<Move>::new())]);
        loop {
            let (from, chain) = queue.pop_front()?;
            if self.loads.of(from) <= load_max {
                return Some(chain);
            }
            // Each move is checked against the present holders, so a chain moves a task at most once.
            for &at in self.held[from].iter().filter(|at| chain.iter().all(|step| step.at != **at)) {
                self.budget.spend(1 + unvisited.len())?;
                unvisited.retain(|&to| {
                    let step = Move { at, from, to };
                    let is_reached = self.allows(step, may_lose_state);
                    if is_reached {
                        queue.push_back((to, [&chain[..], &[step]].concat()));
                    }
                    !is_reached
                });
            }
        }
    }

    /// Swaps standbys that have no local state yet between members, if that spreads the standbys for a
    /// process's active tasks more evenly.
    fn spread(&mut self) {
        self.budget = Budget::new(self.slots.len());
        let all =
            self.held.iter().enumerate().flat_map(|(member, held)| held.iter().map(move |at| (*at, member)));
        let mut cold: Vec<_> = all.filter(|&(at, member)| !self.has_state(at, member)).collect();
        for one in 0..cold.len() {
            let (at, from) = cold[one];
            if self.followed(at, from) < 2 || self.budget.spend(cold.len()).is_none() {
                continue;
            }
            let swap =
                |(other, to): (usize, usize)| [Move { at, from, to }, Move { at: other, from: to, to: from }];
            let found = cold.iter().position(|&other| {
                self.active_process(at) != self.active_process(other.0)
                    && swap(other).iter().map(|step| self.crowding(*step)).sum::<isize>() < 0
                    && swap(other).iter().all(|step| self.allows(*step, false))
            });
            if let Some(other) = found {
                swap(cold[other]).into_iter().for_each(|step| self.apply(step));
                cold[one].1 = cold[other].1;
                cold[other].1 = from;
            }
        }
    }
}
