//! The commands that run no node in this process. Each has its help text, its `parse` and its `run`; `cli`
//! lists them, and `main.rs` dispatches. Kafka's tools are in the crate `tools`.

pub mod appliance;
pub mod cluster;
pub mod config_check;
pub mod doctor;
pub mod inspect;
pub mod link_tools;
pub mod migrate;
pub mod storage_tool;
pub mod traffic;
