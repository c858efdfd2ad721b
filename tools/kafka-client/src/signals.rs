//! Catches SIGINT, SIGTERM and SIGHUP, so that a long-running tool can shut down cleanly and print its
//! summary.

use std::sync::atomic::{AtomicI64, Ordering};

/// When the first signal arrived, in milliseconds of the monotonic clock; 0 before that.
static STOPPED_AT_MS: AtomicI64 = AtomicI64::new(0);

/// `timeout` signals the process and then its group, and a terminal and a wrapper script may both pass on one
/// Ctrl-C. So a second signal within this time is a duplicate, and only a later one ends the process at once.
const DUPLICATE_MS: i64 = 2000;

extern "C" fn on_signal(_: libc::c_int) {
    // `clock_gettime` may be called from a handler.
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    if is_insistent(&STOPPED_AT_MS, 1 + now.tv_sec * 1000 + now.tv_nsec / 1_000_000) {
        // SAFETY: `_exit` may be called from a handler.
        unsafe { libc::_exit(130) };
    }
}

/// Records the time of the first signal. Returns whether this signal came at least `DUPLICATE_MS` after the
/// first.
fn is_insistent(first_ms: &AtomicI64, now_ms: i64) -> bool {
    let first = first_ms.compare_exchange(0, now_ms, Ordering::Relaxed, Ordering::Relaxed);
    first.is_err_and(|first_ms| now_ms - first_ms >= DUPLICATE_MS)
}

/// Installs the handler. The first SIGINT, SIGTERM or SIGHUP only sets `is_stopped` and interrupts blocking
/// calls.
pub fn watch() {
    // SAFETY: zeros are a valid `sigaction` without flags and with an empty mask, and the handler is
    // async-signal-safe.
    unsafe {
        let (mut action, mut hangup): (libc::sigaction, libc::sigaction) = std::mem::zeroed();
        action.sa_sigaction = on_signal as *const () as usize;
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut hangup);
        // Under `nohup` SIGHUP stays ignored.
        let hangup = (hangup.sa_sigaction != libc::SIG_IGN).then_some(libc::SIGHUP);
        for signal in [libc::SIGINT, libc::SIGTERM].into_iter().chain(hangup) {
            libc::sigaction(signal, &raw const action, std::ptr::null_mut());
        }
    }
}

/// Whether a termination signal has arrived.
#[must_use]
pub fn is_stopped() -> bool {
    STOPPED_AT_MS.load(Ordering::Relaxed) != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicate_signal_does_not_skip_the_final_commit() {
        let first_ms = AtomicI64::new(0);
        assert_eq!([5000, 5100, 7000].map(|now_ms| is_insistent(&first_ms, now_ms)), [false, false, true]);
    }
}
