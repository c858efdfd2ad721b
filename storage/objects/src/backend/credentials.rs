//! Static keys for S3, and the file of `aws.credentials.file`, which is read again every second while requests are sent.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use metadata::config::properties;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;

use crate::lock;
use crate::options::Options;

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// `options` are those under `aws.`. `None` if neither key is set.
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

pub struct CredentialsFile {
    path: String,
    /// The last valid content, and when the file was last read.
    current: Mutex<(Arc<AwsCredential>, Instant)>,
}

impl CredentialsFile {
    pub fn open(path: &str) -> Result<Self, String> {
        Ok(Self { path: path.to_owned(), current: Mutex::new((Arc::new(read(path)?), Instant::now())) })
    }
}

fn read(path: &str) -> Result<AwsCredential, String> {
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
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut current = lock(&self.current);
        if current.1.elapsed() >= RELOAD_INTERVAL {
            // The file may be half written.
            *current = (read(&self.path).map_or_else(|_| Arc::clone(&current.0), Arc::new), Instant::now());
        }
        Ok(Arc::clone(&current.0))
    }
}

impl std::fmt::Debug for CredentialsFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.path)
    }
}
