//! Reads the config keys, JAAS options, system properties and environment variables of a mechanism.

use std::collections::BTreeMap;
use std::str::FromStr;

use security::jaas;
use security::sasl::external::Spec;
use security::secret::Secret;

const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
const ALLOWED_FILES: &str = "org.apache.kafka.sasl.oauthbearer.allowed.files";

/// The system properties and environment variables that Kafka's JVM would see.
#[derive(Clone, Default)]
pub struct Environment {
    /// The `-D` options of `KAFKA_OPTS`.
    pub properties: BTreeMap<String, String>,
    pub variables: BTreeMap<String, String>,
}

impl Environment {
    #[must_use]
    pub fn of_process() -> Self {
        let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        let variables: BTreeMap<_, _> =
            std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect();
        let properties = jaas::system_properties(variables.get("KAFKA_OPTS").map_or("", String::as_str));
        Self { properties, variables }
    }
}

#[derive(Clone, Copy)]
pub struct Options<'a> {
    pub spec: &'a Spec,
    pub environment: &'a Environment,
}

impl<'a> Options<'a> {
    /// The value of a config key (`sasl.*`, `principal.*`), of one of Strimzi's options (`oauth.*`) or of
    /// another JAAS option. As in Strimzi, a system property or an environment variable overrides its JAAS
    /// option.
    pub fn raw(self, name: &str) -> Option<&'a str> {
        if name.starts_with("sasl.") || name.starts_with("principal.") {
            return self.spec.keys.get(name).and_then(text);
        }
        let Environment { properties, variables } = self.environment;
        let variable = name.to_uppercase().replace(['.', '-'], "_");
        let outer = properties.get(name).or(variables.get(&variable)).or(variables.get(name));
        let outer = outer.filter(|_| name.starts_with("oauth.")).map(String::as_str);
        outer.or_else(|| self.spec.options.get(name).and_then(text))
    }

    /// The setting's value, unless it is blank.
    pub fn get(self, name: &str) -> Option<&'a str> {
        self.raw(name).map(str::trim).filter(|value| !value.is_empty())
    }

    pub fn owned(self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    pub fn required(self, name: &str) -> Result<&'a str, String> {
        self.get(name).ok_or_else(|| format!("{name} is not set"))
    }

    pub fn number<T: FromStr>(self, name: &str, default: T) -> Result<T, String> {
        self.get(name)
            .map_or(Ok(default), |text| text.parse().map_err(|_| format!("{name} is not a valid number")))
    }

    pub fn flag(self, name: &str, default: bool) -> Result<bool, String> {
        match self.get(name).map(str::to_lowercase).as_deref() {
            None => Ok(default),
            Some("true" | "yes" | "y" | "1") => Ok(true),
            Some("false" | "no" | "n" | "0") => Ok(false),
            Some(_) => Err(format!("{name} must be true or false")),
        }
    }

    /// The JAAS options that start with `prefix`, with the prefix removed from their names.
    pub fn with_prefix(self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.spec
            .options
            .iter()
            .filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, text(value)?)))
    }

    /// Reads a URL setting of Kafka's handlers. The URL must be in the allow list of a system property.
    pub fn allowed_url(self, name: &str) -> Result<&'a str, String> {
        self.allowed(name, ALLOWED_URLS)
    }

    /// Reads a file setting of Kafka's handlers; `None` if it is unset. The file must be in the allow list of
    /// a system property.
    pub fn allowed_file(self, name: &str) -> Result<Option<String>, String> {
        self.get(name).map(|_| self.allowed(name, ALLOWED_FILES).map(str::to_owned)).transpose()
    }

    fn allowed(self, name: &str, property: &str) -> Result<&'a str, String> {
        let value = self.required(name)?;
        let list = self.environment.properties.get(property);
        let is_allowed = list.is_some_and(|list| list.split(',').any(|item| item.trim() == value));
        is_allowed
            .then_some(value)
            .ok_or_else(|| format!("{name} is not allowed: add its value to -D{property} in KAFKA_OPTS"))
    }
}

fn text(value: &Secret) -> Option<&str> {
    str::from_utf8(value.expose()).ok()
}
