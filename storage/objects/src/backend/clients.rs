//! Builds the clients of Google and Azure from the keys under `rsm.config.storage.`, as Aiven's plugin reads
//! them.
//!
//! `object_store` panics on an HTTP request that cannot be encoded, so every value that goes into a URL or a
//! header is checked here. The environment and the cloud's instance metadata are used only where no
//! credentials are configured.

use std::sync::Arc;

use hyper::Uri;
use metadata::config::Props;
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use object_store::{RetryConfig, StaticCredentialProvider};
use url::Url;

use super::bucket::Bucket;
use super::credentials::{self, CredentialsFile};
use super::http::Http;
use crate::options::{Options, is_name};

pub fn google(storage: &Options<'_>) -> Result<Bucket, String> {
    let gcs = storage.under("gcs.");
    let builder = GoogleCloudStorageBuilder::new();
    let sources =
        (gcs.text("credentials.json"), gcs.text("credentials.path"), gcs.flag("credentials.default")?);
    let mut builder = match sources {
        (Some(json), None, None) => {
            match credentials::access_token(json.as_bytes())
                .map_err(|cause| gcs.error("credentials.json", cause))?
            {
                Some(token) => builder.with_credentials(Arc::new(StaticCredentialProvider::new(token))),
                None => builder.with_service_account_key(json),
            }
        }
        (None, Some(path), None) => match CredentialsFile::open(path, credentials::read_access_token) {
            Ok(file) => builder.with_credentials(Arc::new(file)),
            // `with_application_credentials` accepts the credential files of both service accounts and users.
            Err(_) => builder.with_application_credentials(path),
        },
        (None, None, Some(true)) => GoogleCloudStorageBuilder::from_env(),
        (None, None, Some(false)) => {
            let none = StaticCredentialProvider::new(GcpCredential { bearer: String::new() });
            builder.with_credentials(Arc::new(none)).with_skip_signature(true)
        }
        _ => return Err(gcs.error("credentials.*", "set exactly one of json, path and default")),
    };
    if let Some(endpoint) = endpoint(&gcs, "endpoint.url")? {
        builder = builder.with_base_url(&endpoint);
    }
    let builder = builder.with_bucket_name(gcs.name("bucket.name")?).with_retry(no_retries());
    // The parser's error is dropped, because it may quote the credentials.
    let invalid = |_| gcs.error("credentials.*", "the credentials cannot be read, or are not Google's JSON");
    Ok(Bucket::new(builder.with_http_connector(Http::new(true)?).build().map_err(invalid)?, None))
}

pub fn azure(storage: &Options<'_>) -> Result<Bucket, String> {
    let azure = storage.under("azure.");
    let (account, key, sas, endpoint) = match azure.text("connection.string") {
        Some(text) => {
            let pairs = text.split(';').filter_map(|pair| pair.split_once('='));
            let props: Props =
                pairs.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect();
            connection_string(&Options::new(&props, ""))
                .map_err(|cause| azure.error("connection.string", cause))?
        }
        None => {
            let endpoint = endpoint(&azure, "endpoint.url")?;
            let has_only_endpoint = endpoint.is_some() && azure.text("account.name").is_none();
            let account = if has_only_endpoint {
                account_of(endpoint.as_deref())
            } else {
                azure.name("account.name")?
            };
            let owned = |key: &str| azure.text(key).map(str::to_owned);
            (account.to_owned(), owned("account.key"), owned("sas.token"), endpoint)
        }
    };
    let mut builder = match (key, sas) {
        (Some(key), None) => MicrosoftAzureBuilder::new().with_access_key(key),
        (None, Some(sas)) => MicrosoftAzureBuilder::new().with_config(AzureConfigKey::SasKey, sas),
        (None, None) => MicrosoftAzureBuilder::from_env(),
        (Some(_), Some(_)) => return Err(azure.error("*", "set an account key or a SAS token, not both")),
    };
    if let Some(endpoint) = endpoint {
        builder = builder.with_endpoint(endpoint);
    }
    let client = builder
        .with_account(account)
        .with_container_name(azure.name("container.name")?)
        .with_retry(no_retries())
        .with_http_connector(Http::new(true)?)
        .build()
        .map_err(|_| {
            azure.error("*", "the account key, the SAS token or the identity in the environment is invalid")
        })?;
    Ok(Bucket::new(client, None).with_batch_deletes())
}

/// Name, key, SAS token and endpoint.
type Account = (String, Option<String>, Option<String>, Option<String>);

fn connection_string(fields: &Options<'_>) -> Result<Account, String> {
    let (account, endpoint) = match endpoint(fields, "BlobEndpoint")? {
        Some(endpoint) if fields.text("AccountName").is_none() => {
            (account_of(Some(&endpoint)).to_owned(), endpoint)
        }
        Some(endpoint) => (fields.name("AccountName")?.to_owned(), endpoint),
        None => {
            let or =
                |key: &str, default: &'static str| fields.text(key).map_or(Ok(default), |_| fields.name(key));
            let (scheme, suffix) =
                (or("DefaultEndpointsProtocol", "https")?, or("EndpointSuffix", "core.windows.net")?);
            let account = fields.name("AccountName")?;
            (account.to_owned(), format!("{scheme}://{account}.blob.{suffix}"))
        }
    };
    let owned = |key: &str| fields.text(key).map(str::to_owned);
    let (key, sas) = (owned("AccountKey"), owned("SharedAccessSignature"));
    if key.is_none() && sas.is_none() {
        return Err("must have AccountKey or SharedAccessSignature".to_owned());
    }
    Ok((account, key, sas, Some(endpoint)))
}

/// The first label of the endpoint's host.
fn account_of(endpoint: Option<&str>) -> &str {
    let host = endpoint.and_then(|endpoint| endpoint.split_once("://")).map_or("", |(_, rest)| rest);
    host.split(['.', ':', '/']).next().unwrap_or_default()
}

/// An HTTP or HTTPS URL without user, query or a slash at its end.
pub(super) fn endpoint(options: &Options<'_>, key: &str) -> Result<Option<String>, String> {
    let Some(text) = options.text(key) else { return Ok(None) };
    let is_valid = |uri: Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.path().split('/').all(is_name)
            && Url::parse(text).is_ok()
    };
    match !text.contains(['@', '?', '#']) && text.parse().is_ok_and(is_valid) {
        true => Ok(Some(text.trim_end_matches('/').to_owned())),
        false => Err(options.error(key, "must be a URL such as https://host:port")),
    }
}

/// Disables the retries of `object_store`. The backend retries instead, so that it can count and log every
/// attempt.
pub(super) fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}
