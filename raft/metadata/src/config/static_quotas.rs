//! A built-in equivalent of Strimzi's quota plugin: one quota for all clients together, instead of those of
//! users and client ids.
//!
//! `client.quota.callback.class` names its class, and `client.quota.callback.static.*` configures it, with
//! the plugin's names, defaults and units. The broker already has the data that the plugin queries with an
//! admin client (`kafka.admin.*`).

use super::Props;
use super::error::ConfigError;
use super::keys;
use super::settings::Settings;

/// The plugin's class.
pub const CLASS: &str = "io.strimzi.kafka.quotas.StaticQuotaCallback";
/// The prefix of the keys for the plugin's admin client.
const ADMIN_CLIENT_PREFIX: &str = "client.quota.callback.static.kafka.";
/// The prefix of the fallback settings for when that admin client gets no response.
const FALLBACK_PREFIX: &str = "client.quota.callback.static.throttle.factor.";

/// Quotas of all clients together.
#[derive(Clone, PartialEq, Debug)]
pub struct StaticQuotas {
    /// Bytes per second. `f64::MAX` means unlimited for all three quotas.
    pub produce: f64,
    pub fetch: f64,
    /// The request quota, as a percentage of one thread's time.
    pub request: f64,
    /// Users without any quota.
    pub excluded: Vec<String>,
    /// The free space limit at which producers are blocked.
    pub least_free: Option<MinFreeSpace>,
}

/// The free space required on each log dir's volume.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum MinFreeSpace {
    /// Free space must exceed this many bytes.
    Bytes(u64),
    /// Free space must exceed this fraction of the volume.
    Part(f64),
}

impl StaticQuotas {
    /// Reads the quotas if `class` names the plugin.
    pub fn read(class: Option<&str>, originals: &Props) -> Result<Option<StaticQuotas>, ConfigError> {
        if class != Some(CLASS) {
            return Ok(None);
        }
        let settings = Settings::parse(&keys::STATIC_QUOTA, originals)?;
        let of = |word: &str| format!("client.quota.callback.static.{word}");
        let bytes: Option<i64> = settings.read(&of("storage.per.volume.limit.min.available.bytes"));
        let part: Option<f64> = settings.read(&of("storage.per.volume.limit.min.available.ratio"));
        let least_free = match (bytes, part) {
            (Some(_), Some(_)) => {
                return Err(ConfigError::invalid_config(
                    "Both limit types configured, only configure one of \
                     [client.quota.callback.static.storage.per.volume.limit.min.available.bytes,\
                     client.quota.callback.static.storage.per.volume.limit.min.available.ratio]",
                ));
            }
            (Some(bytes), None) => Some(MinFreeSpace::Bytes(bytes.unsigned_abs())),
            (None, part) => part.map(MinFreeSpace::Part),
        };
        let is_checked = settings.read::<i32>(&of("storage.check-interval")) > 0;
        let list: String = settings.read(&of("excluded.principal.name.list"));
        let mut excluded = Vec::new();
        for principal in list.split(';').map(str::trim).filter(|principal| !principal.is_empty()) {
            let user = principal.strip_prefix("User:").ok_or_else(|| {
                ConfigError::invalid_config(format!(
                    "Invalid excluded principal configuration for \"{principal}\" - missing User: prefix"
                ))
            })?;
            excluded.push(user.to_string());
        }
        Ok(Some(StaticQuotas {
            produce: settings.read(&of("produce")),
            fetch: settings.read(&of("fetch")),
            request: settings.read(&of("request")),
            excluded,
            least_free: least_free.filter(|_| is_checked),
        }))
    }
}

/// Whether this is a plugin key that has no effect in Corelog.
pub fn is_idle(key: &str) -> bool {
    key.starts_with(ADMIN_CLIENT_PREFIX) || key.starts_with(FALLBACK_PREFIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Option<StaticQuotas>, ConfigError> {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        let props =
            pairs.map(|(key, value)| (format!("client.quota.callback.static.{key}"), value.to_string()));
        StaticQuotas::read(Some(CLASS), &props.collect())
    }

    #[test]
    fn the_plugins_settings_are_read_with_its_defaults() {
        assert_eq!(StaticQuotas::read(None, &Props::new()), Ok(None));
        let plain = read("").unwrap().unwrap();
        assert_eq!((plain.produce, plain.fetch, plain.request), (f64::MAX, f64::MAX, f64::MAX));
        assert_eq!((plain.excluded.len(), plain.least_free), (0, None));
        let some =
            read("produce=1000000 fetch=5e6 excluded.principal.name.list=User:CN=a,O=b;User:c").unwrap();
        let some = some.unwrap();
        assert_eq!((some.produce, some.fetch), (1e6, 5e6));
        assert_eq!(some.excluded, ["CN=a,O=b", "c"]);
        assert!(read("excluded.principal.name.list=a").is_err());
    }

    #[test]
    fn the_storage_check_uses_either_a_byte_or_a_ratio_limit() {
        const BYTES: &str = "storage.per.volume.limit.min.available.bytes=5";
        const PART: &str = "storage.per.volume.limit.min.available.ratio=0.1";
        let least = |text: &str| read(text).map(|quotas| quotas.and_then(|quotas| quotas.least_free));
        assert_eq!(least(BYTES), Ok(Some(MinFreeSpace::Bytes(5))));
        assert_eq!(least(PART), Ok(Some(MinFreeSpace::Part(0.1))));
        assert_eq!(least(&format!("{PART} storage.check-interval=0")), Ok(None));
        assert!(least(&format!("{PART} {BYTES}")).is_err());
        assert!(least("storage.per.volume.limit.min.available.ratio=2").is_err());
    }
}
