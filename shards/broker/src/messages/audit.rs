//! Authorization decisions on their way to the audit log (`node/audit.rs`).

use std::net::IpAddr;

use protocol::ApiKey;
use protocol::enums::{AclOperation, ResourceType};

/// A decision that is to be logged.
pub struct AuditEntry {
    pub is_allowed: bool,
    pub principal: String,
    pub address: IpAddr,
    pub operation: AclOperation,
    pub resource: ResourceType,
    pub name: String,
    pub request: Option<ApiKey>,
    pub rule: String,
}

/// The decisions that were made on a snapshot of a node.
#[derive(Default)]
pub struct Decisions {
    pub allowed_count: u64,
    pub denied_count: u64,
    pub entries: Vec<AuditEntry>,
    /// The denials that are counted instead of logged.
    pub suppressed_count: u64,
}
