//! The values of the watchdog's metrics. They have no series while it is off.

use crate::view::View;
use crate::view::metric::Out;
use shards::report::WatchdogReport;

pub fn stuck_shards(view: &View, out: &mut Out<'_>) {
    for (index, shard) in report(view).flat_map(|it| &it.shards).enumerate() {
        out(&[&index.to_string()], shard.is_stuck.into());
    }
}

pub fn stuck_dirs(view: &View, out: &mut Out<'_>) {
    for (dir, name) in report(view).flat_map(|it| &it.dirs).zip(&view.facts.log_dirs) {
        out(&[name], dir.is_stuck.into());
    }
}

pub fn on_probation(view: &View, out: &mut Out<'_>) {
    for it in report(view) {
        out(&[], it.shards.iter().chain(&it.dirs).filter(|unit| unit.is_on_probation).count().into());
    }
}

pub fn suspended(view: &View, out: &mut Out<'_>) {
    report(view).for_each(|it| out(&[], it.suspended_count.into()));
}

pub fn resignations(view: &View, out: &mut Out<'_>) {
    report(view).for_each(|it| out(&[], it.resignations_count.into()));
}

fn report(view: &View) -> impl Iterator<Item = &WatchdogReport> {
    view.cores.iter().filter_map(|core| core.report.watchdog.as_ref())
}
