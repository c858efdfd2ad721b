//! Counts the stray directories of this broker for its metrics. It reads the log dirs, so it also notices a
//! stray that an operator has removed by hand.

use crate::services::{Context, Failure, Service};
use metadata::config::static_config::StaticConfig;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use storage::jobs::disk::StdDisk;
use storage::jobs::strays;

const INTERVAL: Duration = Duration::from_secs(10);

static TOTALS: Mutex<BTreeMap<String, Total>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy)]
pub struct Total {
    pub count: usize,
    pub size_bytes: u64,
}

pub struct Counter {
    log_dirs: Vec<PathBuf>,
}

/// By log dir, without those that cannot be read.
pub fn totals() -> MutexGuard<'static, BTreeMap<String, Total>> {
    TOTALS.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Counter {
    pub fn new(config: &StaticConfig) -> Self {
        Self { log_dirs: config.node.log_dirs.iter().map(PathBuf::from).collect() }
    }
}

impl Service for Counter {
    fn name(&self) -> &'static str {
        "strays"
    }

    fn is_enabled_at_start(&self) -> bool {
        false
    }

    fn run_round(&mut self, context: &Context) -> Result<Duration, Failure> {
        for (path, name) in self.log_dirs.iter().zip(&context.facts.log_dirs) {
            // The broker reports a log dir that fails.
            let Ok(found) = strays::list(&StdDisk, path) else {
                totals().remove(name);
                continue;
            };
            let size_bytes = found.iter().map(|stray| stray.size_bytes).fold(0, u64::saturating_add);
            totals().insert(name.clone(), Total { count: found.len(), size_bytes });
        }
        Ok(INTERVAL)
    }
}
