//! A failure inside the store: the error for the caller, and the cause for the log.

use std::fmt::Display;
use std::sync::Arc;

use storage::store::StoreError;

#[derive(Clone, Debug)]
pub struct Failure {
    pub error: StoreError,
    pub cause: Arc<str>,
}

pub type Outcome<T> = Result<T, Failure>;

impl Failure {
    pub fn new(error: StoreError, cause: impl Display) -> Self {
        Self { error, cause: cause.to_string().into() }
    }

    pub fn corrupt(cause: impl Display) -> Self {
        Self::new(StoreError::Corrupt, cause)
    }

    pub fn unavailable(cause: impl Display) -> Self {
        Self::new(StoreError::Unavailable, cause)
    }

    pub fn stopping() -> Self {
        Self::unavailable("the store is stopping")
    }
}

/// Runs file I/O or a long computation on a blocking thread, not on one that serves sockets.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Outcome<T> + Send + 'static) -> Outcome<T> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|_| Err(Failure::stopping()))
}
