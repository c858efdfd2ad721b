//! File errors, reduced to the cases that the broker handles differently.

use std::fmt;

/// Why a file operation failed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum IoFailure {
    /// A resource is exhausted. The write is rolled back, and service resumes by itself.
    Full(Shortage),
    /// The file was deleted in the meantime.
    NotFound,
    /// The file ends before the requested range does.
    Short,
    /// Any other errno (EIO, a failed sync). The log dir is offline until restart.
    Broken(i32),
}

/// The exhausted resource. All are handled alike; only the log message differs.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Shortage {
    /// ENOSPC or EDQUOT.
    Space,
    /// EMFILE or ENFILE.
    Descriptors,
    /// ENOMEM.
    Memory,
}

impl IoFailure {
    /// EPERM, EACCES or EISDIR: one file may not be opened, which says nothing of its disk.
    #[must_use]
    pub fn is_denied(self) -> bool {
        matches!(self, Self::Broken(1 | 13 | 21))
    }

    /// The `error` field of a log message.
    #[must_use]
    pub fn field(self) -> (&'static str, String) {
        ("error", self.to_string())
    }
}

/// The operating system's own text, where there is one.
impl fmt::Display for IoFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Full(Shortage::Space) => f.write_str("No space left on device, or disk quota exceeded"),
            Self::Full(Shortage::Descriptors) => f.write_str("Too many open files"),
            Self::Full(Shortage::Memory) => f.write_str("Cannot allocate memory"),
            Self::NotFound => f.write_str("No such file or directory"),
            Self::Short => f.write_str("unexpected end of file"),
            Self::Broken(0) => f.write_str("invalid file content or incomplete I/O"),
            Self::Broken(errno) => std::io::Error::from_raw_os_error(errno).fmt(f),
        }
    }
}

impl Shortage {
    /// The `lack` field of a log message.
    #[must_use]
    pub fn field(self) -> (&'static str, String) {
        let name = match self {
            Self::Space => "Space",
            Self::Descriptors => "Descriptors",
            Self::Memory => "Memory",
        };
        ("lack", name.to_owned())
    }
}

pub type IoResult<T> = Result<T, IoFailure>;

/// Classifies an error of a job or of the event loop.
pub fn io_failure(error: &std::io::Error) -> IoFailure {
    match error.raw_os_error() {
        Some(28 | 122) => IoFailure::Full(Shortage::Space),
        // Running out of memory or descriptors is transient and no fault of the disk.
        Some(12) => IoFailure::Full(Shortage::Memory),
        Some(23 | 24) => IoFailure::Full(Shortage::Descriptors),
        Some(2) => IoFailure::NotFound,
        Some(errno) => IoFailure::Broken(errno),
        None if error.kind() == std::io::ErrorKind::NotFound => IoFailure::NotFound,
        None if error.kind() == std::io::ErrorKind::UnexpectedEof => IoFailure::Short,
        None if error.kind() == std::io::ErrorKind::StorageFull => IoFailure::Full(Shortage::Space),
        None => IoFailure::Broken(0),
    }
}

/// Classifies the result of a sync. After a failed sync the content of the disk is unknown, so it is never
/// retried, whatever the errno. The exception is a lack of descriptors: then the sync never started.
pub fn sync_result(result: std::io::Result<()>) -> IoResult<()> {
    result.map_err(|error| match error.raw_os_error() {
        Some(23 | 24) => IoFailure::Full(Shortage::Descriptors),
        errno => IoFailure::Broken(errno.unwrap_or_default()),
    })
}

/// `result` with its error mapped by [`io_failure`].
pub fn io_result<T>(result: std::io::Result<T>) -> IoResult<T> {
    result.map_err(|error| io_failure(&error))
}
