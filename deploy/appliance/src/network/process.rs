//! A child process that is killed when it is dropped.

use std::process::Child;

pub struct Process(pub Child);

impl Process {
    pub fn has_exited(&mut self) -> bool {
        !matches!(self.0.try_wait(), Ok(None))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
