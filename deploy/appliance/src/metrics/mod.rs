//! The host's metrics, under the names of Prometheus's node exporter. The broker reads them from [`SOCKET`]
//! at each scrape, and appends them to its own.
//!
//! Invariants:
//! - nothing is read from the broker;
//! - a hung disk delays one scrape by a few seconds, and is then reported as `node_filesystem_device_error`.

mod kernel;
mod text;

use crate::nvme::{self, Health};
use crate::os::{self, Context};
use crate::status::disks::Mount;
use crate::status::{self, time};
use crate::xfs::DATA;
use std::io::Write;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};
use text::Metrics;

pub const SOCKET: &str = "/run/host-metrics";
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

pub fn start() -> Result<(), String> {
    let listener = UnixListener::bind(SOCKET).context(SOCKET)?;
    std::os::unix::fs::chown(SOCKET, Some(os::BROKER_ID), None).context(SOCKET)?;
    std::thread::spawn(move || {
        loop {
            let served = listener.accept().and_then(|(mut stream, _)| {
                stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
                stream.write_all(collect().as_bytes())
            });
            if served.is_err() {
                std::thread::sleep(Duration::from_millis(100));
            }
        }
    });
    Ok(())
}

fn collect() -> String {
    let mut metrics = Metrics::default();
    kernel::collect(Path::new("/"), &mut metrics);
    clock(&mut metrics);
    nvme::all().iter().for_each(|(name, health)| wear(name, health, &mut metrics));
    status::disks::probe().iter().for_each(|mount| file_system(mount, &mut metrics));
    metrics.text()
}

fn clock(metrics: &mut Metrics) {
    metrics.add("node_time_seconds", &[], UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64());
    metrics.add("node_timex_sync_status", &[], os::is_clock_synchronized().into());
    // The kernel's own offset is always zero under chronyd.
    metrics.add("node_timex_offset_seconds", &[], time::offset_seconds().unwrap_or(0.0));
    if let Some(state) = os::clock_state() {
        metrics.add("node_timex_maxerror_seconds", &[], state.maxerror as f64 / 1e6);
        metrics.add("node_timex_estimated_error_seconds", &[], state.esterror as f64 / 1e6);
        // In parts per million, with a fraction of 16 bits.
        metrics.add("node_timex_frequency_adjustment_ratio", &[], 1.0 + state.freq as f64 / 65_536e6);
    }
}

/// The names are those of the node exporter's script for its textfile collector.
fn wear(device: &str, health: &Health, metrics: &mut Metrics) {
    for (name, value) in [
        ("nvme_percentage_used_ratio", f64::from(health.used_percent) / 100.0),
        ("nvme_available_spare_ratio", f64::from(health.spare_percent) / 100.0),
        ("nvme_available_spare_threshold_ratio", f64::from(health.spare_threshold_percent) / 100.0),
        ("nvme_critical_warning", health.critical_warning.into()),
        ("nvme_temperature_celsius", health.celsius.into()),
        ("nvme_data_units_written_total", health.units_written as f64),
        ("nvme_power_on_hours_total", health.power_on_hours as f64),
        ("nvme_unsafe_shutdowns_total", health.unsafe_shutdowns as f64),
        ("nvme_media_errors_total", health.media_errors as f64),
    ] {
        metrics.add(name, &[("device", device)], value);
    }
}

fn file_system(Mount { uuid, device, space }: &Mount, metrics: &mut Metrics) {
    let device = format!("/dev/{device}");
    let dir = format!("{DATA}/{uuid}");
    let labels = [("device", device.as_str()), ("fstype", "xfs"), ("mountpoint", &dir)];
    metrics.add("node_filesystem_device_error", &labels, space.is_err().into());
    let Ok(space) = space else { return };
    for (name, value) in [
        ("size_bytes", space.size_bytes),
        ("free_bytes", space.free_bytes),
        ("avail_bytes", space.available_bytes),
        ("files", space.files),
        ("files_free", space.files_free),
        ("readonly", space.is_read_only.into()),
    ] {
        metrics.add(&format!("node_filesystem_{name}"), &labels, value as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk_fault::Fault;

    #[test]
    fn hung_file_system_has_an_error_and_no_sizes() {
        let space = Err(Fault::Transient("it has not responded".into()));
        let mut metrics = Metrics::default();
        file_system(&Mount { uuid: "ab".into(), device: "sda".into(), space }, &mut metrics);
        let text = metrics.text();
        let expected =
            r#"node_filesystem_device_error{device="/dev/sda",fstype="xfs",mountpoint="/data/ab"} 1"#;
        assert_eq!(text.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>(), [expected]);
    }
}
