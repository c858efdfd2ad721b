//! File work over the small file trait: opening and recovering logs, finishing segments, removing them,
//! checkpoints.
//!
//! Straight-line code that owns its inputs and may take long; it runs on a job thread, or in the simulator on
//! its disk, which may crash it at any file operation. Decides nothing that the pure part can decide.

pub mod boot;
mod check;
pub mod clean;
pub mod copy;
pub mod create;
pub mod dir;
mod meta_file;
pub mod disk;
pub mod future;
pub mod hole_marks;
pub mod log_start;
pub mod open;
pub mod perform;
mod recover;
mod refill;
pub mod replace;
mod replay;
pub mod truncate;
pub mod unsynced;
pub mod walk;
