//! Builds the client of a bucket from the keys under `rsm.config.storage.`, as Aiven's plugin reads them.
//!
//! `object_store` panics on a request that cannot be written, so every value that goes into a URL or a header is checked here.
//! The environment and the cloud's instance metadata are used only where no credentials are configured.

use std::sync::Arc;

use hyper::Uri;
use metadata::config::Props;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use object_store::{RetryConfig, StaticCredentialProvider};
use url::Url;

use super::bucket::Bucket;
use super::credentials::{self, CredentialsFile};
use super::http::Http;
use crate::options::{Options, is_name};

pub fn s3(storage: &Options<'_>) -> Result<Bucket, String> {
    let (s3, aws) = (storage.under("s3."), storage.under("aws."));
    let (bucket, region) = (s3.name("bucket.name")?, s3.name("region")?);
    let mut builder = s3_credentials(&aws)?.with_bucket_name(bucket).with_region(region);
    // As in Amazon's clients, the bucket goes into the host name where that is possible.
    let is_label =
        bucket.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let mut is_in_host = is_label && s3.flag("path.style.access.enabled")? != Some(true);
    if let Some(mut endpoint) = endpoint(&s3, "endpoint.url")? {
        is_in_host &= Url::parse(&endpoint).is_ok_and(|url| url.domain().is_some());
        if is_in_host {
            endpoint = endpoint.replacen("://", &format!("://{bucket}."), 1);
        }
        // This key wins over any endpoint in the environment.
        builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint);
    }
    let client = builder
        .with_virtual_hosted_style_request(is_in_host)
        // Not every store that speaks S3 has DeleteObjects.
        .with_disable_bulk_delete(true)
        .with_retry(no_retries())
        .with_http_connector(Http::new(aws.flag("certificate.check.enabled")? != Some(false))?)
        .build()
        .map_err(|error| s3.error("*", error))?;
    Ok(Bucket::new(client, s3.token("storage.class")?))
}

fn s3_credentials(aws: &Options<'_>) -> Result<AmazonS3Builder, String> {
    const CLASS: &str = "credentials.provider.class";
    let builder = AmazonS3Builder::new();
    let class = match (credentials::keys(aws)?, aws.text("credentials.file"), aws.text(CLASS)) {
        (Some(keys), None, None) => {
            return Ok(builder.with_credentials(Arc::new(StaticCredentialProvider::new(keys))));
        }
        (None, Some(path), None) => {
            let file = CredentialsFile::open(path).map_err(|cause| aws.error("credentials.file", cause))?;
            return Ok(builder.with_credentials(Arc::new(file)));
        }
        (None, None, class) => class,
        _ => {
            return Err(aws.error(
                "*",
                "set only one of access.key.id, credentials.file and credentials.provider.class",
            ));
        }
    };
    match class.map(|class| class.trim_start_matches("software.amazon.awssdk.auth.credentials.")) {
        Some("AnonymousCredentialsProvider") => return Ok(builder.with_skip_signature(true)),
        None
        | Some(
            "DefaultCredentialsProvider"
            | "EnvironmentVariableCredentialsProvider"
            | "WebIdentityTokenFileCredentialsProvider"
            | "ContainerCredentialsProvider"
            | "InstanceProfileCredentialsProvider",
        ) => {}
        Some(class) => return Err(aws.error(CLASS, format_args!("{class} cannot be loaded"))),
    }
    let builder = AmazonS3Builder::from_env();
    for key in [AmazonS3ConfigKey::AccessKeyId, AmazonS3ConfigKey::Token] {
        if builder
            .get_config_value(&key)
            .is_some_and(|value| !value.bytes().all(|byte| byte.is_ascii_graphic()))
        {
            return Err(format!("{} must be printable ASCII without spaces", key.as_ref().to_uppercase()));
        }
    }
    let has = |key| builder.get_config_value(&key).is_some();
    let needs_instance_metadata = !(has(AmazonS3ConfigKey::AccessKeyId)
        || has(AmazonS3ConfigKey::ContainerCredentialsRelativeUri)
        || (has(AmazonS3ConfigKey::WebIdentityTokenFile) && has(AmazonS3ConfigKey::RoleArn))
        || (has(AmazonS3ConfigKey::ContainerCredentialsFullUri)
            && has(AmazonS3ConfigKey::ContainerAuthorizationTokenFile)));
    let is_off =
        std::env::var("AWS_EC2_METADATA_DISABLED").is_ok_and(|value| value.eq_ignore_ascii_case("true"));
    if needs_instance_metadata && is_off {
        return Err(
            aws.error("access.key.id", "no credentials are set, and AWS_EC2_METADATA_DISABLED is true")
        );
    }
    Ok(builder)
}

pub fn google(storage: &Options<'_>) -> Result<Bucket, String> {
    let gcs = storage.under("gcs.");
    let builder = GoogleCloudStorageBuilder::new();
    let sources =
        (gcs.text("credentials.json"), gcs.text("credentials.path"), gcs.flag("credentials.default")?);
    let mut builder = match sources {
        (Some(json), None, None) => builder.with_service_account_key(json),
        // It takes a service account's file and a user's alike.
        (None, Some(path), None) => builder.with_application_credentials(path),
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
    // The parser's own message may quote the credentials.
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
    Ok(Bucket::new(client, None))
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
fn endpoint(options: &Options<'_>, key: &str) -> Result<Option<String>, String> {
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

/// The backend retries, so that it can count and log every attempt.
fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}
