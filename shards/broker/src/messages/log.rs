//! Log messages as values. Pure code returns them as effects, and the I/O layer formats and writes them.

pub use protocol::logging::Level;

/// The message for a connection that the node closes for a reason of its own, and how often each reason is
/// logged in ten seconds.
pub const CLOSING: &str = "closing the connection";
pub const CLOSES_LOGGED_COUNT_MAX: u64 = 20;
/// A reason that both the broker and the I/O layer give.
pub const STUCK_SHARD: &str = "a shard is stuck, and other brokers have taken over";

/// A log message and its fields.
#[derive(Debug)]
pub struct LogLine {
    /// The source file that logs it.
    file: &'static str,
    pub level: Level,
    /// Constant, so that operators can search for it. Values go into `fields`.
    pub message: &'static str,
    pub fields: Vec<(&'static str, String)>,
}

impl LogLine {
    #[must_use]
    #[track_caller]
    pub fn new(level: Level, message: &'static str, fields: Vec<(&'static str, String)>) -> Self {
        Self { file: std::panic::Location::caller().file(), level, message, fields }
    }

    /// The source path within this crate, such as `partitions/tasks/rounds.rs`; empty for other crates.
    #[must_use]
    pub fn source_path(&self) -> &'static str {
        self.file.split_once("broker/src/").map_or("", |(_, path)| path)
    }
}
