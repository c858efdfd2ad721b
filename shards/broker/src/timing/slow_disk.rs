//! Warns of slow appends and syncs. A broker that only follows has no slow request that would name its disk.

use std::cell::Cell;
use std::path::Path;

use protocol::Mono;
use protocol::logging::Window;

use super::slow::DiskOperation;
use crate::messages::effect::Effects;
use crate::messages::log::Level;

/// A core warns once in this time.
const WINDOW_MS: i64 = 10_000;

#[derive(Default)]
pub struct SlowDisk {
    /// The last of this turn: its end, log dir and nanoseconds.
    pending: Cell<Option<(Mono, String, DiskOperation, u64)>>,
    warnings: Window,
}

impl SlowDisk {
    pub(super) fn record(&self, ended_at: Mono, dir: &Path, operation: DiskOperation, latency_ns: u64) {
        self.pending.set(Some((ended_at, dir.display().to_string(), operation, latency_ns)));
    }

    #[inline]
    pub fn maybe_warn(&mut self, effects: &mut Effects) {
        if let Some((ended_at, dir, operation, latency_ns)) = self.pending.take()
            && let Some(suppressed) = self.warnings.admit(ended_at, WINDOW_MS, 1)
        {
            let mut fields = vec![
                ("dir", dir),
                ("operation", operation.name().to_owned()),
                ("total_ms", (latency_ns / 1_000_000).to_string()),
            ];
            fields.extend((suppressed > 0).then(|| ("suppressed", suppressed.to_string())));
            effects.log(Level::Warn, "slow disk operation", fields);
        }
    }
}
