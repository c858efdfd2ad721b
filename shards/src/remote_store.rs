//! Starts the remote store of tiered storage at a low priority, so that it yields to the shards.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use broker::messages::ids::CoreId;
use broker::messages::log::LogLine;
use broker::node::Identity;
use broker::node::disk_budget::Background;
use metadata::config::static_config::StaticConfig;
use objects::{Config, Host, Store};

use crate::files::disk;
use crate::setup::Setup;
use crate::{clock, sys};

/// `None` if tiered storage is off. Copies draw from the budgets of the log dirs of `identity`, which is set
/// before the first.
pub fn start(
    config: &StaticConfig,
    setup: &Setup,
    identity: Arc<OnceLock<Arc<Identity>>>,
) -> Result<Option<Arc<Store>>, String> {
    let Some(config) = Config::read(config)? else { return Ok(None) };
    let notify = Arc::clone(&setup.notify);
    let cpus = setup.thread_cpus().jobs;
    let host = Host {
        disk: Arc::clone(&setup.disk),
        charge_read: Arc::new(move |segment: &Path, bytes| {
            let now = clock::mono();
            let root = segment.parent().and_then(Path::parent);
            let dir = identity.get().and_then(|it| it.dirs.iter().find(|dir| root == Some(&dir.path)));
            dir.map_or(Duration::ZERO, |dir| dir.budget.charge(now, Background::Tiering, bytes).since(now))
        }),
        log: Arc::new(move |level, message, fields| {
            notify(CoreId(0), LogLine::new(level, message, fields).into());
        }),
        memory_bytes: crate::memory::available(),
        cpus_count: sys::thread::cpu_count().min(if cpus.is_empty() { usize::MAX } else { cpus.len() }),
        on_thread_start: Arc::new(move || {
            sys::thread::run_in_background();
            disk::gate_this_thread();
            sys::thread::set_affinity(&cpus);
        }),
    };
    Store::start(config, host).map(|store| Some(Arc::new(store)))
}
