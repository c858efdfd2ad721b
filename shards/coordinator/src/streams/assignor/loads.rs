//! How many tasks each member and each process has, while an assignment is computed.

use std::collections::{BTreeMap, BTreeSet};

use super::Member;

pub struct Loads {
    /// The process of each member.
    pub process: Vec<usize>,
    /// The members of each process.
    pub threads: Vec<Vec<usize>>,
    /// The load and index of every member.
    pub sorted: BTreeSet<(usize, usize)>,
    members: Vec<usize>,
    processes: Vec<usize>,
}

impl Loads {
    pub fn new(members: &[&Member]) -> Self {
        let mut indexes = BTreeMap::new();
        let mut threads = Vec::new();
        let mut process = Vec::new();
        for (index, member) in members.iter().enumerate() {
            let at = *indexes.entry(&member.process_id).or_insert_with(|| {
                threads.push(Vec::new());
                threads.len() - 1
            });
            threads[at].push(index);
            process.push(at);
        }
        let sorted = (0..members.len()).map(|member| (0, member)).collect();
        Self { members: vec![0; members.len()], processes: vec![0; threads.len()], process, threads, sorted }
    }

    pub fn of(&self, member: usize) -> usize {
        self.members[member]
    }

    pub fn set(&mut self, member: usize, load: usize) {
        let before = std::mem::replace(&mut self.members[member], load);
        self.sorted.remove(&(before, member));
        self.sorted.insert((load, member));
        let total = &mut self.processes[self.process[member]];
        *total = *total + load - before;
    }

    /// Tasks per thread in the member's process, as a fixed-point number.
    pub fn of_process(&self, member: usize) -> usize {
        self.of_process_with(member, 0)
    }

    pub fn of_process_with(&self, member: usize, added: usize) -> usize {
        let process = self.process[member];
        ((self.processes[process] + added) << 20) / self.threads[process].len()
    }

    /// All members in the same process as this member, including the member itself. They share one state
    /// directory.
    pub fn siblings(&self, member: usize) -> &[usize] {
        &self.threads[self.process[member]]
    }
}
