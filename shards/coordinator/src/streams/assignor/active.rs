//! Places the active tasks. Every member ends with its *share*, `tasks / members`, or with one *extra* task.
//!
//! A task moves only if it has no owner or its owner has too many. It goes to a process that has its state,
//! or else to the member with the fewest tasks of its subtopology.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use super::loads::Loads;
use super::{Budget, Slot};

struct Placement<'a> {
    slots: &'a mut [Slot],
    loads: &'a mut Loads,
    share: usize,
    extras_count: usize,
    /// The members that have more than `share` active tasks.
    above: BTreeSet<usize>,
    /// The tasks newly assigned to each member, as slot indexes. They migrate anyway, so reassigning them
    /// adds no task movement.
    received: Vec<BTreeSet<usize>>,
    budget: Budget,
}

/// A graph node in the search for a chain of task moves: a task that needs an owner, or a member that needs
/// capacity for a task.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Node {
    Slot(usize),
    Member(usize),
    /// A member can accept one task above its share only if another member gives up its extra task.
    Extra,
}

pub fn assign(slots: &mut [Slot], loads: &mut Loads) {
    let count = loads.process.len();
    let mut placement = Placement {
        share: slots.len() / count,
        extras_count: slots.len() % count,
        above: BTreeSet::new(),
        received: vec![BTreeSet::new(); count],
        budget: Budget::new(slots.len()),
        slots,
        loads,
    };
    for at in 0..placement.slots.len() {
        if let Some(owner) = placement.slots[at].previous_active {
            placement.give(at, owner);
        }
    }
    placement.move_to_state();
    placement.level_processes();
    let before = placement.set_final_loads();
    release_surplus(slots, loads, &before);
    deal(slots, loads, &before);
}

impl Placement<'_> {
    fn has_capacity(&self, member: usize) -> bool {
        self.loads.of(member) < self.share + usize::from(self.above.len() < self.extras_count)
    }

    fn has_surplus(&self, member: usize) -> bool {
        self.loads.of(member) > self.share + usize::from(self.above.len() <= self.extras_count)
    }

    fn give(&mut self, at: usize, member: usize) {
        if let Some(owner) = self.slots[at].holders.pop() {
            self.loads.set(owner, self.loads.of(owner) - 1);
            self.received[owner].remove(&at);
            if self.loads.of(owner) == self.share {
                self.above.remove(&owner);
            }
        }
        self.slots[at].holders.push(member);
        self.loads.set(member, self.loads.of(member) + 1);
        if self.loads.of(member) > self.share {
            self.above.insert(member);
        }
        if self.slots[at].previous_active != Some(member) {
            self.received[member].insert(at);
        }
    }

    fn move_to_state(&mut self) {
        let mut order: Vec<usize> = (0..self.slots.len()).collect();
        order.sort_by_key(|at| (self.slots[*at].holders.len(), Reverse(self.slots[*at].task.partition)));
        // A process that has the task as active or standby has up-to-date state, so it is preferred to a
        // process that only has old state on disk.
        for is_direct in [true, false] {
            for &at in &order {
                let slot = &self.slots[at];
                if slot.holders.first().is_some_and(|owner| !self.has_surplus(*owner)) {
                    continue;
                }
                if !is_direct {
                    self.move_by_chain(at);
                    continue;
                }
                let current = &slot.warm[..slot.current_count];
                let takers = current.iter().flat_map(|member| self.loads.siblings(*member)).copied();
                let taker = takers
                    .filter(|it| self.has_capacity(*it))
                    .min_by_key(|it| (self.loads.of_process(*it), self.loads.of(*it), !current.contains(it)));
                if let Some(member) = taker {
                    self.give(at, member);
                }
            }
        }
    }

    /// Assigns the task to a process that has its local state. That process may have to hand another task on
    /// to make capacity (an augmenting path).
    fn move_by_chain(&mut self, at: usize) {
        if let Some(&member) = self.slots[at].warm.iter().find(|member| self.has_capacity(**member)) {
            return self.give(at, member);
        }
        for (at, member) in self.find_chain(Node::Slot(at)).into_iter().flatten() {
            self.give(at, member);
        }
    }

    /// Reassigns tasks that must migrate anyway to less loaded processes that also have standbys of them.
    fn level_processes(&mut self) {
        self.budget = Budget::new(self.slots.len());
        let mut members = Vec::from_iter(self.above.iter().copied());
        members.sort_by_key(|it| Reverse(self.loads.of_process(*it)));
        for from in members {
            for (at, member) in self.find_chain(Node::Member(from)).into_iter().flatten() {
                self.give(at, member);
            }
        }
    }

    fn ends_chain(&self, start: Node, member: usize) -> bool {
        let Node::Member(from) = start else { return self.has_capacity(member) };
        self.loads.of(member) <= self.share
            && self.loads.of_process_with(member, 1) < self.loads.of_process(from)
    }

    /// Searches breadth-first for a chain of task moves: from a task to a member with capacity, or from a
    /// member with an extra task to a less loaded process.
    fn find_chain(&mut self, start: Node) -> Option<Vec<(usize, usize)>> {
        let is_leveling = matches!(start, Node::Member(_));
        let mut parents = BTreeMap::new();
        let mut queue = VecDeque::from([start]);
        let mut node = loop {
            let node = queue.pop_front()?;
            self.budget.spend(1)?;
            let next: Vec<Node> = match node {
                Node::Member(member) if self.ends_chain(start, member) => break node,
                Node::Member(member) => {
                    let extra = (!is_leveling && self.loads.of(member) == self.share).then_some(Node::Extra);
                    self.received[member].iter().copied().map(Node::Slot).chain(extra).collect()
                }
                Node::Slot(at) if is_leveling => {
                    let current = self.slots[at].warm[..self.slots[at].current_count].iter();
                    current.flat_map(|it| self.loads.siblings(*it)).copied().map(Node::Member).collect()
                }
                Node::Slot(at) => {
                    let processes = self.slots[at].warm_processes.iter();
                    processes.flat_map(|it| &self.loads.threads[*it]).copied().map(Node::Member).collect()
                }
                Node::Extra => self.above.iter().copied().map(Node::Member).collect(),
            };
            self.budget.spend(next.len())?;
            for next in next {
                if let Entry::Vacant(entry) = parents.entry(next) {
                    entry.insert(node);
                    queue.push_back(next);
                }
            }
        };
        let mut moves = Vec::new();
        while node != start {
            if let (Node::Slot(at), Node::Member(member)) = (parents[&node], node) {
                moves.push((at, member));
            }
            node = parents[&node];
        }
        Some(moves)
    }

    /// Sets each member's final task count. The extra tasks go to members that already exceed their share,
    /// and then to the least loaded processes. Returns the previous task counts.
    fn set_final_loads(self) -> Vec<usize> {
        let members = 0..self.loads.process.len();
        let before: Vec<usize> = members.clone().map(|member| self.loads.of(member)).collect();
        members.for_each(|member| self.loads.set(member, self.share));
        let needs_move = |member: usize| before[member] <= self.share;
        // If some process cannot get an extra task, the lowest process load is fixed, so the ranking
        // minimizes the highest load instead.
        let is_lowest_fixed = self.above.len() >= self.extras_count
            && self.loads.threads.iter().any(|threads| threads.iter().all(|it| needs_move(*it)));
        let mut ranked = Vec::new();
        for mut threads in self.loads.threads.iter().cloned() {
            threads.sort_by_key(|member| needs_move(*member));
            let count = threads.len();
            let ranks = (usize::from(is_lowest_fixed)..).zip(threads);
            ranked.extend(ranks.map(|(rank, it)| (needs_move(it), (rank << 20) / count, Reverse(count), it)));
        }
        ranked.sort_unstable();
        for (.., member) in ranked.into_iter().take(self.extras_count) {
            self.loads.set(member, self.share + 1);
        }
        before
    }
}

/// Unassigns each member's surplus tasks. They are taken from the subtopologies of which the member has too
/// many tasks, and otherwise from all subtopologies in proportion to their task counts, so that new members
/// get a mix.
fn release_surplus(slots: &mut [Slot], loads: &Loads, before: &[usize]) {
    let count = slots.last().map_or(0, |slot| slot.subtopology + 1);
    let mut widths = vec![0usize; count];
    let mut released = vec![0usize; count];
    let mut owned = vec![BTreeMap::<usize, Vec<usize>>::new(); before.len()];
    for (at, slot) in slots.iter().enumerate() {
        widths[slot.subtopology] += 1;
        match slot.holders.first() {
            Some(owner) => owned[*owner].entry(slot.subtopology).or_default().push(at),
            None => released[slot.subtopology] += 1,
        }
    }
    let ranked = |subtopology: usize, owned: Vec<usize>, released: usize| {
        let width = widths[subtopology];
        let excess = owned.len().saturating_sub(width.div_ceil(before.len()));
        let fraction = ((2 * released + 1) << 20) / width;
        (excess, owned.len() > width / before.len(), Reverse(fraction), subtopology, owned)
    };
    for (member, owned) in owned.into_iter().enumerate() {
        let mut heap: BinaryHeap<_> =
            owned.into_iter().map(|(it, all)| ranked(it, all, released[it])).collect();
        for _ in loads.of(member)..before[member] {
            let (.., subtopology, mut owned) = heap.pop().expect("a member with a surplus has tasks");
            slots[owned.pop().expect("no entry is empty")].holders.clear();
            released[subtopology] += 1;
            if !owned.is_empty() {
                heap.push(ranked(subtopology, owned, released[subtopology]));
            }
        }
    }
}

/// Distributes the unassigned tasks until every member has its final task count.
fn deal(slots: &mut [Slot], loads: &Loads, before: &[usize]) {
    let mut free: Vec<usize> = (0..before.len()).map(|it| loads.of(it).saturating_sub(before[it])).collect();
    // Sorted by a member's tasks of the current subtopology, then by its capacity.
    let mut takers: BTreeSet<_> =
        (0..free.len()).filter(|it| free[*it] > 0).map(|it| (0, Reverse(free[it]), it)).collect();
    let mut subtopologies: Vec<_> =
        slots.chunk_by_mut(|one, next| one.subtopology == next.subtopology).collect();
    // Assigning all stateful subtopologies first also balances the stateful tasks across members.
    subtopologies.sort_by_key(|slots| !slots[0].is_stateful);
    for slots in subtopologies {
        let mut counts = BTreeMap::<usize, usize>::new();
        slots.iter().flat_map(|slot| &slot.holders).for_each(|owner| *counts.entry(*owner).or_default() += 1);
        for (&member, &count) in &counts {
            if takers.remove(&(0, Reverse(free[member]), member)) {
                takers.insert((count, Reverse(free[member]), member));
            }
        }
        for slot in slots.iter_mut().filter(|slot| slot.holders.is_empty()) {
            let (count, _, member) = takers.pop_first().expect("the final loads add up to all tasks");
            slot.holders.push(member);
            counts.insert(member, count + 1);
            free[member] -= 1;
            if free[member] > 0 {
                takers.insert((count + 1, Reverse(free[member]), member));
            }
        }
        for (member, count) in counts {
            if takers.remove(&(count, Reverse(free[member]), member)) {
                takers.insert((0, Reverse(free[member]), member));
            }
        }
    }
}
