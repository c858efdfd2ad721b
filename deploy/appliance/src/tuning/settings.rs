//! The keys `appliance.tuning`, `appliance.tuning.*`, `appliance.sysctl.*` and `appliance.sysfs.*`.

use crate::config::is_word;
use topology::cpus;
use topology::plan::Options;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    pub is_off: bool,
    pub options: Options,
    /// Descriptors for receiving and for sending.
    pub rings: [Option<u32>; 2],
    /// Microseconds for receiving and for sending.
    pub coalescing: [Option<u32>; 2],
    pub wake_latency_micros: Option<i32>,
    pub trim_interval_seconds: Option<u32>,
    pub trim_bytes_per_second: Option<u64>,
    /// In the order of the config file.
    pub overrides: Vec<Override>,
}

/// A sysctl or a file of sysfs that the config sets.
#[derive(Clone, Debug, PartialEq)]
pub struct Override {
    /// Without `appliance.`.
    pub key: String,
    /// Relative to the root, and within `proc/sys` or `sys`. A component of the latter may end in `*`.
    pub path: String,
    pub value: String,
}

impl Settings {
    /// `key` is without `appliance.`.
    pub fn has_key(key: &str) -> bool {
        matches!(key.split('.').next(), Some("tuning" | "sysctl" | "sysfs"))
    }

    pub fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        let flag = || value.to_lowercase().parse::<bool>().map_err(|_| "needs true or false");
        let list = || cpus::parse(value).map(Some).ok_or("needs a list of CPUs such as 0-3,8");
        let number = || value.parse::<u32>().map(Some).map_err(|_| "needs a number, at least 0");
        match key {
            "tuning" => self.is_off = !flag()?,
            "tuning.interrupts.cpus" => self.options.interrupts = list()?,
            "tuning.system.cpus" => self.options.system = list()?,
            "tuning.isolation" => self.options.isolates = flag()?,
            "tuning.channels" => self.options.channels = number()?,
            "tuning.rps.cpus" if value == "none" => self.options.rps = Some(Vec::new()),
            "tuning.rps.cpus" => self.options.rps = list()?,
            "tuning.rfs.flows" if number()? > Some(1 << 24) => return Err("needs at most 16777216"),
            "tuning.rfs.flows" => self.options.flows = number()?,
            "tuning.xps" => self.options.keeps_xps = !flag()?,
            "tuning.ring.rx" | "tuning.ring.tx" if number()? == Some(0) => return Err("needs at least 1"),
            "tuning.ring.rx" => self.rings[0] = number()?,
            "tuning.ring.tx" => self.rings[1] = number()?,
            "tuning.coalescing.rx.usecs" => self.coalescing[0] = number()?,
            "tuning.coalescing.tx.usecs" => self.coalescing[1] = number()?,
            "tuning.wake.latency.usecs" => {
                self.wake_latency_micros = number()?.map(|micros| micros.try_into().unwrap_or(i32::MAX));
            }
            "tuning.trim.interval.seconds" => self.trim_interval_seconds = number()?,
            "tuning.trim.bytes.per.second" => {
                let rate = value.parse().ok().filter(|rate| *rate >= 1 << 20);
                self.trim_bytes_per_second = Some(rate.ok_or("needs a number, at least 1048576")?);
            }
            _ => self.overrides.push(Override { key: key.into(), path: path_of(key)?, value: value.into() }),
        }
        Ok(())
    }
}

/// The file that a `sysctl.` or `sysfs.` key names.
pub fn path_of(key: &str) -> Result<String, &'static str> {
    match key.split_once('.') {
        Some(("sysctl", name)) if is_word(name, "._-") => Ok(format!("proc/sys/{}", name.replace('.', "/"))),
        Some(("sysctl", _)) => Err("is not the name of a sysctl"),
        Some(("sysfs", name)) => {
            let path = if name.contains('/') { name.into() } else { name.replace('.', "/") };
            let is_name = |part: &str| part == "*" || is_word(part.trim_suffix('*'), "._-:+");
            path.split('/').all(is_name).then(|| format!("sys/{path}")).ok_or("is not a path below /sys")
        }
        _ => Err("is not a known key"),
    }
}
