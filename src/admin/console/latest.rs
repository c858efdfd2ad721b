//! The latest result of a reading that may take longer than its callers can wait.
//!
//! Invariant: at most one reading is in progress, on a thread of its own.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A younger result is used without a new reading.
const REFRESH_AGE: Duration = Duration::from_secs(2);
/// An older result is not used, even while a new reading is late.
const AGE_MAX: Duration = Duration::from_secs(15);

pub struct Latest<T>(Arc<(Mutex<State<T>>, Condvar)>);

struct State<T> {
    is_reading: bool,
    last: Option<(Instant, T)>,
}

impl<T: Clone + Send + 'static> Latest<T> {
    pub fn new() -> Self {
        Self(Arc::new((Mutex::new(State { is_reading: false, last: None }), Condvar::new())))
    }

    /// Waits at most `timeout`. A late reading goes on, and a later call gets its result.
    pub fn get(&self, timeout: Duration, read: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let mut state = self.0.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !state.is_reading && state.last.as_ref().is_none_or(|(at, _)| at.elapsed() > REFRESH_AGE) {
            let shared = Arc::clone(&self.0);
            let work = move || {
                let result = read();
                *shared.0.lock().unwrap_or_else(PoisonError::into_inner) =
                    State { is_reading: false, last: Some((Instant::now(), result)) };
                shared.1.notify_all();
            };
            state.is_reading = std::thread::Builder::new().name("console-reading".into()).spawn(work).is_ok();
        }
        let waited = self.0.1.wait_timeout_while(state, timeout, |state| state.is_reading);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.last.as_ref().filter(|(at, _)| at.elapsed() < AGE_MAX).map(|(_, result)| result.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn a_blocked_reading_delays_no_caller_and_is_not_repeated() {
        let latest = Latest::new();
        let (unblock, blocked) = mpsc::channel();
        assert_eq!(latest.get(Duration::ZERO, move || blocked.recv().unwrap()), None);
        assert_eq!(latest.get(Duration::from_millis(10), || 2), None);
        unblock.send(1).unwrap();
        assert_eq!(latest.get(Duration::from_mins(1), || 1), Some(1));
    }
}
