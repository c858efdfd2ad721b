//! What `corelog appliance` and the appliance's init process share: the management protocol with its client
//! and server, keys, and the format of updates. It knows nothing of Kafka or of a machine's disks.

#![forbid(unsafe_code)]

mod channel;
pub mod client;
pub mod keys;
pub mod message;
pub mod rolling;
pub mod server;
mod together;
pub mod update;

use sha2::{Digest, Sha256};

pub const DEFAULT_PORT: u16 = 9406;

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Identifies a config file or a manifest, as `sha256sum` does.
pub fn id_of(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}
