//! The `uniform` assignor for heterogeneous subscriptions.
//!
//! Members keep their partitions, and unassigned ones go to the least loaded subscribers. Then, topic by
//! topic, partitions move from the most to the least loaded until no move improves the balance. Topics with
//! many partitions per subscriber come first, so that the others can even out the remainder. The steps follow
//! Kafka's order, to give the same result.
//!
//! Cost: each topic is visited up to [`ROUNDS_COUNT_MAX`] times, and each visit sorts its subscribers and
//! partitions.

use std::sync::Arc;

use protocol::Uuid;

use super::{Owners, Partitions, Spec, kept, take};

/// The maximum number of balancing rounds over all topics.
const ROUNDS_COUNT_MAX: usize = 16;

pub fn assign(spec: &Spec) -> Vec<Arc<Partitions>> {
    let (targets, owners) = kept(spec);
    let loads =
        targets.iter().map(|target| target.values().map(|partitions| partitions.len()).sum()).collect();
    let mut assignment = Assignment { targets, owners, loads };

    let mut topics: Vec<Topic> =
        assignment.owners.keys().map(|id| Topic { id: *id, subscribers: Vec::new() }).collect();
    for (index, member) in spec.members.iter().enumerate() {
        for topic in &*member.topics {
            let position = topics
                .binary_search_by_key(topic, |topic| topic.id)
                .expect("every subscribed topic has owners");
            topics[position].subscribers.push(index);
        }
    }
    topics.sort_by(|a, b| {
        let density = |topic: &Topic| f64::from(spec.topics[&topic.id]) / topic.subscribers.len() as f64;
        density(b).total_cmp(&density(a)).then_with(|| {
            (a.subscribers.len(), as_java_orders(a.id)).cmp(&(b.subscribers.len(), as_java_orders(b.id)))
        })
    });

    for topic in &topics {
        assignment.assign_unowned(topic);
    }
    topics.retain(|topic| topic.subscribers.len() > 1);
    assignment.balance(&topics);
    assignment.targets
}

/// The sort key of Java's `Uuid`, which compares the two 64-bit halves as signed numbers.
fn as_java_orders(id: Uuid) -> (i64, i64) {
    let bits = u128::from_be_bytes(id.0);
    ((bits >> 64) as i64, bits as i64)
}

struct Topic {
    id: Uuid,
    /// Member indexes, ascending.
    subscribers: Vec<usize>,
}

/// Three consistent views of one assignment.
struct Assignment {
    targets: Vec<Arc<Partitions>>,
    owners: Owners,
    /// How many partitions each member has.
    loads: Vec<usize>,
}

impl Assignment {
    fn move_to(&mut self, topic: Uuid, partition: i32, to: usize) {
        let owner =
            &mut self.owners.get_mut(&topic).expect("every subscribed topic has owners")[partition as usize];
        if let Some(from) = owner.replace(to) {
            take(Arc::make_mut(&mut self.targets[from]), topic, partition);
            self.loads[from] -= 1;
        }
        Arc::make_mut(&mut self.targets[to]).entry(topic).or_default().insert(partition);
        self.loads[to] += 1;
    }

    /// Assigns a topic's unowned partitions to its least loaded subscribers.
    fn assign_unowned(&mut self, topic: &Topic) {
        let owners = &self.owners[&topic.id];
        let free: Vec<i32> =
            (0..).zip(owners).filter(|(_, owner)| owner.is_none()).map(|(index, _)| index).collect();
        if free.is_empty() {
            return;
        }
        let mut ranks = Ranks::new(&topic.subscribers, &self.loads);
        for partition in free {
            let to = ranks.next_lightest(&self.loads);
            self.move_to(topic.id, partition, to);
        }
    }

    /// Goes over the topics until a whole round has moved nothing.
    fn balance(&mut self, topics: &[Topic]) {
        let mut last_moved = None;
        for _ in 0..ROUNDS_COUNT_MAX {
            for (index, topic) in topics.iter().enumerate() {
                if last_moved == Some(index) {
                    return;
                }
                if self.balance_topic(topic) || last_moved.is_none() {
                    last_moved = Some(index);
                }
            }
        }
    }

    /// Moves a topic's partitions from its most to its least loaded subscribers. Returns whether any moved.
    fn balance_topic(&mut self, topic: &Topic) -> bool {
        let mut ranks = Ranks::new(&topic.subscribers, &self.loads);
        if ranks.spread(&self.loads) <= 1 {
            return false;
        }
        // The partitions that each subscriber can release. The highest is taken first.
        let mut movable: Vec<Vec<i32>> = vec![Vec::new(); self.loads.len()];
        for (partition, owner) in (0..).zip(&self.owners[&topic.id]) {
            movable[owner.expect("every partition is assigned")].push(partition);
        }
        let mut has_moved = false;
        while !ranks.is_even() {
            let Some(from) = ranks.next_heaviest(&self.loads, |member| !movable[member].is_empty()) else {
                break;
            };
            let partition = movable[from].pop().expect("the member has a movable partition");
            let to = ranks.next_lightest(&self.loads);
            if ranks.is_even() {
                break;
            }
            self.move_to(topic.id, partition, to);
            has_moved = true;
        }
        has_moved
    }
}

/// A topic's subscribers sorted by load, with two ranges that grow towards each other. The lightest members
/// gain partitions and the heaviest lose them, one level at a time.
///
/// ```text
///            poorest        richest
/// partitions |  ->   |  ..  |  <-  | have nothing to give
///            0   poorest_end  richest_start  richest_end
/// ```
struct Ranks {
    members: Vec<usize>,
    lightest_end: usize,
    /// The load of the lightest members at the start of this level.
    lightest_load: isize,
    next_lightest: usize,
    heaviest_start: usize,
    heaviest_end: usize,
    heaviest_load: isize,
    /// One past the index of the next member to release a partition.
    next_heaviest: usize,
}

impl Ranks {
    fn new(subscribers: &[usize], loads: &[usize]) -> Self {
        let mut members = subscribers.to_vec();
        members.sort_by_key(|&member| (loads[member], member));
        let count = members.len();
        let lightest = loads[members[0]] as isize;
        let heaviest = loads[members[count - 1]] as isize;
        Self {
            members,
            lightest_end: 0,
            lightest_load: lightest - 1,
            next_lightest: 0,
            heaviest_start: count,
            heaviest_end: count,
            heaviest_load: heaviest + 1,
            next_heaviest: count,
        }
    }

    /// The difference between the highest and lowest load, before any move.
    fn spread(&self, loads: &[usize]) -> usize {
        loads[self.members[self.members.len() - 1]] - loads[self.members[0]]
    }

    /// Whether no move between the two ranges would improve the balance.
    fn is_even(&self) -> bool {
        self.heaviest_load - self.lightest_load <= 1
    }

    /// The member that gets the next partition.
    fn next_lightest(&mut self, loads: &[usize]) -> usize {
        if self.next_lightest >= self.lightest_end {
            self.lightest_load += 1;
            while self
                .members
                .get(self.lightest_end)
                .is_some_and(|&m| loads[m] as isize == self.lightest_load)
            {
                self.lightest_end += 1;
            }
            self.next_lightest = 0;
        }
        self.next_lightest += 1;
        self.members[self.next_lightest - 1]
    }

    /// The next member that can release a partition.
    fn next_heaviest(&mut self, loads: &[usize], can_give: impl Fn(usize) -> bool) -> Option<usize> {
        loop {
            if self.next_heaviest <= self.heaviest_start {
                self.heaviest_load = if self.heaviest_end <= self.heaviest_start && self.heaviest_start > 0 {
                    // No member of the range had a partition to release, so the range restarts at the next
                    // lower load.
                    loads[self.members[self.heaviest_start - 1]] as isize
                } else {
                    self.heaviest_load - 1
                };
                while self.heaviest_start > 0
                    && loads[self.members[self.heaviest_start - 1]] as isize == self.heaviest_load
                {
                    self.heaviest_start -= 1;
                }
                self.next_heaviest = self.heaviest_end;
            }
            self.next_heaviest = self.next_heaviest.checked_sub(1)?;
            let member = self.members[self.next_heaviest];
            if can_give(member) {
                return Some(member);
            }
            self.heaviest_end -= 1;
            self.members.swap(self.next_heaviest, self.heaviest_end);
        }
    }
}
