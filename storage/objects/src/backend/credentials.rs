//! Static keys for S3, access tokens for Google, and files with either, which are reloaded every second while
//! requests are sent.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use metadata::config::properties;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use object_store::gcp::GcpCredential;
use serde_json::Value;

use crate::lock;
use crate::options::{Options, is_token};

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Reads the static access key id and secret key from the `aws.*` options; `None` if neither is set.
pub fn keys(options: &Options<'_>) -> Result<Option<AwsCredential>, String> {
    match (options.token("access.key.id")?, options.text("secret.access.key")) {
        (Some(id), Some(secret)) => {
            let token = options.token("session.token")?.map(str::to_owned);
            Ok(Some(AwsCredential { key_id: id.to_owned(), secret_key: secret.to_owned(), token }))
        }
        (None, None) => Ok(None),
        _ => Err(options.error("access.key.id", "must be set together with aws.secret.access.key")),
    }
}

/// Parses Google credentials in the format of Aiven's plugin, which has an `access_token` and no `type`.
/// `None` for any other format.
pub fn access_token(json: &[u8]) -> Result<Option<GcpCredential>, String> {
    let root: Value = serde_json::from_slice(json).unwrap_or_default();
    match root["access_token"].as_str().filter(|_| root.get("type").is_none()) {
        Some(token) if !is_token(token) => {
            Err("access_token must be printable ASCII without spaces".to_owned())
        }
        token => Ok(token.map(|token| GcpCredential { bearer: token.to_owned() })),
    }
}

pub struct CredentialsFile<T> {
    path: String,
    read: fn(&str) -> Result<T, String>,
    /// The last valid content, and when the file was last read.
    current: Mutex<(Arc<T>, Instant)>,
}

impl<T> CredentialsFile<T> {
    pub fn open(path: &str, read: fn(&str) -> Result<T, String>) -> Result<Self, String> {
        Ok(Self { path: path.to_owned(), read, current: Mutex::new((Arc::new(read(path)?), Instant::now())) })
    }
}

pub fn read_access_token(path: &str) -> Result<GcpCredential, String> {
    let json = std::fs::read(path).map_err(|error| format!("{path}: {error}"))?;
    access_token(&json)?.ok_or_else(|| format!("{path} has no access_token"))
}

pub fn read_keys(path: &str) -> Result<AwsCredential, String> {
    let text = std::fs::read(path).map_err(|error| format!("{path}: {error}"))?;
    let props = properties::into_props(properties::parse(&text).map_err(|error| format!("{path}: {error}"))?);
    for prefix in ["rsm.config.storage.aws.", "aws."] {
        if let Some(keys) = keys(&Options::new(&props, prefix))? {
            return Ok(keys);
        }
    }
    Err(format!("{path} must set aws.access.key.id and aws.secret.access.key"))
}

#[async_trait]
impl<T: Send + Sync> CredentialProvider for CredentialsFile<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let mut current = lock(&self.current);
        if current.1.elapsed() >= RELOAD_INTERVAL {
            // Keep the previous credentials on an error, since the file may be partly written.
            *current =
                ((self.read)(&self.path).map_or_else(|_| Arc::clone(&current.0), Arc::new), Instant::now());
        }
        Ok(Arc::clone(&current.0))
    }
}

impl<T> std::fmt::Debug for CredentialsFile<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.path)
    }
}
