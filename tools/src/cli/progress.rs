//! A progress line on standard error, which is overwritten in place and erased at the end.
//!
//! It appears only on a terminal, and only after a second. Tools that print while they work, such as
//! `producer-perf-test`, do not need it.

use std::io::{self, IsTerminal, Stderr, Write};
use std::os::unix::fs::FileTypeExt;
use std::time::{Duration, Instant};

const FIRST_AFTER: Duration = Duration::from_secs(1);
const EVERY: Duration = Duration::from_millis(200);
/// Moves the cursor to the start of the line and erases the line.
const WIPE: &str = "\r\x1b[K";

pub struct Progress<W: Write = Stderr> {
    terminal: Option<W>,
    what: &'static str,
    total: u64,
    next_at: Instant,
    is_shown: bool,
}

impl Progress {
    /// For work that prints nothing while it runs.
    pub fn new(what: &'static str, total: u64) -> Self {
        let is_dumb = std::env::var_os("TERM").is_some_and(|kind| kind == "dumb");
        Self::on(Some(io::stderr()).filter(|err| err.is_terminal() && !is_dumb), what, total)
    }

    /// For work that prints. The progress line is hidden if standard output is a terminal or a pipe.
    pub fn beside_output(what: &'static str, total: u64) -> Self {
        let is_piped = std::fs::metadata("/dev/stdout").is_ok_and(|out| out.file_type().is_fifo());
        if is_piped || io::stdout().is_terminal() {
            Self::on(None, what, total)
        } else {
            Self::new(what, total)
        }
    }
}

impl<W: Write> Progress<W> {
    fn on(terminal: Option<W>, what: &'static str, total: u64) -> Self {
        Self { terminal, what, total, next_at: Instant::now() + FIRST_AFTER, is_shown: false }
    }

    /// Reports that `done` units of the total are complete.
    pub fn reach(&mut self, done: u64) {
        if self.terminal.is_some() {
            self.reach_at(Instant::now(), done);
        }
    }

    fn reach_at(&mut self, now: Instant, done: u64) {
        let Some(terminal) = self.terminal.as_mut().filter(|_| now >= self.next_at) else { return };
        let percent = u128::from(done.min(self.total)) * 100 / u128::from(self.total.max(1));
        let line = format!("{WIPE}{percent:3}%  {done} of {} {}", self.total, self.what);
        // The work continues if the terminal has closed.
        let _ = terminal.write_all(line.as_bytes());
        self.next_at = now + EVERY;
        self.is_shown = true;
    }
}

impl<W: Write> Drop for Progress<W> {
    fn drop(&mut self) {
        if let Some(terminal) = self.terminal.as_mut().filter(|_| self.is_shown) {
            let _ = terminal.write_all(WIPE.as_bytes());
        }
    }
}

/// Wraps an iterator, and reports progress for each item.
pub fn over<I>(what: &'static str, things: I) -> impl Iterator<Item = I::Item>
where
    I: IntoIterator<IntoIter: ExactSizeIterator>,
{
    let things = things.into_iter();
    let mut progress = Progress::new(what, things.len() as u64);
    things.zip(0..).map(move |(thing, done)| {
        progress.reach(done);
        thing
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_line_appears_after_a_second_and_is_erased() {
        let shown = |steps: &[(u64, u64)]| {
            let mut terminal = Vec::new();
            let mut progress = Progress::on(Some(&mut terminal), "groups", 8);
            let began = progress.next_at - FIRST_AFTER;
            steps.iter().for_each(|(ms, done)| progress.reach_at(began + Duration::from_millis(*ms), *done));
            drop(progress);
            String::from_utf8(terminal).unwrap().replace(WIPE, "|")
        };
        assert_eq!(shown(&[(0, 1), (999, 8)]), "");
        assert_eq!(shown(&[(1000, 2), (1199, 3), (1200, 8)]), "| 25%  2 of 8 groups|100%  8 of 8 groups|");
    }
}
