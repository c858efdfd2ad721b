//! Builds Azure's client from the keys under `rsm.config.storage.azure.`, as Aiven's plugin reads them.
//!
//! `object_store` panics on an HTTP request that cannot be encoded, so every value that goes into a URL or a
//! header is checked here. The environment and instance metadata are used only where no credentials are
//! configured.

use std::sync::Arc;

use async_trait::async_trait;
use metadata::config::Props;
use object_store::CredentialProvider;
use object_store::azure::{
    AzureConfigKey as Key, AzureCredential, AzureCredentialProvider, MicrosoftAzureBuilder,
};
use tls::proxy::Rules;
use url::form_urlencoded;

use super::bucket::{Bucket, is_true, no_retries};
use super::http::Http;
use super::issuer::{Issuer, Pairs};
use super::renewal::Renewal;
use super::response::VALUE_LEN_MAX;
use crate::options::{Options, is_token, parse_url};

const AUTHORITY_DEFAULT: &str = "https://login.microsoftonline.com";
const METADATA_URL_DEFAULT: &str = "http://169.254.169.254/metadata/identity/oauth2/token";
const RESOURCE: &str = "https://storage.azure.com";

pub fn client(storage: &Options<'_>, environment: &Props) -> Result<Bucket, String> {
    let azure = storage.under("azure.");
    let variables = Options::new(environment, "");
    let http = Http::new(Rules::Azure, environment, true)?;
    let (account, key, sas, endpoint) = match azure.text("connection.string") {
        Some(text) => {
            let pairs = text.split(';').filter_map(|pair| pair.split_once('='));
            let props: Props =
                pairs.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect();
            connection_string(&Options::new(&props, ""))
                .map_err(|cause| azure.error("connection.string", cause))?
        }
        None => {
            let endpoint = azure.url("endpoint.url")?;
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
    let (mut builder, issuer) = match (key, sas) {
        (Some(key), None) => (MicrosoftAzureBuilder::new().with_access_key(key), None),
        (None, Some(sas)) => (MicrosoftAzureBuilder::new().with_config(Key::SasKey, sas), None),
        (None, None) => {
            let builder = of_environment(environment)?;
            let issuer = issuer(&builder, environment)?;
            (builder, issuer)
        }
        (Some(_), Some(_)) => return Err(azure.error("*", "set an account key or a SAS token, not both")),
    };
    if builder.get_config_value(&Key::SasKey).is_some_and(|sas| sas.len() > VALUE_LEN_MAX) {
        return Err(azure.error("*", "the SAS token is too long"));
    }
    let endpoint = match is_on(&builder, Key::UseEmulator) {
        true => variables.url("AZURITE_BLOB_STORAGE_URL")?.or(Some("http://127.0.0.1:10000".to_owned())),
        false if endpoint.is_none() && builder.get_config_value(&Key::Endpoint).is_some() => {
            variables.url(variable(environment, Key::Endpoint))?
        }
        false => endpoint,
    };
    let domain =
        if is_on(&builder, Key::UseFabricEndpoint) { "fabric.microsoft.com" } else { "core.windows.net" };
    let endpoint = endpoint.unwrap_or_else(|| format!("https://{account}.blob.{domain}"));
    let renewal = issuer.map(|issuer| Renewal::new(issuer, &http));
    if let Some(renewal) = &renewal {
        builder = builder.with_credentials(
            renewal.provider(|grant| AzureCredential::BearerToken(grant.token.clone().unwrap_or_default())),
        );
    }
    let peer = http.peer(&endpoint);
    let builder = builder
        .with_endpoint(endpoint)
        .with_account(account)
        .with_container_name(azure.name("container.name")?)
        .with_retry(no_retries())
        .with_http_connector(http);
    // Only a built client has the provider that `object_store` chooses.
    let client = builder
        .clone()
        .build()
        .and_then(|it| builder.with_credentials(Arc::new(Checked(Arc::clone(it.credentials())))).build())
        .map_err(|_| {
            azure.error("*", "the account key, the SAS token or the identity in the environment is invalid")
        })?;
    Ok(Bucket::new(client, peer, renewal).with_batch_deletes())
}

/// Rejects a token that does not fit into a header. `object_store` itself fetches those of the Azure CLI.
#[derive(Debug)]
struct Checked(AzureCredentialProvider);

#[async_trait]
impl CredentialProvider for Checked {
    type Credential = AzureCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AzureCredential>> {
        let credential = self.0.get_credential().await?;
        if matches!(&*credential, AzureCredential::BearerToken(token) if !is_token(token)) {
            let source = "the access token is not printable ASCII without spaces".into();
            return Err(object_store::Error::Generic { store: "credentials", source });
        }
        Ok(credential)
    }
}

/// The variables that are set and that `object_store` knows, each with its key.
fn known_variables(environment: &Props) -> Vec<(Key, &str)> {
    let variables = Options::new(environment, "");
    environment
        .keys()
        .map(String::as_str)
        .filter(|name| name.starts_with("AZURE_") || *name == "IDENTITY_ENDPOINT")
        .filter(|name| variables.text(name).is_some())
        .filter_map(|name| Some((name.to_ascii_lowercase().parse::<Key>().ok()?, name)))
        .collect()
}

/// The name of the variable that sets `key`. It is empty if there is none.
fn variable(environment: &Props, key: Key) -> &str {
    known_variables(environment).into_iter().rfind(|(it, _)| *it == key).map_or("", |(_, name)| name)
}

/// URLs and names are checked only where they are used, since a variable may be meant for another program.
fn of_environment(environment: &Props) -> Result<MicrosoftAzureBuilder, String> {
    let variables = Options::new(environment, "");
    let mut builder = MicrosoftAzureBuilder::new();
    for (key, name) in known_variables(environment) {
        let value = match key {
            Key::Token => variables.token(name)?,
            // These configure an HTTP client that is not used.
            Key::Client(_) => None,
            _ => variables.text(name),
        };
        if let Some(value) = value {
            builder = builder.with_config(key, value);
        }
    }
    Ok(builder)
}

/// The issuer of tokens for the identity in the environment: Fabric, a workload identity, a client secret or
/// a managed identity. `None` for any other credentials, which `object_store` handles.
fn issuer(builder: &MicrosoftAzureBuilder, environment: &Props) -> Result<Option<Issuer>, String> {
    const FABRIC: [(&str, Key); 4] = [
        ("x-ms-proxy-host", Key::FabricWorkloadHost),
        ("x-ms-partner-token", Key::FabricSessionToken),
        ("x-ms-cluster-identifier", Key::FabricClusterIdentifier),
        ("x-ms-workload-resource-moniker", Key::FabricClusterIdentifier),
    ];
    let variables = Options::new(environment, "");
    let get = |key: Key| builder.get_config_value(&key);
    let has = |key: Key| get(key).is_some();
    let entra = |proof: (&'static str, String), assertion_file: Option<String>| -> Result<Issuer, String> {
        let authority = variables.url(variable(environment, Key::AuthorityHost))?;
        let tenant = variables.name(variable(environment, Key::AuthorityId))?;
        let url = format!("{}/{tenant}/oauth2/v2.0/token", authority.as_deref().unwrap_or(AUTHORITY_DEFAULT));
        let form = vec![
            ("grant_type", "client_credentials".to_owned()),
            ("scope", format!("{RESOURCE}/.default")),
            ("client_id", get(Key::ClientId).unwrap_or_default()),
            proof,
        ];
        Ok(Issuer::OAuth { url, form, assertion_file })
    };
    let has_client = has(Key::ClientId) && has(Key::AuthorityId);
    Ok(match get(Key::CredentialType).as_deref().unwrap_or("auto") {
        _ if is_on(builder, Key::UseEmulator) || is_on(builder, Key::SkipSignature) => None,
        "auto" if has(Key::FabricTokenServiceUrl) && FABRIC.into_iter().all(|(_, key)| has(key)) => {
            variables.url(variable(environment, Key::FabricTokenServiceUrl))?;
            let url = format!("{}?resource={RESOURCE}", get(Key::FabricTokenServiceUrl).unwrap_or_default());
            FABRIC.iter().try_for_each(|(_, key)| variables.token(variable(environment, *key)).map(drop))?;
            let headers = FABRIC.map(|(name, key)| (name, get(key).unwrap_or_default())).into();
            Some(Issuer::Fabric { url, headers, first: get(Key::Token) })
        }
        "auto" if has(Key::Token) || has(Key::AccessKey) => None,
        "auto" | "workload_identity" if has_client && has(Key::FederatedTokenFile) => {
            let kind = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
            Some(entra(("client_assertion_type", kind.to_owned()), get(Key::FederatedTokenFile))?)
        }
        "auto" | "client_secret" if has_client && has(Key::ClientSecret) => {
            Some(entra(("client_secret", get(Key::ClientSecret).unwrap_or_default()), None)?)
        }
        "auto" if has(Key::SasKey) || is_on(builder, Key::UseAzureCli) => None,
        "auto" | "managed_identity" => Some(managed_identity(builder, environment)?),
        _ => None,
    })
}

fn managed_identity(builder: &MicrosoftAzureBuilder, environment: &Props) -> Result<Issuer, String> {
    let variables = Options::new(environment, "");
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("api-version", "2019-08-01").append_pair("resource", RESOURCE);
    let ids =
        [("msi_res_id", Key::MsiResourceId), ("object_id", Key::ObjectId), ("client_id", Key::ClientId)];
    query.extend_pairs(ids.iter().find_map(|(name, key)| Some((name, builder.get_config_value(key)?))));
    let mut headers: Pairs = vec![("metadata", "true".to_owned())];
    headers.extend(variables.token("IDENTITY_HEADER")?.map(|value| ("x-identity-header", value.to_owned())));
    let url = variables
        .url(variable(environment, Key::MsiEndpoint))?
        .unwrap_or_else(|| METADATA_URL_DEFAULT.to_owned());
    Ok(Issuer::Metadata { url: format!("{url}?{}", query.finish()), fallback_url: None, headers })
}

fn is_on(builder: &MicrosoftAzureBuilder, key: Key) -> bool {
    builder.get_config_value(&key).is_some_and(|value| is_true(&value))
}

/// Name, key, SAS token and endpoint.
type Account = (String, Option<String>, Option<String>, Option<String>);

fn connection_string(fields: &Options<'_>) -> Result<Account, String> {
    let (account, endpoint) = match fields.url("BlobEndpoint")? {
        Some(endpoint) if fields.text("AccountName").is_none() => {
            (account_of(Some(&endpoint)).to_owned(), endpoint)
        }
        Some(endpoint) => (fields.name("AccountName")?.to_owned(), endpoint),
        None => {
            let or =
                |key: &str, default: &'static str| fields.text(key).map_or(Ok(default), |_| fields.name(key));
            let scheme = or("DefaultEndpointsProtocol", "https")?;
            let suffix = or("EndpointSuffix", "core.windows.net")?;
            let account = fields.name("AccountName")?;
            (account.to_owned(), parse_url(&format!("{scheme}://{account}.blob.{suffix}"))?)
        }
    };
    let owned = |key: &str| fields.text(key).map(str::to_owned);
    let key = owned("AccountKey");
    let sas = owned("SharedAccessSignature");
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
