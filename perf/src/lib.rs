//! The load generator, the bare servers and the side-by-side rig.
//!
//! The generator speaks the raw protocol over sockets that never block: requests encoded once and patched,
//! latencies from the time a request was due, one thread. The bare server is the roofline of the same
//! minutes. The rig runs both beside Corelog and Apache Kafka and writes the table.

pub mod bare;
pub mod baseline;
pub mod beside;
pub mod clock;
pub mod cluster;
pub mod compaction;
pub mod console;
pub mod end_to_end;
pub mod endpoint;
pub mod fetch;
pub mod groups;
pub mod growth;
pub mod headline;
pub mod idle;
pub mod machine;
pub mod many;
pub mod outcome;
pub mod pauses;
pub mod pipe;
pub mod produce;
pub mod recovery;
pub mod report;
pub mod rig;
pub mod runtimes;
pub mod scrape;
pub mod security;
pub mod servers;
pub mod share;
pub mod side_by_side;
pub mod sys;
mod table;
pub mod template;
pub mod tiered;
pub mod transactions;
pub mod workload;
