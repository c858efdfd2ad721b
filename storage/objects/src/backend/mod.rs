//! Objects by key, in a bucket or a folder. Every request is counted, and retried with back-off until it
//! times out.
//!
//! Knows nothing of segments. A store that denies access is retried like one that is down, since credentials
//! are rotated.

pub mod azure;
mod bucket;
mod connector;
mod credentials;
mod folder;
pub mod google;
mod http;
mod issuer;
mod renewal;
mod response;
pub mod s3;

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use object_store::path::Path;
use protocol::logging::Level;
use storage::checker::Checker;
use storage::store::StoreError;
use tokio::time::{sleep, timeout};

use crate::audit::Listing;
use crate::buffer::Buffer;
use crate::failure::{Failure, Outcome};
use crate::monitor::{Monitor, Operation, add};
use crate::transform::random;
use bucket::Bucket;
pub use folder::Folder;

/// Retries end this long after the first attempt began.
const RETRY_TIME_DEFAULT: Duration = Duration::from_secs(30);
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// The base timeout of an attempt. The time to transfer its bytes at the minimum rate is added.
const ATTEMPT_TIME_DEFAULT: Duration = Duration::from_secs(15);
const BYTES_PER_SECOND_MIN: u64 = 256 << 10;
const SLOW: Duration = Duration::from_secs(5);

pub enum Target {
    Bucket(Bucket),
    Folder(Folder),
}

#[derive(Clone, Copy, Default)]
pub struct Timeouts {
    /// The timeout of a request, including all its retries.
    pub call: Option<Duration>,
    pub attempt: Option<Duration>,
}

impl Timeouts {
    /// Without a configured timeout, the first retry is always allowed. One attempt of a large request can
    /// outlast the default retry time, and one stalled connection must not fail a whole copy.
    fn allows_retry(&self, attempts_count: u32, elapsed: Duration) -> bool {
        self.call.map_or(attempts_count < 2 || elapsed < RETRY_TIME_DEFAULT, |call| elapsed < call)
    }
}

/// The attempts of one request.
pub struct Retries {
    timeouts: Timeouts,
    began: Instant,
    attempts_count: u32,
    backoff: Duration,
}

impl Retries {
    pub fn new(timeouts: Timeouts) -> Self {
        Self { timeouts, began: Instant::now(), attempts_count: 0, backoff: BACKOFF_MIN }
    }

    /// The delay before the next attempt, or the failure if it is final.
    pub fn backoff_after(&mut self, failure: Failure) -> Outcome<Duration> {
        let [jitter] = random::<1>()?;
        let delay = self.backoff / 2 + self.backoff * u32::from(jitter) / 512;
        self.attempts_count += 1;
        self.backoff = (self.backoff * 2).min(BACKOFF_MAX);
        let is_retried = failure.error == StoreError::Unavailable
            && self.timeouts.allows_retry(self.attempts_count, self.began.elapsed() + delay);
        if is_retried { Ok(delay) } else { Err(failure) }
    }
}

#[derive(Clone)]
pub enum Extent {
    Range(Range<u64>),
    Whole { len_max: u64 },
}

impl Extent {
    /// The byte range to read from an object of `size` bytes.
    fn within(&self, key: &Path, size: u64) -> Outcome<Range<u64>> {
        match self {
            Self::Range(range) if range.end <= size => Ok(range.clone()),
            Self::Range(_) => Err(too_short(key)),
            Self::Whole { len_max } if size <= *len_max => Ok(0..size),
            Self::Whole { .. } => Err(Failure::corrupt(format_args!("{key} is too large"))),
        }
    }
}

fn too_short(key: &Path) -> Failure {
    Failure::corrupt(format_args!("{key} is shorter than its manifest or metadata says"))
}

fn not_found(key: &Path) -> Failure {
    Failure::new(StoreError::NotFound, format_args!("{key} does not exist"))
}

pub struct Backend {
    target: Target,
    pub timeouts: Timeouts,
    monitor: Arc<Monitor>,
    /// For each operation, whether its last attempt failed.
    is_failing: [AtomicBool; 3],
}

/// Calls the named method on the target, whether that is a bucket or a folder.
macro_rules! on_target {
    ($backend:expr, $method:ident($($argument:expr),*)) => {
        async move {
            match &$backend.target {
                Target::Bucket(bucket) => bucket.$method($($argument),*).await,
                Target::Folder(folder) => folder.$method($($argument),*).await,
            }
        }
    };
}

impl Backend {
    pub fn new(target: Target, timeouts: Timeouts, monitor: Arc<Monitor>) -> Self {
        Self { target, timeouts, monitor, is_failing: Default::default() }
    }

    pub fn is_folder(&self) -> bool {
        matches!(self.target, Target::Folder(_))
    }

    /// Reads an object without retrying. The cache retries instead, so that a load holds no memory while it
    /// backs off.
    pub async fn get(&self, key: &Path, extent: Extent) -> Outcome<Buffer> {
        let len = match &extent {
            Extent::Range(range) if range.is_empty() => return Ok(Buffer::new(0)),
            Extent::Range(range) => range.end - range.start,
            Extent::Whole { .. } => 0,
        };
        let extent = &extent;
        let limit = self.attempt_time(Instant::now(), len);
        let buffer = self.attempt(Operation::Get, key, limit, on_target!(self, get(key, extent))).await?;
        add(&self.monitor.metrics.of(Operation::Get).bytes, buffer.len() as u64);
        Ok(buffer)
    }

    /// Like [`Self::get`], for `len` bytes of a log in a folder, from the position of `checker` on. Also
    /// returns the position at which the whole, valid batches end.
    pub async fn get_checked(&self, key: &Path, checker: Checker, len: u32) -> Outcome<(Buffer, u64)> {
        let Target::Folder(folder) = &self.target else { unreachable!("only a folder is read in runs") };
        let limit = self.attempt_time(Instant::now(), len.into());
        let checked = self.attempt(Operation::Get, key, limit, folder.get_checked(key, checker, len)).await?;
        add(&self.monitor.metrics.of(Operation::Get).bytes, len.into());
        Ok(checked)
    }

    /// `None` if there is no such object.
    pub async fn size(&self, key: &Path) -> Outcome<Option<u64>> {
        match self.call(Operation::Get, key, 0, || on_target!(self, size(key))).await {
            Err(failure) if failure.error == StoreError::NotFound => Ok(None),
            size => size.map(Some),
        }
    }

    pub async fn put(&self, key: &Path, pieces: &[Bytes]) -> Outcome<()> {
        self.write(key, pieces, || on_target!(self, put(key, pieces))).await
    }

    /// Returns the id of a multipart upload.
    pub async fn begin_upload(&self, key: &Path) -> Outcome<String> {
        self.write(key, &[], || on_target!(self, begin_upload(key))).await
    }

    /// `number` counts from 0. Returns the part's tag.
    pub async fn put_part(
        &self,
        key: &Path,
        upload: &str,
        number: usize,
        position: u64,
        pieces: &[Bytes],
    ) -> Outcome<String> {
        let attempt = || async move {
            match &self.target {
                Target::Bucket(bucket) => bucket.put_part(key, upload, number, pieces).await,
                Target::Folder(folder) => {
                    folder.put_part(key, position, pieces).await.map(|()| String::new())
                }
            }
        };
        self.write(key, pieces, attempt).await
    }

    pub async fn complete_upload(&self, key: &Path, upload: &str, tags: &[String]) -> Outcome<()> {
        let Target::Bucket(bucket) = &self.target else { return Ok(()) };
        // A store may take long to assemble the parts, so this attempt gets the timeout of a 16 MiB transfer.
        let joined =
            self.call(Operation::Put, key, 16 << 20, || bucket.complete_upload(key, upload, tags)).await;
        match joined {
            // The upload no longer exists if an earlier attempt completed it and the response was lost. No
            // other upload uses this key, so an existing object proves success.
            Err(failure) if failure.error == StoreError::NotFound && self.size(key).await?.is_some() => {
                Ok(())
            }
            joined => joined.map_err(|failure| Failure::unavailable(failure.cause)),
        }
    }

    /// Syncs the directory entries of the objects in the same folder as `key`.
    pub async fn sync_names(&self, key: &Path) -> Outcome<()> {
        let Target::Folder(folder) = &self.target else { return Ok(()) };
        // Not retried: a second fsync can succeed although the first one lost data.
        folder.sync_names(key).await.map_err(|failure| Failure::unavailable(failure.cause))
    }

    pub async fn abort_upload(&self, key: &Path, upload: &str) -> Outcome<()> {
        match &self.target {
            Target::Bucket(bucket) => {
                self.call(Operation::Delete, key, 0, || bucket.abort_upload(key, upload)).await
            }
            Target::Folder(_) => self.delete(key).await,
        }
    }

    /// Succeeds if there is no such object.
    pub async fn delete(&self, key: &Path) -> Outcome<()> {
        match self.call(Operation::Delete, key, 0, || on_target!(self, delete(key))).await {
            Err(failure) if failure.error == StoreError::NotFound => Ok(()),
            deleted => deleted,
        }
    }

    /// Lists the objects under `prefix`. It is not retried, because only a command-line tool uses it.
    pub async fn list(&self, prefix: &str) -> Outcome<Listing> {
        let folder = prefix.rsplit_once('/').map_or("", |(folder, _)| folder);
        let folder = &Path::parse(folder).map_err(|_| Failure::unavailable("the prefix is invalid"))?;
        let mut listing = on_target!(self, list(folder)).await?;
        listing.retain(|key, _| key.starts_with(prefix));
        Ok(listing)
    }

    async fn write<T, F>(&self, key: &Path, pieces: &[Bytes], attempt: impl Fn() -> F) -> Outcome<T>
    where
        F: Future<Output = Outcome<T>>,
    {
        let len = pieces.iter().map(Bytes::len).sum::<usize>() as u64;
        // A 404 for a write means that the bucket or the upload is missing, not an object.
        let written = self
            .call(Operation::Put, key, len, attempt)
            .await
            .map_err(|it| Failure::unavailable(it.cause))?;
        add(&self.monitor.metrics.of(Operation::Put).bytes, len);
        Ok(written)
    }

    async fn call<T, F>(
        &self,
        operation: Operation,
        key: &Path,
        len: u64,
        attempt: impl Fn() -> F,
    ) -> Outcome<T>
    where
        F: Future<Output = Outcome<T>>,
    {
        let mut retries = Retries::new(self.timeouts);
        loop {
            match self.attempt(operation, key, self.attempt_time(retries.began, len), attempt()).await {
                Ok(value) => return Ok(value),
                Err(failure) => sleep(retries.backoff_after(failure)?).await,
            }
        }
    }

    async fn attempt<T>(
        &self,
        operation: Operation,
        key: &Path,
        limit: Duration,
        attempt: impl Future<Output = Outcome<T>>,
    ) -> Outcome<T> {
        let metrics = self.monitor.metrics.of(operation);
        let is_failing = &self.is_failing[operation as usize];
        let fields = || vec![("operation", operation.name().to_owned()), ("key", key.to_string())];
        let began = Instant::now();
        let mut pending = pin!(attempt);
        let mut outcome = timeout(limit.min(SLOW), &mut pending).await;
        if outcome.is_err() && limit > SLOW {
            self.monitor.log(Level::Warn, "remote store is slow", fields());
            outcome = timeout(limit - SLOW, &mut pending).await;
        }
        add(&metrics.requests, 1);
        add(&metrics.time_us, began.elapsed().as_micros() as u64);
        let bucket = if let Target::Bucket(bucket) = &self.target { Some(bucket) } else { None };
        if let Some(error) = bucket.and_then(Bucket::take_renewal_error) {
            let message = "failed to renew the remote store's credentials; using the previous ones";
            self.monitor.log(Level::Warn, message, vec![("error", error)]);
        }
        let failure = match outcome {
            Err(_) => bucket.map_or_else(|| Failure::unavailable("no response"), |it| it.timed_out(limit)),
            Ok(Err(failure)) if failure.error == StoreError::Unavailable => failure,
            Ok(outcome) => {
                if is_failing.swap(false, Ordering::Relaxed) {
                    self.monitor.log(Level::Info, "remote store responds again", fields());
                }
                return outcome;
            }
        };
        add(&metrics.errors, 1);
        is_failing.store(true, Ordering::Relaxed);
        let mut fields = fields();
        fields.push(("error", failure.cause.to_string()));
        self.monitor.log(Level::Warn, "remote store request failed; retrying", fields);
        Err(failure)
    }

    fn attempt_time(&self, began: Instant, len: u64) -> Duration {
        // Folders get no timeout: a file operation cannot be cancelled, and a retry would only block another
        // thread.
        if self.is_folder() {
            return Duration::MAX;
        }
        let default = ATTEMPT_TIME_DEFAULT + Duration::from_secs(len / BYTES_PER_SECOND_MIN);
        let left = self.timeouts.call.map_or(Duration::MAX, |call| call.saturating_sub(began.elapsed()));
        self.timeouts.attempt.unwrap_or(default).min(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempt_that_outlasts_the_retry_time_is_retried_unless_a_call_timeout_is_set() {
        let seconds = Duration::from_secs;
        let default = Timeouts::default();
        assert!(default.allows_retry(1, seconds(47)) && default.allows_retry(9, seconds(29)));
        assert!(!default.allows_retry(2, seconds(30)));
        assert!(!Timeouts { call: Some(seconds(40)), ..default }.allows_retry(1, seconds(47)));
    }
}
