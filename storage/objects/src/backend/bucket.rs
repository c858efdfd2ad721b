//! One attempt of each request to a bucket, through `object_store`, and what its errors mean.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use hyper::StatusCode;
use object_store::multipart::{MultipartStore, PartId};
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, Error, GetOptions, ObjectStore, ObjectStoreExt, PutPayload, RetryConfig,
};
use storage::store::StoreError;

use super::renewal::{CredentialsError, Renewal};
use super::response::{RequestError, VALUE_LEN_MAX, innermost};
use super::{Extent, not_found, too_short};
use crate::audit::Listing;
use crate::buffer::Buffer;
use crate::failure::{Failure, Outcome};
use crate::slices::yield_between;

const LIST_PAGE_TIMEOUT: Duration = Duration::from_mins(1);
/// Only these prove that an object or an upload is gone. An ingress without a route returns 404 too, and so
/// does a wrong bucket name.
const MISSING_CODES: [&str; 3] = ["NoSuchKey", "NoSuchUpload", "BlobNotFound"];

trait Client: ObjectStore + MultipartStore {}

impl<T: ObjectStore + MultipartStore> Client for T {}

pub struct Bucket {
    client: Box<dyn Client>,
    /// The same client with a checksum header on uploads. S3 demands one under Object Lock, and some
    /// compatible stores reject it.
    checksum_client: Option<Box<dyn Client>>,
    needs_checksums: AtomicBool,
    attributes: Attributes,
    /// True for Azure, where deletions are sent as batch requests and `object_store` drops the error codes of
    /// the subrequests.
    deletes_in_batches: bool,
    /// The host, and its proxy, for error messages.
    peer: String,
    /// `None` if the credentials need no issuer.
    renewal: Option<Arc<Renewal>>,
}

impl Bucket {
    pub(super) fn new(
        client: impl ObjectStore + MultipartStore,
        peer: String,
        renewal: Option<Arc<Renewal>>,
    ) -> Self {
        Self {
            client: Box::new(client),
            checksum_client: None,
            needs_checksums: AtomicBool::new(false),
            attributes: Attributes::new(),
            deletes_in_batches: false,
            peer,
            renewal,
        }
    }

    pub(super) fn with_storage_class(self, class: Option<&str>) -> Self {
        let attribute = class.map(|class| (Attribute::StorageClass, class.to_owned()));
        Self { attributes: attribute.into_iter().collect(), ..self }
    }

    pub(super) fn with_checksum_client(self, client: impl ObjectStore + MultipartStore) -> Self {
        Self { checksum_client: Some(Box::new(client)), ..self }
    }

    pub(super) fn with_batch_deletes(self) -> Self {
        Self { deletes_in_batches: true, ..self }
    }

    pub(super) async fn get(&self, key: &Path, extent: &Extent) -> Outcome<Buffer> {
        let range = if let Extent::Range(range) = extent { Some(range.clone()) } else { None };
        let response = self.client.get_opts(key, GetOptions::new().with_range(range)).await;
        let response = response.map_err(|error| self.failure(key, &error))?;
        let range = extent.within(key, response.meta.size)?;
        let wrong_length = || self.unavailable("the response does not have the requested length");
        if response.range != range {
            return Err(wrong_length());
        }
        let mut buffer = Buffer::new((range.end - range.start) as usize);
        let mut filled = 0;
        let mut body = response.into_stream();
        while let Some(piece) = body.next().await {
            let piece = piece.map_err(|error| self.failure(key, &error))?;
            buffer.get_mut(filled..filled + piece.len()).ok_or_else(wrong_length)?.copy_from_slice(&piece);
            yield_between(filled, filled + piece.len());
            filled += piece.len();
        }
        if filled == buffer.len() { Ok(buffer) } else { Err(wrong_length()) }
    }

    pub(super) async fn size(&self, key: &Path) -> Outcome<u64> {
        match self.client.head(key).await {
            // A response to HEAD has no body with an error code.
            Err(error) if request_error(&error).is_some_and(|it| it.has_status(StatusCode::NOT_FOUND)) => {
                Err(self.confirm_missing(key).await)
            }
            meta => meta.map(|meta| meta.size).map_err(|error| self.failure(key, &error)),
        }
    }

    pub(super) async fn put(&self, key: &Path, pieces: &[Bytes]) -> Outcome<()> {
        let has_checksum = self.needs_checksums.load(Ordering::Relaxed);
        let put =
            self.uploader(has_checksum).put_opts(key, payload(pieces), self.attributes.clone().into()).await;
        put.map(drop).map_err(|error| self.on_upload_error(key, has_checksum, &error))
    }

    /// Starts a multipart upload. Either all of its parts have checksums or none, so that choice is encoded
    /// at the start of the returned id.
    pub(super) async fn begin_upload(&self, key: &Path) -> Outcome<String> {
        let has_checksum = self.needs_checksums.load(Ordering::Relaxed);
        let upload =
            self.uploader(has_checksum).create_multipart_opts(key, self.attributes.clone().into()).await;
        let upload = upload.map_err(|error| self.on_upload_error(key, has_checksum, &error))?;
        (upload.len() <= VALUE_LEN_MAX)
            .then(|| format!("{}{upload}", u8::from(has_checksum)))
            .ok_or_else(|| self.unavailable("the upload id is too long"))
    }

    pub(super) async fn put_part(
        &self,
        key: &Path,
        upload: &str,
        number: usize,
        pieces: &[Bytes],
    ) -> Outcome<String> {
        let (has_checksum, id) = split_upload(upload);
        let part = self.uploader(has_checksum).put_part(key, &id, number, payload(pieces)).await;
        part.map(|part| part.content_id).map_err(|error| self.on_upload_error(key, has_checksum, &error))
    }

    pub(super) async fn complete_upload(&self, key: &Path, upload: &str, tags: &[String]) -> Outcome<()> {
        let parts = tags.iter().map(|tag| PartId { content_id: tag.clone() }).collect();
        let (has_checksum, id) = split_upload(upload);
        let completed = self.uploader(has_checksum).complete_multipart(key, &id, parts).await;
        completed.map(drop).map_err(|error| self.failure(key, &error))
    }

    pub(super) async fn abort_upload(&self, key: &Path, upload: &str) -> Outcome<()> {
        self.client
            .abort_multipart(key, &split_upload(upload).1)
            .await
            .map_err(|error| self.failure(key, &error))
    }

    pub(super) async fn delete(&self, key: &Path) -> Outcome<()> {
        match self.client.delete(key).await {
            Err(Error::NotFound { .. }) if self.deletes_in_batches => Err(self.confirm_missing(key).await),
            deleted => deleted.map_err(|error| self.failure(key, &error)),
        }
    }

    pub(super) async fn list(&self, below: &Path) -> Outcome<Listing> {
        let mut objects = self.client.list(Some(below));
        let mut listing = Listing::new();
        loop {
            let next = tokio::time::timeout(LIST_PAGE_TIMEOUT, objects.next()).await;
            let Some(object) = next.map_err(|_| self.timed_out(LIST_PAGE_TIMEOUT))? else {
                return Ok(listing);
            };
            let object = object.map_err(|error| self.describe(&error))?;
            listing.insert(object.location.into(), object.size);
        }
    }

    /// The failure of a request that has no response after `limit`.
    pub(super) fn timed_out(&self, limit: Duration) -> Failure {
        let step = self.renewal.as_ref().and_then(|renewal| renewal.pending_step()).unwrap_or(&self.peer);
        Failure::unavailable(format_args!("{step}: no response within {} ms", limit.as_millis()))
    }

    /// Returns once why the credentials were not renewed, while the previous ones are still valid.
    pub(super) fn take_renewal_error(&self) -> Option<String> {
        self.renewal.as_ref()?.take_error()
    }

    /// Reads an object after a 404 without an error code, to learn whether the object is what is missing.
    async fn confirm_missing(&self, key: &Path) -> Failure {
        match self.get(key, &Extent::Range(0..1)).await {
            Err(failure) if failure.error != StoreError::Corrupt => failure,
            _ => self.unavailable("404 Not Found for an object that exists"),
        }
    }

    fn uploader(&self, has_checksum: bool) -> &dyn Client {
        self.checksum_client.as_ref().filter(|_| has_checksum).unwrap_or(&self.client).as_ref()
    }

    /// If the store rejects an upload as invalid, later uploads toggle the checksum header: they omit it if
    /// this upload had it, and add it otherwise.
    fn on_upload_error(&self, key: &Path, has_checksum: bool, error: &Error) -> Failure {
        const CODES: [&str; 4] = ["InvalidRequest", "InvalidArgument", "MissingContentMD5", "NotImplemented"];
        if request_error(error).is_some_and(|error| error.has_code(&CODES)) {
            self.needs_checksums.store(!has_checksum, Ordering::Relaxed);
        }
        self.failure(key, error)
    }

    fn failure(&self, key: &Path, error: &Error) -> Failure {
        match request_error(error) {
            Some(it) if it.has_status(StatusCode::NOT_FOUND) && it.has_code(&MISSING_CODES) => not_found(key),
            Some(it) if it.has_status(StatusCode::RANGE_NOT_SATISFIABLE) => too_short(key),
            _ => self.describe(error),
        }
    }

    /// An unavailable store, with the host and the step that failed.
    fn describe(&self, error: &Error) -> Failure {
        match innermost(error).downcast_ref::<CredentialsError>() {
            Some(error) => Failure::unavailable(error),
            None => self.unavailable(RequestError::during("reading the response", error)),
        }
    }

    fn unavailable(&self, cause: impl Display) -> Failure {
        Failure::unavailable(format_args!("{}: {cause}", self.peer))
    }
}

/// Disables the retries of `object_store`. The backend retries instead, so that it can count and log every
/// attempt.
pub(super) fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

/// Reads a flag as `object_store` does.
pub(super) fn is_true(value: &str) -> bool {
    ["1", "true", "on", "yes", "y"].iter().any(|it| value.eq_ignore_ascii_case(it))
}

/// Whether the upload has checksums, and the store's id for it.
fn split_upload(upload: &str) -> (bool, String) {
    (upload.starts_with('1'), upload[1..].to_owned())
}

fn payload(pieces: &[Bytes]) -> PutPayload {
    pieces.iter().filter(|piece| !piece.is_empty()).cloned().collect()
}

fn request_error(error: &Error) -> Option<&RequestError> {
    innermost(error).downcast_ref()
}
