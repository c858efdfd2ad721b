//! Every config key of Kafka 4.4: definitions, parsing, layering and the config APIs.
//!
//! Pure data and pure functions: no file is read here, no environment, no clock. The I/O layer supplies the
//! text of `server.properties` and the machine's name; the metadata log supplies the dynamic configs.
//!
//! - `key`, `keys`: key definitions and their tables. A key is declared once.
//! - `properties`: the grammar of `server.properties`; `value`: text to typed value and back; `settings`: all
//!   keys of a table.
//! - `static_config`, `listener`, `relations`: the static config, listeners and cross-key checks.
//! - `dynamic`: the layers of a broker; `broker_config`, `topic`, `group`, `client_metrics`: plain values
//!   resolved from them.
//! - `own`, `failover`, `slow_requests`: Corelog's own keys.
//! - `unsupported`: dynamic configs that cannot be honoured, and whether they stop the node.
//! - `describe`, `alter`: DescribeConfigs entries and AlterConfigs validation.

pub use protocol::properties;

pub mod alter;
pub mod broker_config;
pub mod client_metrics;
pub mod describe;
pub mod dynamic;
pub mod error;
pub mod failover;
pub mod group;
pub mod java;
pub mod key;
pub mod keys;
pub mod listener;
pub mod own;
pub mod policy;
pub mod prometheus_reporter;
mod reconfigure;
pub mod relations;
pub mod remote_log;
pub mod sasl;
pub mod settings;
pub mod slow_requests;
pub mod static_config;
pub mod static_quotas;
pub mod topic;
pub mod unsupported;
pub mod value;

/// Raw config values by name, from a file or from one resource in the metadata log.
pub type Props = std::collections::BTreeMap<String, String>;
