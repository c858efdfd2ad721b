//! One attempt of each request to a bucket, through `object_store`, and what its errors mean.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use object_store::multipart::{MultipartStore, PartId};
use object_store::path::Path;
use object_store::{Attribute, Attributes, Error, GetOptions, ObjectStore, ObjectStoreExt, PutPayload};

use super::{Extent, not_found, too_short};
use crate::audit::Listing;
use crate::buffer::Buffer;
use crate::failure::{Failure, Outcome};
use crate::slices::yield_between;

const LIST_PAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// The multipart upload id goes into URLs, and `object_store` panics on a URL above 64 KiB.
const UPLOAD_ID_LEN_MAX: usize = 8 << 10;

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
}

impl Bucket {
    pub(super) fn new(client: impl ObjectStore + MultipartStore, storage_class: Option<&str>) -> Self {
        let attributes = storage_class.map(|class| (Attribute::StorageClass, class.to_owned()));
        Self {
            client: Box::new(client),
            checksum_client: None,
            needs_checksums: AtomicBool::new(false),
            attributes: attributes.into_iter().collect(),
            deletes_in_batches: false,
        }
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
        let response = response.map_err(|error| failure(key, &error))?;
        let range = extent.within(key, response.meta.size)?;
        let wrong_length = || Failure::unavailable("the response does not have the requested length");
        if response.range != range {
            return Err(wrong_length());
        }
        let (mut buffer, mut filled) = (Buffer::new((range.end - range.start) as usize), 0);
        let mut body = response.into_stream();
        while let Some(piece) = body.next().await {
            let piece = piece.map_err(|error| failure(key, &error))?;
            buffer.get_mut(filled..filled + piece.len()).ok_or_else(wrong_length)?.copy_from_slice(&piece);
            yield_between(filled, filled + piece.len());
            filled += piece.len();
        }
        if filled == buffer.len() { Ok(buffer) } else { Err(wrong_length()) }
    }

    pub(super) async fn size(&self, key: &Path) -> Outcome<u64> {
        self.client.head(key).await.map(|meta| meta.size).map_err(|error| failure(key, &error))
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
        (upload.len() <= UPLOAD_ID_LEN_MAX)
            .then(|| format!("{}{upload}", u8::from(has_checksum)))
            .ok_or_else(|| Failure::unavailable("the upload id is too long"))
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
        completed.map(drop).map_err(|error| failure(key, &error))
    }

    pub(super) async fn abort_upload(&self, key: &Path, upload: &str) -> Outcome<()> {
        self.client.abort_multipart(key, &split_upload(upload).1).await.map_err(|error| failure(key, &error))
    }

    pub(super) async fn delete(&self, key: &Path) -> Outcome<()> {
        match self.client.delete(key).await {
            // Read the object to distinguish a missing blob from a missing container.
            Err(Error::NotFound { .. }) if self.deletes_in_batches => {
                self.get(key, &Extent::Range(0..1)).await?;
                Err(Failure::unavailable("the deletion did not find an object that exists"))
            }
            deleted => deleted.map_err(|error| failure(key, &error)),
        }
    }

    pub(super) async fn list(&self, below: &Path) -> Outcome<Listing> {
        let (mut objects, mut listing) = (self.client.list(Some(below)), Listing::new());
        loop {
            let next = tokio::time::timeout(LIST_PAGE_TIMEOUT, objects.next()).await;
            let Some(object) = next.map_err(|_| Failure::unavailable("no response"))? else {
                return Ok(listing);
            };
            let object = object.map_err(|error| Failure::unavailable(cause(&error)))?;
            listing.insert(object.location.into(), object.size);
        }
    }

    fn uploader(&self, has_checksum: bool) -> &dyn Client {
        self.checksum_client.as_ref().filter(|_| has_checksum).unwrap_or(&self.client).as_ref()
    }

    /// If the store rejects an upload as invalid, later uploads toggle the checksum header: they omit it if
    /// this upload had it, and add it otherwise.
    fn on_upload_error(&self, key: &Path, has_checksum: bool, error: &Error) -> Failure {
        const CODES: [&str; 4] = ["InvalidRequest", "InvalidArgument", "MissingContentMD5", "NotImplemented"];
        let failure = failure(key, error);
        if CODES.iter().any(|code| failure.cause.contains(code)) {
            self.needs_checksums.store(!has_checksum, Ordering::Relaxed);
        }
        failure
    }
}

/// Whether the upload has checksums, and the store's id for it.
fn split_upload(upload: &str) -> (bool, String) {
    (upload.starts_with('1'), upload[1..].to_owned())
}

fn payload(pieces: &[Bytes]) -> PutPayload {
    pieces.iter().filter(|piece| !piece.is_empty()).cloned().collect()
}

fn failure(key: &Path, error: &Error) -> Failure {
    let cause = cause(error);
    match error {
        // A wrong bucket name must not look like lost objects, or like a deletion that succeeded.
        Error::NotFound { .. }
            if !["NoSuchBucket", "ContainerNotFound"].iter().any(|it| cause.contains(it)) =>
        {
            not_found(key)
        }
        _ if cause.contains("416 Range Not Satisfiable") => too_short(key),
        _ => Failure::unavailable(cause),
    }
}

/// The innermost cause of an error. The outer errors contain the URL, which may include a signature.
pub(super) fn cause(error: &Error) -> String {
    let mut innermost: &dyn std::error::Error = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    let text = innermost.to_string();
    format!(
        "{:.300}",
        text.trim_start_matches("Server returned non-2xx status code: ").trim_end_matches(": ")
    )
}
