//! Steps the driver until its run ends, the time is up or a signal arrives, and picks the exit code.

use super::output::Printer;
use crate::Streams;
use crate::cli::Outcome;
use kafka_client::balance::{Driver, State, Status, is_transient};
use kafka_client::cluster::Cluster;
use kafka_client::signals;
use std::time::{Duration, Instant};

const STEP_INTERVAL: Duration = Duration::from_millis(500);
/// Well below the expiry of the lease. The next step is the retry.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The command fails when no step has succeeded for this long.
const OUTAGE_MAX: Duration = Duration::from_mins(5);
const TIMED_OUT: u8 = 2;
const INTERRUPTED: u8 = 130;

pub(super) struct Run {
    pub cluster: Cluster,
    pub driver: Driver,
    /// Printed when the task is done.
    pub success: String,
    /// `success` is true only if there was no warning.
    pub claims_balance: bool,
    pub printer: Printer,
    pub timeout: Option<Duration>,
    pub awaits_stop: bool,
}

impl Run {
    pub(super) fn finish(mut self, streams: &mut Streams<'_>) -> Outcome {
        signals::watch();
        self.cluster.set_timeout(self.cluster.timeout().min(REQUEST_TIMEOUT));
        self.cluster.set_quiet();
        let outcome = self.step_until_end(streams);
        // A lease that cannot be released expires.
        let _ = self.driver.release(&mut self.cluster);
        outcome
    }

    fn step_until_end(&mut self, streams: &mut Streams<'_>) -> Outcome {
        let start = Instant::now();
        let mut succeeded = Instant::now();
        let (why, code) = loop {
            if signals::is_stopped() {
                break ("Interrupted", INTERRUPTED);
            }
            match self.driver.step(&mut self.cluster, start.elapsed().as_millis() as u64) {
                Ok(status) => {
                    succeeded = Instant::now();
                    self.printer.status(&status, streams)?;
                    if let Some((line, code)) = self.ending(&status) {
                        self.printer.summary(&status, streams)?;
                        writeln!(streams.out, "{line}")?;
                        return Ok(code);
                    }
                }
                Err(_) if signals::is_stopped() => continue,
                Err(error) if is_transient(&error) && succeeded.elapsed() < OUTAGE_MAX => {
                    streams.note(&format!("A request failed; retrying: {}\n", error.message()));
                }
                Err(error) => return Err(error.into()),
            }
            if self.timeout.is_some_and(|timeout| start.elapsed() >= timeout) {
                break ("Timed out", TIMED_OUT);
            }
            std::thread::sleep(STEP_INTERVAL);
        };
        streams.note(&format!(
            "{why}. Moves in flight go on, and their throttles stay. Run this again to continue, or with --cancel.\n"
        ));
        Ok(code)
    }

    /// The last line and the exit code, if the command ends in this state.
    fn ending(&self, status: &Status) -> Option<(String, u8)> {
        let line = match status.state {
            State::Incomplete if status.completed_count == 0 => {
                return Some(("No move was completed.".to_owned(), 1));
            }
            State::Incomplete => return Some(("Not every goal was reached.".to_owned(), 1)),
            State::Done if self.claims_balance && self.printer.has_warned() => {
                "No further move is worth it. See the warnings above.".to_owned()
            }
            State::Done => self.success.clone(),
            State::AwaitingStop(_) if !self.awaits_stop => {
                "Run this again after the stop, to unregister.".to_owned()
            }
            _ => return None,
        };
        Some((line, 0))
    }
}
