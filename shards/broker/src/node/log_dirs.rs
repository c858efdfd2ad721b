//! The state of each log dir: one record a core, asked before anything is put into a dir or acknowledged from it.
//!
//! Invariant: a dir that has failed stays so until the node is started again.

/// How it is with a log dir.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Condition {
    /// It takes writes.
    #[default]
    Online,
    /// It had no room when last written to: writes are refused, everything else goes on.
    Full,
    /// Out of service.
    Failed,
}

#[derive(Clone, Copy, Debug, Default)]
struct Dir {
    condition: Condition,
    /// Bytes that this core may still keep ahead of its logs' tails.
    spare_bytes: u64,
}

/// The log dirs, in the order of `log.dirs`.
#[derive(Debug)]
pub struct LogDirs {
    dirs: Box<[Dir]>,
}

impl LogDirs {
    /// As they were found.
    #[must_use]
    pub fn new(found: &[super::LogDir]) -> Self {
        let conditions =
            found.iter().map(|dir| if dir.is_lost() { Condition::Failed } else { Condition::Online });
        Self { dirs: conditions.map(|condition| Dir { condition, spare_bytes: 0 }).collect() }
    }

    /// How it is with one.
    #[must_use]
    pub fn condition(&self, dir: u16) -> Condition {
        self.dirs[usize::from(dir)].condition
    }

    /// Whether it is out of service.
    #[must_use]
    pub fn is_failed(&self, dir: u16) -> bool {
        self.condition(dir) == Condition::Failed
    }

    /// Takes it out of service. Returns whether it was in.
    pub fn fail(&mut self, dir: u16) -> bool {
        std::mem::replace(&mut self.dirs[usize::from(dir)].condition, Condition::Failed) != Condition::Failed
    }

    /// Whether a write found room; a failed dir stays failed. Returns whether that is news.
    pub fn record_space(&mut self, dir: u16, has_room: bool) -> bool {
        let condition = if has_room { Condition::Online } else { Condition::Full };
        let before = &mut self.dirs[usize::from(dir)].condition;
        *before != Condition::Failed && std::mem::replace(before, condition) != condition
    }

    /// The budget of what may be kept ahead of tails there.
    pub fn spare_bytes(&mut self, dir: u16) -> &mut u64 {
        &mut self.dirs[usize::from(dir)].spare_bytes
    }
}
