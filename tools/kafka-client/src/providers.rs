//! Config providers: resolves `${file:PATH:KEY}`, `${directory:PATH:FILE}` and `${env:NAME}` as Kafka does.
//!
//! Kafka's three providers and Strimzi's two for Kubernetes are recognised by class name. Any other class is
//! rejected, since there is no JVM. A variable stays unchanged if its provider has no value for it or is not
//! in `config.providers`.

mod kubernetes;

use crate::files;
use metadata::config::Props;
use metadata::config::error::ConfigError;
use regex::Regex;
use std::collections::HashMap;
use std::path::{Component, Path, PathBuf};

const PROVIDERS: &str = "config.providers";
const DYNAMIC_FILE_SIZE_MAX: u64 = 1 << 20;
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

enum Provider {
    File(AllowedPaths),
    Directory(AllowedPaths),
    /// The allowlist of variable names. `None` allows all.
    Env(Option<Regex>),
    /// With `param.separator`, which joins the values that a pattern matches.
    Kubernetes(kubernetes::Kind, String),
}

/// The files and objects that one resolution has read, so that their values are consistent.
#[derive(Default)]
struct Cache {
    /// The paths come from a request, and not from the operator.
    is_dynamic: bool,
    files: HashMap<PathBuf, Props>,
    kubernetes: kubernetes::Objects,
}

/// `param.allowed.paths`: nothing outside them is read. `None` allows everything.
struct AllowedPaths(Option<Vec<PathBuf>>);

/// Replaces the variables in all values.
pub fn resolve(props: &mut Props) -> Result<(), ConfigError> {
    resolve_with(props, Cache::default())
}

/// Like `resolve`, for a broker's dynamic config. It reads only regular files of a bounded size, since a FIFO
/// would block the broker's reload of key stores, and a device could exhaust its memory.
pub fn resolve_dynamic(props: &mut Props) -> Result<(), ConfigError> {
    resolve_with(props, Cache { is_dynamic: true, ..Cache::default() })
}

fn resolve_with(props: &mut Props, mut read: Cache) -> Result<(), ConfigError> {
    let providers = named(props)?;
    if providers.is_empty() {
        return Ok(());
    }
    for (key, value) in props.iter_mut().filter(|(_, value)| value.contains("${")) {
        // The text around a variable may be a secret.
        *value = replace(value, &providers, &mut read)
            .map_err(|(variable, why)| ConfigError::invalid_value(key, variable, &why))?;
    }
    Ok(())
}

fn named(props: &Props) -> Result<HashMap<String, Provider>, ConfigError> {
    let names = props.get(PROVIDERS).map_or_default(|names| names.as_str());
    let mut providers = HashMap::new();
    for name in names.split(',').filter(|name| !name.is_empty()) {
        let key = format!("{PROVIDERS}.{name}.class");
        // Kafka skips a provider without a class.
        let Some(class) = props.get(&key) else { continue };
        let param = |param: &str| {
            let key = format!("{PROVIDERS}.{name}.param.{param}");
            props.get(&key).filter(|value| !value.is_empty()).map(|value| (key, value.as_str()))
        };
        let provider = match class.strip_prefix(PACKAGE) {
            Some("FileConfigProvider") => Provider::File(AllowedPaths::read(param("allowed.paths"))?),
            Some("DirectoryConfigProvider") => {
                Provider::Directory(AllowedPaths::read(param("allowed.paths"))?)
            }
            Some("EnvVarConfigProvider") => Provider::Env(match param("allowlist.pattern") {
                Some((key, pattern)) => Some(
                    Regex::new(&format!(r"\A(?:{pattern})\z"))
                        .map_err(|_| ConfigError::invalid_value(&key, pattern, "Not a regular expression"))?,
                ),
                None => None,
            }),
            _ => {
                let why = "Only Kafka's providers for files, directories and the environment, and Strimzi's for \
                           Kubernetes, are built in";
                let kind = kubernetes::Kind::of_class(class)
                    .ok_or_else(|| ConfigError::invalid_value(&key, class, why))?;
                let separator = props.get(&format!("{PROVIDERS}.{name}.param.separator"));
                Provider::Kubernetes(kind, separator.map_or("\n", String::as_str).to_owned())
            }
        };
        providers.insert(name.to_owned(), provider);
    }
    Ok(providers)
}

/// The text with its variables replaced, or the variable that failed and the cause.
fn replace<'a>(
    text: &'a str,
    providers: &HashMap<String, Provider>,
    read: &mut Cache,
) -> Result<String, (&'a str, String)> {
    let mut out = String::new();
    let mut rest = text;
    while let Some(at) = rest.find("${") {
        let (before, variable) = rest.split_at(at);
        out.push_str(before);
        let Some(end) = variable.find('}') else { return Ok(out + variable) };
        let name = &variable[2..end];
        let value = match name.split_once(':') {
            Some((provider, what)) => match providers.get(provider) {
                Some(provider) => provider.get(what, read).map_err(|why| (&variable[..=end], why))?,
                None => None,
            },
            None => None,
        };
        match value {
            Some(value) => out.push_str(&value),
            None => out.push_str(&variable[..=end]),
        }
        rest = &variable[end + 1..];
    }
    Ok(out + rest)
}

impl Provider {
    /// Looks up `PATH:KEY` or `KEY`.
    fn get(&self, what: &str, cache: &mut Cache) -> Result<Option<String>, String> {
        let (path, key) = what.split_once(':').unwrap_or(("", what));
        let check = |path: &Path| match path.metadata() {
            Ok(file) if cache.is_dynamic && (!file.is_file() || file.len() > DYNAMIC_FILE_SIZE_MAX) => {
                Err(format!("{} is not a regular file of at most 1 MiB", path.display()))
            }
            _ => Ok(()),
        };
        let read = &mut cache.files;
        match self {
            Self::Kubernetes(kind, separator) => {
                let retry_time =
                    if cache.is_dynamic { kubernetes::DYNAMIC_RETRY_TIME } else { kubernetes::RETRY_TIME };
                cache.kubernetes.get(*kind, path, key, separator, retry_time)
            }
            Self::Env(_) if !path.is_empty() => {
                Err(format!("A variable of the environment has no path, and this one has {path}"))
            }
            Self::Env(allowed) => {
                let is_allowed = allowed.as_ref().is_none_or(|allowed| allowed.is_match(key));
                Ok(std::env::var(key).ok().filter(|_| is_allowed))
            }
            Self::File(allowed) => {
                let path = Path::new(path);
                if path.as_os_str().is_empty() || !allowed.has(path) {
                    return Ok(None);
                }
                if !read.contains_key(path) {
                    check(path)?;
                    let props = files::unicode_props(&path.to_string_lossy()).map_err(|error| {
                        format!("Could not read properties from file {}: {error}", path.display())
                    })?;
                    read.insert(path.to_owned(), props);
                }
                Ok(read.get(path).and_then(|props| props.get(key)).cloned())
            }
            Self::Directory(allowed) => {
                let folder = Path::new(path);
                let is_file_name = Path::new(key).components().eq([Component::Normal(key.as_ref())]);
                if path.is_empty() || !allowed.has(folder) || !is_file_name || !folder.join(key).is_file() {
                    return Ok(None);
                }
                let file = folder.join(key);
                check(&file)?;
                std::fs::read_to_string(&file)
                    .map(Some)
                    .map_err(|error| format!("Could not read file {}: {error}", file.display()))
            }
        }
    }
}

impl AllowedPaths {
    fn read(param: Option<(String, &str)>) -> Result<Self, ConfigError> {
        let Some((key, paths)) = param else { return Ok(Self(None)) };
        let check = |path: &str| {
            if !Path::new(path).is_absolute() {
                return Err(format!("Path {path} is not absolute"));
            }
            std::fs::canonicalize(path).map_err(|_| format!("Path {path} does not exist"))
        };
        let allowed: Result<_, String> = paths.split(',').map(check).collect();
        allowed
            .map(|allowed| Self(Some(allowed)))
            .map_err(|why| ConfigError::invalid_value(&key, paths, &why))
    }

    /// Follows symlinks. A missing file is judged by its nearest existing ancestor, so that it is reported as
    /// missing.
    fn has(&self, path: &Path) -> bool {
        let Some(allowed) = &self.0 else { return true };
        let real = path.ancestors().find_map(|path| path.canonicalize().ok());
        real.is_some_and(|real| allowed.iter().any(|allowed| real.starts_with(allowed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(lines: &[(&str, &str)], value: &str) -> Result<String, String> {
        let mut props: Props =
            lines.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        props.insert("x".into(), value.into());
        resolve(&mut props).map(|()| props["x"].clone()).map_err(|error| error.message)
    }

    const CLASSES: [(&str, &str); 4] = [
        (PROVIDERS, "file,dir,env"),
        ("config.providers.file.class", "org.apache.kafka.common.config.provider.FileConfigProvider"),
        ("config.providers.dir.class", "org.apache.kafka.common.config.provider.DirectoryConfigProvider"),
        ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
    ];

    #[test]
    fn file_directory_and_env_providers_resolve_variables() {
        let folder = std::env::temp_dir().join(format!("corelog-providers-{}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("a writable folder");
        std::fs::write(folder.join("a.properties"), "port = 9092\nname=\u{e9}t\u{e9}\n").expect("writable");
        let at = folder.display().to_string();
        for (text, value) in [
            (
                format!("h:${{file:{at}/a.properties:port}},${{file:{at}/a.properties:name}}"),
                "h:9092,\u{e9}t\u{e9}".into(),
            ),
            (format!("${{dir:{at}:a.properties}}"), "port = 9092\nname=\u{e9}t\u{e9}\n".into()),
            ("${env:CARGO_PKG_NAME} ${env::CARGO_PKG_NAME}".into(), "kafka-client kafka-client".into()),
            (format!("${{file:{at}/a.properties:none}}"), format!("${{file:{at}/a.properties:none}}")),
            (
                format!("${{dir:{at}:../x}} ${{vault:a:b}} ${{x}} ${{"),
                format!("${{dir:{at}:../x}} ${{vault:a:b}} ${{x}} ${{"),
            ),
        ] {
            assert_eq!(resolved(&CLASSES, &text), Ok(value), "{text}");
            assert_eq!(resolved(&[], &text), Ok(text.clone()), "no provider is configured");
        }
        let within = [&CLASSES[..], &[("config.providers.file.param.allowed.paths", "/proc")]].concat();
        let outside = format!("${{file:/proc/../{at}/a.properties:port}}");
        assert_eq!(resolved(&within, &outside), Ok(outside.clone()));
        let inner = format!("{at}/inner");
        std::fs::create_dir(&inner).expect("writable");
        std::fs::write(folder.join("inner/b"), "port=1").expect("writable");
        for (link, to) in [("inner/out", "a.properties"), ("in", "inner/b")] {
            std::os::unix::fs::symlink(folder.join(to), folder.join(link)).expect("writable");
        }
        let within = [&CLASSES[..], &[("config.providers.file.param.allowed.paths", &inner)]].concat();
        let outside = format!("${{file:{inner}/out:port}}");
        assert_eq!(resolved(&within, &outside), Ok(outside.clone()));
        assert_eq!(resolved(&within, &format!("${{file:{at}/in:port}}")), Ok("1".into()));
        let some = [&CLASSES[..], &[("config.providers.env.param.allowlist.pattern", "CARGO_PKG")]].concat();
        assert_eq!(resolved(&some, "${env:CARGO_PKG_NAME}"), Ok("${env:CARGO_PKG_NAME}".into()));
        std::fs::remove_dir_all(&folder).expect("the folder exists");
    }

    #[test]
    fn provider_error_names_the_config_key() {
        let missing =
            resolved(&CLASSES, "password=secret ${file:/no/such:key}").expect_err("the file does not exist");
        let words = "Invalid value ${file:/no/such:key} for configuration x: Could not read properties from file /no/such";
        assert!(missing.starts_with(words), "{missing}");
        let java = [(PROVIDERS, "v"), ("config.providers.v.class", "com.example.Vault")];
        let error = resolved(&java, "").expect_err("there is no JVM");
        assert!(
            error.starts_with("Invalid value com.example.Vault for configuration config.providers.v.class")
        );
    }
}
