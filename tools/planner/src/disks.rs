//! The space of a log dir while a plan is made. The log dirs of one volume each count all of its bytes.

use crate::cluster::{Goals, LogDir, SEPARATE_DISKS_PERCENT};

#[derive(Clone, Copy)]
pub(crate) enum Limit {
    Target,
    Max,
}

/// Byte counts are wide and signed, because the reported sizes of replicas and volumes need not add up.
pub(crate) struct Disk<'a> {
    pub dir: &'a LogDir,
    pub volume: usize,
    /// When all moves have finished.
    pub used_bytes: i128,
    /// When all copies have been made and nothing has been deleted yet. At least `used_bytes`.
    pub peak_bytes: i128,
    pub replicas_count: usize,
    /// This stage relieves it, so what has left must not return.
    pub relieved: bool,
    target_bytes: i128,
    max_bytes: i128,
}

impl<'a> Disk<'a> {
    pub fn new(index: usize, dir: &'a LogDir, goals: &Goals) -> Self {
        let used_bytes = dir.total_bytes.saturating_sub(dir.usable_bytes).into();
        let share = |percent: u8| match dir.total_bytes {
            0 => i128::MAX / 2,
            total => i128::from(total) * i128::from(percent.min(100)) / 100,
        };
        Self {
            dir,
            volume: dir.volume.filter(|_| goals.disk_percent_max < SEPARATE_DISKS_PERCENT).unwrap_or(index),
            used_bytes,
            peak_bytes: used_bytes,
            replicas_count: 0,
            relieved: false,
            target_bytes: share(goals.disk_percent_target.min(goals.disk_percent_max)),
            max_bytes: share(goals.disk_percent_max),
        }
    }

    pub fn accepts(&self, size_bytes: u64, limit: Limit) -> bool {
        i128::from(size_bytes) <= self.free_bytes(limit)
    }

    /// Negative if it accepts no replica.
    pub fn free_bytes(&self, limit: Limit) -> i128 {
        if self.dir.cordoned { -1 } else { self.limit_bytes(limit) - self.peak_bytes }
    }

    /// Negative below the limit.
    pub fn excess_bytes(&self, limit: Limit) -> i128 {
        self.used_bytes - self.limit_bytes(limit)
    }

    /// The used share of the volume with `added_bytes` more. It is 0 if that is unknown or not this log
    /// dir's own.
    pub fn fill_with(&self, added_bytes: u64) -> f64 {
        match self.dir.total_bytes {
            total @ 1.. if !self.dir.shares_volume => {
                (self.used_bytes + i128::from(added_bytes)) as f64 / total as f64
            }
            _ => 0.0,
        }
    }

    pub fn percent(&self) -> Option<u8> {
        let total = i128::from(self.dir.total_bytes);
        (total > 0).then(|| ((self.used_bytes * 100 + total - 1) / total).clamp(0, 100) as u8)
    }

    fn limit_bytes(&self, limit: Limit) -> i128 {
        match limit {
            Limit::Target => self.target_bytes,
            Limit::Max => self.max_bytes,
        }
    }
}

/// How full the fullest is. Levelling bytes takes no disk past that.
pub(crate) fn fill_max<'a, 'd: 'a>(disks: impl IntoIterator<Item = &'a Disk<'d>>) -> f64 {
    disks.into_iter().map(|disk| disk.fill_with(0)).fold(0.0, f64::max)
}
