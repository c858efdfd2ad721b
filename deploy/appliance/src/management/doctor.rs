//! Runs `corelog doctor` on this machine, as the broker's user, for `corelog appliance doctor`.

use super::child;
use crate::os;
use crate::supervisor::PROPERTIES;
use crate::xfs::DATA;
use fleet::message::Response;
use std::sync::Mutex;

/// The first line is the exit code.
pub fn run(is_json: bool) -> Response {
    // A check of a hung disk never ends, and must not take every thread of the port.
    static RUNNING: Mutex<()> = Mutex::new(());
    let _running = RUNNING.try_lock().map_err(|_| "an earlier run has not ended; a disk may hang")?;
    let is_broker = |pid: &String| os::read(format!("/proc/{pid}/cmdline")).contains("corelog\0start\0");
    let pid = os::names("/proc").into_iter().find(is_broker);
    let mut arguments = vec!["doctor"];
    arguments.extend(pid.iter().flat_map(|pid| ["--pid", pid]));
    arguments.extend(is_json.then_some("--json"));
    let run = |subject: &[&str]| {
        let (status, out, err) = child::output(os::corelog(&[&arguments, subject].concat()))?;
        match status.code() {
            Some(code) if !out.is_empty() => Ok(format!("{code}\n{}", String::from_utf8_lossy(&out))),
            _ => Err(format!("corelog doctor failed ({status}): {}", String::from_utf8_lossy(&err).trim())),
        }
    };
    // Without a broker, the config may be invalid.
    let dirs: Vec<String> = os::names(DATA).iter().map(|uuid| format!("--dir={DATA}/{uuid}")).collect();
    let dirs: Vec<&str> =
        dirs.iter().map(String::as_str).chain(dirs.is_empty().then_some("--dir=/data")).collect();
    if pid.is_some() { run(&[PROPERTIES]) } else { run(&dirs) }
}
