//! A congested disk, and the time that background work takes on it.

use broker::node::disk_budget::{DeviceLoad, DiskBudget};

use crate::rig::Rig;

pub fn budget(rig: &Rig) -> &DiskBudget {
    &rig.running().identity.dirs[0].budget
}

/// Producers write to the disk, and its gate has work for a minute.
pub fn congest(rig: &Rig) {
    budget(rig).on_appended(rig.now().mono);
    budget(rig).set_load(DeviceLoad { wait_ms: 60_000, ..DeviceLoad::default() });
}

/// Advances time until `is_done`, and returns the milliseconds. If `is_congested`, each step of background
/// work waits for a second.
pub fn time_until(rig: &mut Rig, is_congested: bool, mut is_done: impl FnMut(&mut Rig) -> bool) -> u64 {
    for ms in (0..15_000).step_by(100) {
        if is_done(rig) {
            return ms;
        }
        if is_congested {
            congest(rig);
        }
        rig.pass(100);
    }
    panic!("the work has starved");
}
