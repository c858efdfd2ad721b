//! The measuring commands of `perf`. Each runs its loads on the rig and returns a report.

pub mod beside;
pub mod capacity;
pub mod cluster;
pub mod compaction;
pub mod console;
pub mod cores;
pub mod frozen;
pub mod groups;
pub mod growth;
pub mod headline;
pub mod idle;
pub mod lagging;
pub mod manual;
pub mod many;
pub mod neighbours;
pub mod planning;
pub mod recovery;
pub mod runtimes;
pub mod scrape;
pub mod search;
pub mod security;
pub mod share;
pub mod side_by_side;
pub mod tiered;
pub mod transactions;
