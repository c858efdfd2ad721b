//! The balancer's settings. A cluster-wide dynamic config overrides the key in `server.properties`.

use kafka_client::balance::Settings;
use metadata::config::Props;
use metadata::config::error::ConfigError;
use metadata::config::own;
use std::ops::RangeInclusive;
use std::time::Duration;

pub const ENABLE: &str = "corelog.balancer.enable";
pub const INTERVAL: &str = "corelog.balancer.interval.ms";
pub const THROTTLE: &str = "corelog.balancer.throttle.bytes.per.second";
pub const MOVES: &str = "corelog.balancer.moves.per.broker.max";
pub const DISK: &str = "corelog.balancer.disk.percent.max";
pub const REPLACE_AFTER: &str = "corelog.balancer.replace.dead.broker.after.ms";
pub const LOAD: &str = "corelog.balancer.load.enable";
pub const MARGIN: &str = "corelog.balancer.load.margin.percent";
pub const WINDOW: &str = "corelog.balancer.load.window.ms";
const KEYS: [&str; 9] = [ENABLE, INTERVAL, THROTTLE, MOVES, DISK, REPLACE_AFTER, LOAD, MARGIN, WINDOW];

const INTERVAL_MS_DEFAULT: u64 = 30_000;
const WINDOW_MS_DEFAULT: u64 = 600_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub is_enabled: bool,
    /// The pause between two checks of a cluster that needs no move.
    pub interval: Duration,
    pub driver: Settings,
}

/// The balancer's entries of each layer, where a later layer wins.
pub fn merge<'a>(layers: impl IntoIterator<Item = &'a Props>) -> Props {
    let entries =
        layers.into_iter().flat_map(|layer| KEYS.iter().filter_map(|key| layer.get_key_value(*key)));
    entries.map(|(key, value)| (key.clone(), value.clone())).collect()
}

impl Config {
    /// As `read`, but a balancer that is off ignores invalid values, so that none keeps it from turning off.
    pub fn read_dynamic(props: &Props) -> Result<Self, ConfigError> {
        Self::read(props).or_else(|error| {
            let mut valid = props.clone();
            valid.retain(|key, value| {
                key == ENABLE || Self::read(&Props::from_iter([(key.clone(), value.clone())])).is_ok()
            });
            Some(Self::read(&valid)?).filter(|config| !config.is_enabled).ok_or(error)
        })
    }

    pub fn read(props: &Props) -> Result<Self, ConfigError> {
        let number = |key: &str, range: RangeInclusive<i64>| {
            let reason = match range.clone().into_inner() {
                (min, i64::MAX) => format!("Must be a number, {min} or more"),
                (min, max) => format!("Must be a number from {min} to {max}"),
            };
            let number = own::parse(props, key, &reason, |text| {
                text.parse::<i64>().ok().filter(|it| range.contains(it))
            });
            // -1 is the same as no value.
            number.map(|number| u64::try_from(number?).ok())
        };
        let flag = |key: &str| own::flag(props, key).map(|flag| flag.unwrap_or(false));
        let mut driver = Settings::default();
        if let Some(rate) = number(THROTTLE, 1024..=i64::MAX)? {
            driver.throttle_bytes_per_second = rate;
        }
        if let Some(count) = number(MOVES, 1..=100)? {
            driver.moves_per_broker_max = count as usize;
        }
        if let Some(percent) = number(DISK, 10..=100)? {
            driver.set_disk_limit(percent as u8);
        }
        driver.goals.replace_fenced_after_ms = number(REPLACE_AFTER, -1..=i64::MAX)?;
        driver.goals.replace_offline_after_ms = driver.goals.replace_fenced_after_ms;
        let levels_load = flag(LOAD)?;
        let window_ms = number(WINDOW, 1000..=86_400_000)?;
        let margin = number(MARGIN, 1..=1000)?.map(|percent| percent as u16);
        driver.goals.load_margin_percent =
            margin.or(driver.goals.load_margin_percent).filter(|_| levels_load);
        driver.traffic_window_ms = levels_load.then(|| window_ms.unwrap_or(WINDOW_MS_DEFAULT));
        let interval =
            Duration::from_millis(number(INTERVAL, 100..=86_400_000)?.unwrap_or(INTERVAL_MS_DEFAULT));
        Ok(Self { is_enabled: flag(ENABLE)?, interval, driver })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn props(entries: &[(&str, &str)]) -> Props {
        entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_dynamic_config_overrides_the_file() {
        let file = props(&[(ENABLE, "TRUE"), (DISK, "90"), (REPLACE_AFTER, "60000")]);
        let config = Config::read(&merge([&file, &props(&[(DISK, "60"), (REPLACE_AFTER, "-1")])])).unwrap();
        let goals = config.driver.goals;
        assert!(config.is_enabled);
        assert_eq!(
            (goals.disk_percent_max, goals.disk_percent_target, goals.replace_fenced_after_ms),
            (60, 55, None)
        );
    }

    #[test]
    fn load_is_levelled_and_failed_disks_are_replaced_only_on_request() {
        let read = |entries: &[(&str, &str)]| {
            let Settings { goals, traffic_window_ms, .. } = Config::read(&props(entries)).unwrap().driver;
            (goals.load_margin_percent, traffic_window_ms, goals.replace_offline_after_ms)
        };
        assert_eq!(read(&[(ENABLE, "true"), (MARGIN, "30")]), (None, None, None));
        assert_eq!(read(&[(LOAD, "true"), (REPLACE_AFTER, "9")]), (Some(20), Some(600_000), Some(9)));
        assert_eq!(read(&[(LOAD, "true"), (MARGIN, "30"), (WINDOW, "5000")]), (Some(30), Some(5000), None));
    }

    #[test]
    fn an_invalid_dynamic_value_matters_only_to_an_enabled_balancer() {
        for key in KEYS.into_iter().filter(|key| *key != ENABLE) {
            let read = |enable| Config::read_dynamic(&props(&[(ENABLE, enable), (key, "x")]));
            assert!(!read("false").unwrap().is_enabled);
            assert!(!Config::read_dynamic(&props(&[(key, "x")])).unwrap().is_enabled);
            assert!(read("true").unwrap_err().message.contains(key));
            assert!(read("no").unwrap_err().message.contains(ENABLE));
        }
    }

    #[test]
    fn an_invalid_value_is_rejected_with_its_key() {
        for (key, value) in KEYS.into_iter().zip(["yes", "0", "50M", "0", "101", "-2", "on", "0", "999"]) {
            assert!(Config::read(&props(&[(key, value)])).unwrap_err().message.contains(key), "{key}");
        }
    }
}
