//! Builds Google's client from the keys under `rsm.config.storage.gcs.`, as Aiven's plugin reads them.
//!
//! `object_store` panics on an HTTP request that cannot be encoded, so every value that goes into a URL or a
//! header is checked here. The environment and instance metadata are used only with `credentials.default`.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use metadata::config::Props;
use object_store::gcp::{GcpCredential, GcpCredentialProvider, GoogleCloudStorageBuilder};
use object_store::{CredentialProvider, StaticCredentialProvider};
use serde_json::Value;
use tls::proxy::Rules;

use super::bucket::{Bucket, is_true, no_retries};
use super::credentials::{self, CredentialsFile};
use super::http::Http;
use super::issuer::Issuer;
use super::renewal::Renewal;
use crate::lock;
use crate::options::{Options, parse_url};

const ENDPOINT_DEFAULT: &str = "https://storage.googleapis.com";
const TOKEN_URL_DEFAULT: &str = "https://oauth2.googleapis.com/token";
/// The parser's error is dropped, because it may quote the credentials.
const INVALID: &str = "the credentials cannot be read, or are not Google's JSON";
/// The variables that name a credentials file, in the order in which they count.
const FILE_VARIABLES: [&str; 3] =
    ["GOOGLE_SERVICE_ACCOUNT", "GOOGLE_SERVICE_ACCOUNT_PATH", "GOOGLE_APPLICATION_CREDENTIALS"];

enum Identity {
    Anonymous,
    Token(GcpCredentialProvider),
    /// The JSON of a service account, which signs its own tokens, and the file that it was read from.
    ServiceAccount(String, Option<CredentialsFile<String>>),
    Issued(Issuer),
}

/// Signs tokens with the last valid key in a service account's file.
struct ServiceAccountFile {
    file: CredentialsFile<String>,
    http: Http,
    /// The content that was last read, and the signer of the last valid content.
    current: Mutex<(Arc<String>, GcpCredentialProvider)>,
}

pub fn client(storage: &Options<'_>, environment: &Props) -> Result<Bucket, String> {
    let gcs = storage.under("gcs.");
    let variables = Options::new(environment, "");
    let http = Http::new(Rules::Google, environment, true)?;
    let mut endpoint = gcs.url("endpoint.url")?;
    let sources =
        (gcs.text("credentials.json"), gcs.text("credentials.path"), gcs.flag("credentials.default")?);
    let identity = match sources {
        (Some(json), None, None) => in_json(json).map_err(|cause| gcs.error("credentials.json", cause))?,
        (None, Some(path), None) => in_file(path).map_err(|cause| gcs.error("credentials.path", cause))?,
        (None, None, Some(true)) => {
            if endpoint.is_none() {
                endpoint = variables.url("GOOGLE_BASE_URL")?;
            }
            default_identity(&variables)?
        }
        (None, None, Some(false)) => Identity::Anonymous,
        _ => return Err(gcs.error("credentials.*", "set exactly one of json, path and default")),
    };
    // Only a bulk delete would need the JSON API, which an endpoint may lack.
    let builder = GoogleCloudStorageBuilder::new().with_disable_bulk_delete(true);
    let mut renewal = None;
    let builder = match identity {
        // Without a token, the builder would read gcloud's credentials, and fail if that file is invalid.
        Identity::Anonymous => builder.with_bearer_token("").with_skip_signature(true),
        Identity::Token(token) => builder.with_credentials(token),
        Identity::ServiceAccount(json, file) => {
            let root: Value = serde_json::from_str(&json).unwrap_or_default();
            let own = url_field(&root, "gcs_base_url").map_err(|cause| gcs.error("credentials.*", cause))?;
            endpoint = endpoint.or(own);
            let signer = signer_of(&json, &http).ok_or_else(|| gcs.error("credentials.*", INVALID))?;
            match file {
                Some(file) => {
                    let current = Mutex::new((Arc::new(json), signer));
                    builder.with_credentials(Arc::new(ServiceAccountFile {
                        file,
                        http: http.clone(),
                        current,
                    }))
                }
                None => builder.with_credentials(signer),
            }
        }
        Identity::Issued(issuer) => {
            let renewal = renewal.insert(Renewal::new(issuer, &http));
            builder.with_credentials(
                renewal.provider(|grant| GcpCredential { bearer: grant.token.clone().unwrap_or_default() }),
            )
        }
    };
    let endpoint = endpoint.as_deref().unwrap_or(ENDPOINT_DEFAULT);
    let builder = builder.with_base_url(endpoint).with_bucket_name(gcs.name("bucket.name")?);
    let client = builder.with_retry(no_retries()).with_http_connector(http.clone()).build();
    Ok(Bucket::new(client.map_err(|_| gcs.error("credentials.*", INVALID))?, http.peer(endpoint), renewal))
}

/// Google's application default credentials.
fn default_identity(variables: &Options<'_>) -> Result<Identity, String> {
    if variables.text("GOOGLE_SKIP_SIGNATURE").is_some_and(is_true) {
        return Ok(Identity::Anonymous);
    }
    if let Some(token) = variables.token("GOOGLE_BEARER_TOKEN")? {
        return Ok(fixed(GcpCredential { bearer: token.to_owned() }));
    }
    if let Some(json) = variables.text("GOOGLE_SERVICE_ACCOUNT_KEY") {
        return in_json(json).map_err(|cause| variables.error("GOOGLE_SERVICE_ACCOUNT_KEY", cause));
    }
    // Other programs keep an account's name or e-mail address in this variable.
    let is_account = |name: &str, value: &str| {
        name == "GOOGLE_SERVICE_ACCOUNT"
            && (value.contains('@') || !value.contains(['/', '.']))
            && !(value.starts_with(['/', '.', '{']) || value.ends_with(".json") || Path::new(value).is_file())
    };
    let mut files = FILE_VARIABLES.iter().filter_map(|name| Some((name, variables.text(name)?)));
    if let Some((name, path)) = files.find(|(name, value)| !is_account(name, value)) {
        return in_file(path).map_err(|cause| variables.error(name, cause));
    }
    let in_home = |home: &str| format!("{home}/.config/gcloud/application_default_credentials.json");
    if let Some(path) = variables.text("HOME").map(in_home).filter(|path| Path::new(path).exists()) {
        return in_file(&path).map_err(|cause| format!("{path}: {cause}"));
    }
    let address = |name: &str| {
        let url = variables.text(name).map(|host| parse_url(&format!("http://{host}")));
        url.transpose().map_err(|_| variables.error(name, "must be a host, or a host and a port"))
    };
    let moved = address("GCE_METADATA_HOST")?.or(address("GCE_METADATA_ROOT")?);
    let fallback = address("GCE_METADATA_IP")?.or(moved.is_none().then(|| "http://169.254.169.254".into()));
    let token_url = |base: &str| format!("{base}/computeMetadata/v1/instance/service-accounts/default/token");
    Ok(Identity::Issued(Issuer::Metadata {
        url: token_url(moved.as_deref().unwrap_or("http://metadata.google.internal")),
        fallback_url: fallback.as_deref().map(token_url),
        headers: vec![("metadata-flavor", "Google".to_owned())],
    }))
}

fn in_file(path: &str) -> Result<Identity, String> {
    if let Ok(file) = CredentialsFile::open(path, credentials::read_access_token) {
        return Ok(Identity::Token(Arc::new(file)));
    }
    Ok(match in_json(&read_text(path)?)? {
        Identity::ServiceAccount(json, _) => {
            Identity::ServiceAccount(json, Some(CredentialsFile::open(path, read_text)?))
        }
        identity => identity,
    })
}

fn read_text(path: &str) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|error| format!("{INVALID}: {error}"))
}

fn in_json(json: &str) -> Result<Identity, String> {
    if let Some(token) = credentials::access_token(json.as_bytes())? {
        return Ok(fixed(token));
    }
    let root: Value = serde_json::from_str(json).unwrap_or_default();
    if root["type"] != "authorized_user" {
        return Ok(Identity::ServiceAccount(json.to_owned(), None));
    }
    let mut form = vec![("grant_type", "refresh_token".to_owned())];
    for name in ["client_id", "client_secret", "refresh_token"] {
        form.push((name, root[name].as_str().ok_or(INVALID)?.to_owned()));
    }
    let url = url_field(&root, "token_uri")?.unwrap_or_else(|| TOKEN_URL_DEFAULT.to_owned());
    Ok(Identity::Issued(Issuer::OAuth { url, form, assertion_file: None }))
}

fn fixed(token: GcpCredential) -> Identity {
    Identity::Token(Arc::new(StaticCredentialProvider::new(token)))
}

fn url_field(root: &Value, name: &str) -> Result<Option<String>, String> {
    root[name].as_str().map(parse_url).transpose().map_err(|cause| format!("{name} {cause}"))
}

/// `object_store` hands out a service account's signer only as part of a client. That client sends nothing.
fn signer_of(json: &str, http: &Http) -> Option<GcpCredentialProvider> {
    let builder = GoogleCloudStorageBuilder::new().with_bucket_name("unused").with_service_account_key(json);
    let client = builder.with_http_connector(http.clone()).build().ok()?;
    Some(Arc::clone(client.credentials()))
}

impl ServiceAccountFile {
    fn signer(&self, json: Arc<String>) -> GcpCredentialProvider {
        let mut current = lock(&self.current);
        if current.0 != json {
            // Keep the previous key on an error, since the file may be partly written.
            let signer = signer_of(&json, &self.http).unwrap_or_else(|| Arc::clone(&current.1));
            *current = (json, signer);
        }
        Arc::clone(&current.1)
    }
}

#[async_trait]
impl CredentialProvider for ServiceAccountFile {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let signer = self.signer(self.file.get_credential().await?);
        signer.get_credential().await
    }
}

impl fmt::Debug for ServiceAccountFile {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.file, out)
    }
}
