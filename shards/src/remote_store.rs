//! Starts the remote store of tiered storage at a low priority, so that it yields to the shards.

use std::sync::Arc;

use broker::messages::ids::CoreId;
use broker::messages::log::LogLine;
use metadata::config::static_config::StaticConfig;
use objects::{Config, Host, Store};

use crate::setup::Setup;
use crate::sys;

/// `None` if tiered storage is off.
pub fn start(config: &StaticConfig, setup: &Setup) -> Result<Option<Arc<Store>>, String> {
    let Some(config) = Config::read(config)? else { return Ok(None) };
    // The store's threads may run on all of the node's CPUs, as long jobs do. Pinned shards leave only one
    // core free, which is too little for TLS, zstd and CRCs.
    let (notify, cpus) = (Arc::clone(&setup.notify), [&setup.others[..], &setup.pinned].concat());
    let host = Host {
        disk: Arc::clone(&setup.disk),
        log: Arc::new(move |level, message, fields| {
            notify(CoreId(0), LogLine::new(level, message, fields).into());
        }),
        memory_bytes: crate::memory::available(),
        cpus_count: sys::thread::cpu_count().min(if cpus.is_empty() { usize::MAX } else { cpus.len() }),
        on_thread_start: Arc::new(move || {
            sys::thread::run_in_background();
            if !cpus.is_empty() {
                // If a CPU has been removed from the process, the thread keeps its inherited affinity.
                let _ = sys::thread::set_affinity(&cpus);
            }
        }),
    };
    Store::start(config, host).map(|store| Some(Arc::new(store)))
}
