//! The init process of the appliance: the order of a boot, from the first mount to the broker, and the
//! shutdown.
//!
//! Invariants:
//! - outside the appliance image it changes nothing;
//! - no data disk is written before the config file has been validated;
//! - on an update's trial boot every failure ends in a reboot, which returns to the active slot.

mod boot_disk;
mod broker;
mod clock;
mod config;
mod console;
mod devices;
mod disk_fault;
mod disk_settings;
mod disks;
mod identity;
mod inventory;
mod job;
mod kernel;
mod last_run;
mod log;
mod log_dirs;
mod management;
mod media;
mod metrics;
mod network;
mod nvme;
mod os;
mod power;
mod quorum;
mod recovery;
#[cfg(test)]
mod release_tests;
mod retry;
mod shared_files;
mod slots;
mod status;
mod store;
mod supervisor;
mod trusted_time;
mod tuning;
mod usage;
mod volumes;
mod watchdog;
mod xfs;

use boot_disk::BootDisk;
use broker::Dirs;
use clock::Clock;
use config::Config;
use console::say;
use devices::Drivers;
use management::child;
use network::Network;
use network::addresses::Addresses;
use os::Context;
use recovery::Recovery;
use retry::Scans;
use rustix::mount::MountFlags;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use supervisor::{Outage, PROPERTIES, TICK};
use volumes::{Opener, Volumes};

fn main() -> ExitCode {
    if std::process::id() != 1 || !Path::new("/etc/corelog-appliance").exists() {
        return run_command();
    }
    if let Err(error) = prepare_system() {
        eprintln!("appliance: {error}");
        return ExitCode::FAILURE;
    }
    if boot_disk::is_trial() {
        power::begin_trial();
    }
    watchdog::start();
    log::panic::arm();
    let mut drivers = Drivers::default();
    let mut boot = BootDisk::open(&mut drivers).unwrap_or_else(|error| {
        // GRUB counts each reboot as a failure of this slot, which is not to blame for a second disk.
        if error == boot_disk::DUPLICATE {
            power::watch_buttons();
            report_until_stopped(&error, boot_disk::is_trial(), &mut drivers);
        } else {
            say!("error: {error}");
            std::thread::sleep(Duration::from_secs(10));
        }
        shut_down()
    });
    power::watch_buttons();
    store::warn(status::start());
    store::warn(metrics::start());
    if let Err(error) = run(&mut boot, &mut drivers) {
        report_until_stopped(&error, boot.is_trial, &mut drivers);
    }
    shut_down()
}

/// The commands for which init and `build` run this program.
fn run_command() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [kernel::COMMAND, path] => kernel::block_for_file(path),
        [quorum::COMMAND, cluster_id, initial] => quorum::probe(cluster_id, initial),
        [child::COMMAND, task] => child::perform(task).map(|()| String::new()),
        _ => Err("This is the init process of the Corelog appliance. It runs only inside that image.".into()),
    };
    match &result {
        Ok(output) => print!("{output}"),
        Err(error) => eprintln!("{error}"),
    }
    ExitCode::from(u8::from(result.is_err()))
}

/// Retries with backoff, and at once when a disk appears. A trial fails at the first error.
fn retry_until_stopped<T>(
    is_trial: bool,
    drivers: &mut Drivers,
    mut attempt: impl FnMut(&mut Drivers) -> Result<T, String>,
) -> Result<Option<T>, String> {
    let mut scans = Scans::default();
    let mut outage = Outage::default();
    drivers.poll();
    while power::requested().is_none() {
        if scans.begin(Instant::now(), devices::block_devices()) {
            match attempt(drivers) {
                Err(error) if !is_trial => outage.report(&error),
                result => return result.map(Some),
            }
        }
        drivers.settle();
    }
    Ok(None)
}

/// A trial does not wait: it reboots into the active slot.
fn report_until_stopped(error: &str, is_trial: bool, drivers: &mut Drivers) {
    let mut outage = Outage::default();
    while power::requested().is_none() {
        outage.report(error);
        if is_trial {
            break;
        }
        // The management port may be on a card that is late.
        drivers.poll();
        std::thread::sleep(TICK);
    }
}

fn prepare_system() -> Result<(), String> {
    let flags = MountFlags::NOSUID | MountFlags::NOEXEC;
    os::mount("dev", "/dev", "devtmpfs", flags, "")?;
    os::mount("proc", "/proc", "proc", flags, "")?;
    console::open();
    log::kernel::follow();
    os::mount("sys", "/sys", "sysfs", flags, "")?;
    for (dir, mode) in [("/run", "755"), ("/data", "755"), ("/tmp", "1777")] {
        os::mount("tmpfs", dir, "tmpfs", flags | MountFlags::NODEV, &format!("size=16m,mode={mode}"))?;
    }
    os::remount("/", MountFlags::RDONLY)?;
    os::raise_limits()?;
    os::run("modprobe", &["evdev"]).map(drop)
}

/// Returns `Ok` when the machine is to reboot or power off.
fn run(boot: &mut BootDisk, drivers: &mut Drivers) -> Result<(), String> {
    let hardware_clock = clock::read();
    boot.mount_config()?;
    // An update comes before the config file, which may have keys that only the update knows.
    if !boot.is_trial {
        match boot.maybe_update() {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => say!("warning: the update is rejected: {error}"),
        }
    }
    let Some(config) = management::start(&boot.store, drivers)? else { return Ok(()) };
    if let Some(seconds) = config.update_timeout_seconds {
        power::set_trial_timeout(seconds);
    }
    watchdog::set_timeout(config.watchdog_seconds);
    let cpus = tuning::broker_cpus(&config);
    let configure = |config: &Config, address: &Addresses, dirs: &Dirs| {
        shared_files::publish(config);
        std::fs::write(PROPERTIES, broker::properties(config, address, dirs, cpus.as_deref()))
            .context(PROPERTIES)
    };
    configure(&config, &config.network.example_addresses(), &Dirs::example())?;
    let are_keys_known = check_properties()?;

    let mut network = Network::start(&config);
    let address = loop {
        network.poll();
        match network.addresses() {
            _ if power::requested().is_some() => return Ok(()),
            Some(address) => break address,
            None => drivers.settle(),
        }
    };

    let mut opener = Opener::new(&config, are_keys_known);
    let prepared = retry_until_stopped(boot.is_trial, drivers, |drivers| {
        let volumes = opener.open(boot, drivers);
        management::record_identity(&boot.store, volumes.is_ok());
        let volumes = volumes?;
        let roots = volumes.all().iter().map(|known| xfs::root(&known.uuid)).collect();
        let clock = Clock::start(roots, hardware_clock, &config, &mut network)?;
        configure(&config, network.addresses().as_ref().unwrap_or(&address), &volumes.located.dirs)?;
        format_log_dirs(&config, &volumes)?;
        volumes.record(boot, &config)?;
        management::record_identity(&boot.store, true);
        Ok((volumes, clock))
    });
    let Some((volumes, mut clock)) = prepared? else { return Ok(()) };
    let mut disks = Recovery::new(&volumes, &boot.disk.name, &config.disks);
    let dirs = volumes.located.dirs;

    // Network cards have allocated their interrupts by now.
    tuning::start(&config);
    let configure = |config: &Config, address: &Addresses| configure(config, address, &dirs);
    management::set_supervised(true);
    let result = supervisor::run(boot, &mut network, drivers, &mut clock, &mut disks, &config, configure);
    management::set_supervised(false);
    result
}

/// Returns whether the broker knows every key. An unknown key may be a typo, so it prevents formatting. It
/// does not stop a formatted node, which may have fallen back to a release that is older than the key.
fn check_properties() -> Result<bool, String> {
    let (code, report) = os::output(&mut os::corelog(&["config", "check", PROPERTIES]))?;
    let report = report.replace(PROPERTIES, config::FILE);
    match code {
        Some(0) => Ok(true),
        Some(2) => {
            say!("{report}");
            Ok(false)
        }
        _ => Err(format!("the broker rejects {}:\n{report}", config::FILE)),
    }
}

/// Formats the directories that are new, and verifies the node id and cluster id of the others.
fn format_log_dirs(config: &Config, volumes: &Volumes) -> Result<(), String> {
    let quorum = broker::quorum_option(config, volumes.is_new && quorum::may_create(config)?);
    let id = match config.cluster_id.clone().or_else(|| volumes.located.cluster_id.clone()) {
        Some(id) => id,
        None => os::succeed(os::corelog(&["storage", "random-uuid"]))?,
    };
    let mut command = os::corelog(&["storage", "format", "--ignore-formatted", "-c", PROPERTIES, "-t", &id]);
    command.args(quorum);
    job::run("all", xfs::TIMEOUT, || os::succeed(command)).context("storage format")?;
    say!("cluster id {id}");
    Ok(())
}

fn shut_down() -> ! {
    let how = power::requested().unwrap_or(power::REBOOT);
    // In parallel, so that hung disks share one timeout.
    std::thread::scope(|scope| {
        for uuid in os::names(xfs::DATA) {
            scope.spawn(move || xfs::unmount(&uuid).unwrap_or_else(|error| say!("warning: {uuid}: {error}")));
        }
        let _ = job::run("all", xfs::TIMEOUT, || {
            rustix::fs::sync();
            Ok(())
        });
    });
    say!("{}", if how == power::OFF { "powering off" } else { "rebooting" });
    os::reboot(how)
}
