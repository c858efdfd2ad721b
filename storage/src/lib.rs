//! One partition's log as data: validates, lays out and locates bytes, and plans the I/O.
//!
//! The on-disk layout is exactly Kafka's (`FORMAT.md`). Everything but `jobs` is pure: no clock, no I/O, no
//! randomness but the generator it is given. `jobs` works over the small file trait in [`file`]. The crate is
//! independent of requests, groups and broker ids.

#![forbid(unsafe_code)]

pub mod batch;
pub mod checker;
pub mod checkpoint;
pub mod config;
pub mod epochs;
pub mod file;
pub mod index;
pub mod jobs;
pub mod log;
pub mod lookup;
pub mod meta_properties;
pub mod names;
pub mod producers;
pub mod remote;
pub mod scrub;
pub mod search;
pub mod segment;
pub mod snapshot;
pub mod store;
pub mod txn_index;
pub mod work;

pub use config::LogConfig;
pub use file::{Disk, DiskSpace, File, FileHandle, FileRef, OpenMode};
pub use log::{AppendError, Loaded, Located, Log, Placement, ReadError, ReadRange, Rollback};
pub use segment::SegmentId;
