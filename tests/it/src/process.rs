//! A child process that is killed on drop, even when a test panics, and signals.

use std::ops::{Deref, DerefMut};
use std::process::{Child, Command};

/// Sends the signal of this name, such as `TERM`. The shell does, since not every host has a program `kill`.
#[must_use]
pub fn signal(pid: impl ToString, name: &str) -> bool {
    let sent = Command::new("sh").args(["-c", r#"kill -s "$0" "$1""#, name, &pid.to_string()]).output();
    sent.is_ok_and(|sent| sent.status.success())
}

#[derive(Debug)]
pub struct Process(Child);

impl Process {
    pub fn start(command: &mut Command) -> Process {
        Process(command.spawn().expect("the program runs"))
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
