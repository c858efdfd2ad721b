//! `corelog.failover`: how quickly a frozen, cut-off or slow node is replaced.

use super::Props;
use super::error::ConfigError;

pub const KEY: &str = "corelog.failover";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failover {
    /// Kafka's timing.
    Default,
    Fast,
}

impl Failover {
    pub fn read(originals: &Props) -> Result<Failover, ConfigError> {
        let text = originals.get(KEY).map_or("default", |text| text.trim());
        match text.to_ascii_lowercase().as_str() {
            "default" => Ok(Failover::Default),
            "fast" => Ok(Failover::Fast),
            _ => Err(ConfigError::invalid_value(KEY, text, "Must be default or fast")),
        }
    }

    pub fn is_fast(self) -> bool {
        self == Failover::Fast
    }
}
