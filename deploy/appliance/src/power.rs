//! Requests to stop the machine: the power button, Ctrl-Alt-Del, an operator, and the deadline of a trial.

use crate::console::say;
use crate::os::{self, names, read};
use rustix::system::RebootCommand;
use std::io::Read;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering};
use std::time::{Duration, Instant};

pub const OFF: RebootCommand = RebootCommand::PowerOff;
pub const REBOOT: RebootCommand = RebootCommand::Restart;
/// After a trial's deadline, the time for an orderly reboot before the machine is reset.
const TRIAL_GRACE: Duration = Duration::from_mins(1);
/// Longer than the broker and the disks may take to stop.
const REBOOT_GRACE: Duration = Duration::from_mins(10);

/// `OFF`, `REBOOT` or 0.
static REQUEST: AtomicI32 = AtomicI32::new(0);
static TRIAL_TIMEOUT_SECONDS: AtomicU32 = AtomicU32::new(600);
static IS_TRIAL_OVER: AtomicBool = AtomicBool::new(false);

/// `OFF` or `REBOOT`. Every wait of the main thread polls this, so it is also the watchdog's heartbeat.
pub fn requested() -> Option<RebootCommand> {
    crate::watchdog::heartbeat();
    let request = REQUEST.load(Ordering::Relaxed);
    [OFF, REBOOT].into_iter().find(|how| *how as i32 == request)
}

/// Reboots even if the main thread hangs. An earlier request stands.
pub fn request_reboot() {
    if REQUEST.compare_exchange(0, REBOOT as i32, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
        let _ = std::thread::Builder::new().spawn(|| {
            std::thread::sleep(REBOOT_GRACE);
            say!("the shutdown has timed out; resetting");
            os::reboot(REBOOT);
        });
    }
}

pub fn watch_buttons() {
    extern "C" fn on_signal(_: libc::c_int) {
        REQUEST.store(REBOOT as i32, Ordering::Relaxed);
    }
    os::on_ctrl_alt_del(on_signal);
    let is_button = |name: &String| read(format!("/sys/class/input/{name}/device/name")) == "Power Button";
    for name in names("/dev/input").into_iter().filter(is_button) {
        let Ok(mut device) = std::fs::File::open(format!("/dev/input/{name}")) else { continue };
        std::thread::spawn(move || {
            // The device has one key, so any event is a press.
            if device.read_exact(&mut [0; size_of::<libc::input_event>()]).is_ok() {
                REQUEST.store(OFF as i32, Ordering::Relaxed);
            }
        });
    }
}

/// Reboots at the timeout unless `end_trial` is called, even if the main thread hangs.
pub fn begin_trial() {
    let start = Instant::now();
    let timeout = || TRIAL_TIMEOUT_SECONDS.load(Ordering::Relaxed);
    std::thread::spawn(move || {
        while start.elapsed().as_secs() < timeout().into() && !IS_TRIAL_OVER.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_secs(1));
        }
        if end_trial() {
            let failure = match crate::management::awaits_operator() {
                true => "no request reached the management port",
                false => "the broker was not healthy",
            };
            say!("{failure} within {} s of the update", timeout());
            REQUEST.store(REBOOT as i32, Ordering::Relaxed);
            std::thread::sleep(TRIAL_GRACE);
            os::reboot(REBOOT);
        }
    });
}

pub fn set_trial_timeout(seconds: u32) {
    TRIAL_TIMEOUT_SECONDS.store(seconds, Ordering::Relaxed);
}

/// Returns true for the first caller only, so that a trial either is committed or times out.
pub fn end_trial() -> bool {
    !IS_TRIAL_OVER.swap(true, Ordering::Relaxed)
}
