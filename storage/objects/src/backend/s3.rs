//! Builds the S3 client from the keys under `rsm.config.storage.` and from the environment, as Amazon's Java
//! SDK would.
//!
//! `object_store` panics on an HTTP request that cannot be encoded, so every value that goes into a URL or a
//! header is checked here. Instance metadata is used only if no other credentials are configured.

use std::sync::Arc;

use metadata::config::Props;
use object_store::StaticCredentialProvider;
use object_store::aws::{AmazonS3Builder, AwsCredential, AwsCredentialProvider, Checksum};
use tls::proxy::Rules;
use url::Url;

use super::bucket::{Bucket, no_retries};
use super::credentials::{self, CredentialsFile};
use super::http::Http;
use super::issuer::Issuer;
use super::renewal::Renewal;
use crate::options::Options;

const CLASS: &str = "credentials.provider.class";

enum Identity {
    Anonymous,
    Keys(AwsCredentialProvider),
    Issued(Issuer),
}

/// A credentials provider of Amazon's SDK, and the environment variables that it needs, without `AWS_`.
struct Provider {
    class: &'static str,
    required: &'static [&'static str],
    /// Reads the variables. The second argument is the bucket's region.
    identity: fn(&Options<'_>, &str) -> Result<Identity, String>,
}

/// In the order of the AWS SDK's default credentials provider chain.
const PROVIDERS: [Provider; 5] = [
    Provider {
        class: "EnvironmentVariableCredentialsProvider",
        required: &["ACCESS_KEY_ID", "SECRET_ACCESS_KEY"],
        identity: environment_keys,
    },
    Provider {
        class: "WebIdentityTokenFileCredentialsProvider",
        required: &["WEB_IDENTITY_TOKEN_FILE", "ROLE_ARN"],
        identity: web_identity,
    },
    Provider {
        class: "ContainerCredentialsProvider",
        required: &["CONTAINER_CREDENTIALS_RELATIVE_URI"],
        identity: task_role,
    },
    Provider {
        class: "ContainerCredentialsProvider",
        required: &["CONTAINER_CREDENTIALS_FULL_URI", "CONTAINER_AUTHORIZATION_TOKEN_FILE"],
        identity: pod_identity,
    },
    Provider { class: "InstanceProfileCredentialsProvider", required: &[], identity: instance_profile },
];

pub fn client(storage: &Options<'_>, environment: &Props) -> Result<Bucket, String> {
    let s3 = storage.under("s3.");
    let aws = storage.under("aws.");
    let variables = Options::new(environment, "AWS_");
    let http = Http::new(Rules::Aws, environment, aws.flag("certificate.check.enabled")? != Some(false))?
        .with_md5(s3.flag("legacy.md5.plugin.enabled")? == Some(true));
    let (plain, endpoint) = builder(&s3, &variables)?;
    let peer = http.peer(&endpoint);
    let mut renewal = None;
    let plain = match identity(&aws, &variables, s3.name("region")?)? {
        Identity::Anonymous => plain.with_skip_signature(true),
        Identity::Keys(keys) => plain.with_credentials(keys),
        Identity::Issued(issuer) => {
            plain.with_credentials(renewal.insert(Renewal::new(issuer, &http)).provider(|grant| {
                AwsCredential {
                    key_id: grant.key_id.clone(),
                    secret_key: grant.secret_key.clone(),
                    token: grant.token.clone(),
                }
            }))
        }
    };
    let plain = plain.with_http_connector(http);
    let build = |builder: AmazonS3Builder| builder.build().map_err(|error| s3.error("*", error));
    // SHA-256 is used as the checksum, because request signing computes it anyway.
    let with_checksums = build(plain.clone().with_checksum_algorithm(Checksum::SHA256))?;
    let bucket = match aws.flag("checksum.check.enabled")? {
        Some(true) => Bucket::new(with_checksums, peer, renewal),
        _ => Bucket::new(build(plain)?, peer, renewal).with_checksum_client(with_checksums),
    };
    Ok(bucket.with_storage_class(s3.token("storage.class")?))
}

/// Also returns the endpoint.
fn builder(s3: &Options<'_>, variables: &Options<'_>) -> Result<(AmazonS3Builder, String), String> {
    let bucket = s3.name("bucket.name")?;
    let region = s3.name("region")?;
    let (endpoint, is_bucket_in_host) = bucket_endpoint(s3, variables)?;
    let builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(region)
        // Enable S3 Express only with the zonal endpoint, because `object_store` creates its sessions at that
        // host regardless of the configured endpoint.
        .with_s3_express(express_endpoint(bucket, region).is_some_and(|zonal| zonal == endpoint))
        .with_endpoint(&endpoint)
        .with_virtual_hosted_style_request(is_bucket_in_host)
        // Not every S3-compatible store has DeleteObjects.
        .with_disable_bulk_delete(true)
        .with_retry(no_retries());
    Ok((builder, endpoint))
}

const DOMAIN: &str = "amazonaws.com";
/// The AWS partitions with a domain of their own, by the prefix of their regions.
const DOMAINS: [(&str, &str); 6] = [
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("us-iso-", "c2s.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("us-isof-", "csp.hci.ic.gov"),
    ("eu-isoe-", "cloud.adc-e.uk"),
];

fn domain(region: &str) -> &'static str {
    DOMAINS.iter().find(|(prefix, _)| region.starts_with(prefix)).map_or(DOMAIN, |(_, domain)| domain)
}

/// The zonal endpoint of an S3 Express directory bucket, `NAME--ZONE--x-s3`, or of its access point.
fn express_endpoint(bucket: &str, region: &str) -> Option<String> {
    let (_, zone) = bucket.strip_suffix("--x-s3").or(bucket.strip_suffix("--xa-s3"))?.rsplit_once("--")?;
    Some(format!("https://{bucket}.s3express-{zone}.{region}.{DOMAIN}")).filter(|url| Url::parse(url).is_ok())
}

/// Also returns whether the bucket is part of the host name, which Amazon's clients prefer.
fn bucket_endpoint(s3: &Options<'_>, variables: &Options<'_>) -> Result<(String, bool), String> {
    let bucket = s3.name("bucket.name")?;
    let region = s3.name("region")?;
    let sources = [(s3, "endpoint.url"), (variables, "ENDPOINT_URL_S3"), (variables, "ENDPOINT_URL")];
    let named = sources.into_iter().find_map(|(options, key)| options.url(key).transpose()).transpose()?;
    let url = match (named, express_endpoint(bucket, region)) {
        (Some(named), _) => named,
        (None, Some(zonal)) if domain(region) == DOMAIN => return Ok((zonal, true)),
        (None, Some(_)) => return Err(s3.error("bucket.name", "S3 Express is not supported in this region")),
        (None, None) => format!("https://s3.{region}.{}", domain(region)),
    };
    let has_domain =
        Url::parse(&url).map_err(|_| s3.error("region", "is not valid in a host name"))?.domain().is_some();
    let is_label =
        bucket.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let hosted = url.replacen("://", &format!("://{bucket}."), 1);
    let is_hosted = s3.flag("path.style.access.enabled")? != Some(true)
        && has_domain
        && is_label
        && Url::parse(&hosted).is_ok();
    Ok((if is_hosted { hosted } else { url }, is_hosted))
}

fn identity(aws: &Options<'_>, variables: &Options<'_>, region: &str) -> Result<Identity, String> {
    match (credentials::keys(aws)?, aws.text("credentials.file"), aws.text(CLASS)) {
        (Some(keys), None, None) => Ok(Identity::Keys(Arc::new(StaticCredentialProvider::new(keys)))),
        (None, Some(path), None) => {
            let file = CredentialsFile::open(path, credentials::read_keys);
            Ok(Identity::Keys(Arc::new(file.map_err(|cause| aws.error("credentials.file", cause))?)))
        }
        (None, None, class) => {
            match class.map(|it| it.trim_start_matches("software.amazon.awssdk.auth.credentials.")) {
                Some("AnonymousCredentialsProvider") => Ok(Identity::Anonymous),
                class => {
                    let class = class.filter(|it| *it != "DefaultCredentialsProvider");
                    (provider(aws, class, variables)?.identity)(variables, region)
                }
            }
        }
        _ => {
            Err(aws
                .error("*", "set only one of access.key.id, credentials.file and credentials.provider.class"))
        }
    }
}

/// Returns the first credentials provider whose environment variables are set. If `class` is given, only
/// providers of that class are considered, so there is no fallback to another identity.
fn provider(
    aws: &Options<'_>,
    class: Option<&str>,
    variables: &Options<'_>,
) -> Result<&'static Provider, String> {
    let candidates = || PROVIDERS.iter().filter(|it| class.is_none_or(|class| class == it.class));
    let is_instance_disabled =
        variables.text("EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let found = candidates().find(|it| it.required.iter().all(|name| variables.text(name).is_some()));
    if let Some(provider) = found.filter(|_| class.is_none()) {
        provider.check_not_overruled(variables)?;
    }
    match found {
        Some(provider) if provider.required.is_empty() && is_instance_disabled => {
            Err(aws.error("access.key.id", "no credentials are set, and AWS_EC2_METADATA_DISABLED is true"))
        }
        Some(provider) => Ok(provider),
        None => Err(match candidates().next() {
            Some(it) => {
                aws.error(CLASS, format_args!("{} needs AWS_{}", it.class, it.required.join(" and AWS_")))
            }
            None => aws.error(CLASS, format_args!("{} cannot be loaded", class.unwrap_or_default())),
        }),
    }
}

impl Provider {
    /// Fails if the AWS SDK's default chain would prefer an unsupported credentials source, such as a
    /// profile, to this provider.
    fn check_not_overruled(&self, variables: &Options<'_>) -> Result<(), String> {
        let is_instance = self.required.is_empty();
        let follows_profiles = is_instance || self.class == "ContainerCredentialsProvider";
        let mut unsupported = [
            (follows_profiles, "PROFILE", "profiles are not supported"),
            (follows_profiles, "SHARED_CREDENTIALS_FILE", "profiles are not supported"),
            (is_instance, "CONTAINER_CREDENTIALS_FULL_URI", "needs AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        ]
        .into_iter();
        let Some((_, name, cause)) =
            unsupported.find(|(applies, name, _)| *applies && variables.text(name).is_some())
        else {
            return Ok(());
        };
        let advice =
            "unset it, or choose an identity with rsm.config.storage.aws.credentials.file or .provider.class";
        Err(variables.error(name, format_args!("{cause}; {advice}")))
    }
}

fn environment_keys(variables: &Options<'_>, _: &str) -> Result<Identity, String> {
    Ok(Identity::Keys(Arc::new(StaticCredentialProvider::new(AwsCredential {
        key_id: variables.token("ACCESS_KEY_ID")?.unwrap_or_default().to_owned(),
        secret_key: variables.required("SECRET_ACCESS_KEY")?.to_owned(),
        token: variables.token("SESSION_TOKEN")?.map(str::to_owned),
    }))))
}

fn web_identity(variables: &Options<'_>, region: &str) -> Result<Identity, String> {
    let url = variables.url("ENDPOINT_URL_STS")?;
    Ok(Identity::Issued(Issuer::Sts {
        url: url.unwrap_or_else(|| format!("https://sts.{region}.{}", domain(region))),
        role: variables.required("ROLE_ARN")?.to_owned(),
        session: variables.text("ROLE_SESSION_NAME").unwrap_or("WebIdentitySession").to_owned(),
        token_file: variables.required("WEB_IDENTITY_TOKEN_FILE")?.to_owned(),
    }))
}

fn task_role(variables: &Options<'_>, _: &str) -> Result<Identity, String> {
    const NAME: &str = "CONTAINER_CREDENTIALS_RELATIVE_URI";
    let path = variables.token(NAME)?.filter(|path| path.starts_with('/'));
    let path = path.ok_or_else(|| variables.error(NAME, "must start with a slash"))?;
    Ok(Identity::Issued(Issuer::Container { url: format!("http://169.254.170.2{path}"), token_file: None }))
}

fn pod_identity(variables: &Options<'_>, _: &str) -> Result<Identity, String> {
    Ok(Identity::Issued(Issuer::Container {
        url: variables.url("CONTAINER_CREDENTIALS_FULL_URI")?.unwrap_or_default(),
        token_file: variables.text("CONTAINER_AUTHORIZATION_TOKEN_FILE").map(str::to_owned),
    }))
}

fn instance_profile(variables: &Options<'_>, _: &str) -> Result<Identity, String> {
    let url = variables.url("EC2_METADATA_SERVICE_ENDPOINT")?;
    Ok(Identity::Issued(Issuer::Ec2 { url: url.unwrap_or_else(|| "http://169.254.169.254".to_owned()) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    // These tests build no client, so they send no request.

    fn props(text: &str) -> Props {
        let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn bucket_is_in_the_host_name_or_in_the_path_of_every_endpoint() {
        for (settings, url, is_hosted) in [
            ("", "https://b.s3.r.amazonaws.com", true),
            ("bucket.name=a.b", "https://s3.r.amazonaws.com", false),
            ("region=cn-north-1", "https://b.s3.cn-north-1.amazonaws.com.cn", true),
            ("AWS_ENDPOINT_URL=http://127.0.0.1:9", "http://127.0.0.1:9", false),
            ("AWS_ENDPOINT_URL=http://any AWS_ENDPOINT_URL_S3=http://s3/", "http://b.s3", true),
            (
                "AWS_ENDPOINT_URL_S3=? endpoint.url=http://own path.style.access.enabled=true",
                "http://own",
                false,
            ),
        ] {
            let all = props(&format!("bucket.name=b region=r {settings}"));
            let found = bucket_endpoint(&Options::new(&all, ""), &Options::new(&all, "AWS_"));
            assert_eq!(found, Ok((url.to_owned(), is_hosted)), "{settings}");
        }
    }

    #[test]
    fn hosts_follow_the_aws_partition_and_the_kind_of_bucket() {
        use object_store::aws::AmazonS3ConfigKey::{Endpoint, S3Express};
        const EXPRESS: &str = "bucket.name=b--use1-az4--x-s3";
        let value = |settings: &str, key| {
            let all = props(&format!("bucket.name=b region=r {settings}"));
            let built = builder(&Options::new(&all, ""), &Options::new(&all, "AWS_"));
            built.map(|(builder, _)| builder.get_config_value(&key).unwrap())
        };
        for (settings, key, expected) in [
            ("region=eusc-de-east-1", Endpoint, "https://b.s3.eusc-de-east-1.amazonaws.eu"),
            (EXPRESS, Endpoint, "https://b--use1-az4--x-s3.s3express-use1-az4.r.amazonaws.com"),
            (EXPRESS, S3Express, "true"),
            (&format!("{EXPRESS} endpoint.url=http://own"), S3Express, "false"),
        ] {
            assert_eq!(value(settings, key).unwrap(), expected, "{settings}");
        }
        assert!(value(&format!("{EXPRESS} region=cn-north-1"), Endpoint).unwrap_err().contains("S3 Express"));
    }

    #[test]
    fn named_credentials_provider_uses_no_other_identity() {
        const KEYS: &str = "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret AWS_SESSION_TOKEN=token";
        const WEB: &str = "AWS_WEB_IDENTITY_TOKEN_FILE=f AWS_ROLE_ARN=role";
        const STS: &str = "https://sts.cn-north-1.amazonaws.com.cn";
        const POD: &str =
            "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://agent/v1 AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=f";
        let identity = |class: &str, variables: &[&str]| {
            let all =
                props(&format!("{CLASS}={class} AWS_EC2_METADATA_DISABLED=true {}", variables.join(" ")));
            identity(&Options::new(&all, ""), &Options::new(&all, "AWS_"), "cn-north-1").map(|it| match it {
                Identity::Anonymous => "anonymous".to_owned(),
                Identity::Keys(_) => "keys".to_owned(),
                Identity::Issued(issuer) => issuer.url().to_owned(),
            })
        };
        assert_eq!(identity("", &[KEYS, WEB, POD]).unwrap(), "keys");
        assert_eq!(identity("", &[WEB, "AWS_ENDPOINT_URL_STS=https://own"]).unwrap(), "https://own");
        assert_eq!(identity("DefaultCredentialsProvider", &[POD]).unwrap(), "http://agent/v1");
        assert!(
            identity("", &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/task"]).unwrap().ends_with(".2/task")
        );
        assert_eq!(identity("WebIdentityTokenFileCredentialsProvider", &[KEYS, WEB]).unwrap(), STS);
        assert_eq!(identity("", &[WEB, "AWS_PROFILE=p"]).unwrap(), STS);
        assert_eq!(
            identity("ContainerCredentialsProvider", &[POD, "AWS_PROFILE=p"]).unwrap(),
            "http://agent/v1"
        );
        for (class, variables, expected) in [
            (
                "EnvironmentVariableCredentialsProvider",
                WEB,
                "needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            ),
            ("InstanceProfileCredentialsProvider", KEYS, "AWS_EC2_METADATA_DISABLED is true"),
            ("", "AWS_PROFILE=p", "AWS_PROFILE: profiles are not supported"),
            ("", &format!("{POD} AWS_SHARED_CREDENTIALS_FILE=f"), "profiles are not supported"),
            (
                "",
                "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://agent",
                "needs AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            ),
            ("", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=task", "must start with a slash"),
            ("com.example.Vault", KEYS, "com.example.Vault cannot be loaded"),
            ("", &POD.replace("http://", ""), "AWS_CONTAINER_CREDENTIALS_FULL_URI: must be a URL"),
        ] {
            assert!(identity(class, &[variables]).unwrap_err().contains(expected), "{class}");
        }
    }
}
