//! Copies the kernel's messages into the log, from the start of the boot. `quiet` keeps most of them off the
//! console.

use crate::console::say;
use std::fs::File;
use std::io::{self, ErrorKind, Read};

pub fn follow() {
    std::thread::spawn(|| copy().unwrap_or_else(|error| say!("warning: /dev/kmsg: {error}")));
}

fn copy() -> io::Result<()> {
    let mut device = File::open("/dev/kmsg")?;
    let mut buffer = [0; 8192];
    loop {
        let message = match device.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(size) => parse(&String::from_utf8_lossy(&buffer[..size])),
            // The kernel has overwritten messages; the next read continues with the oldest.
            Err(error) if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::Interrupted) => None,
            Err(error) => return Err(error),
        };
        if let Some((severity, line)) = message {
            super::lock().push(severity, &line);
        }
    }
}

/// A record is `priority,sequence,microseconds,flags;text`, followed by lines of attributes.
fn parse(record: &str) -> Option<(u8, String)> {
    let (header, text) = record.lines().next()?.split_once(';')?;
    let mut numbers = header.split(',').map_while(|field| field.parse::<u64>().ok());
    let priority = numbers.next()?;
    let micros = numbers.nth(1)?;
    Some(((priority & 7) as u8, format!("kernel: [{}.{:06}] {text}", micros / 1_000_000, micros % 1_000_000)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn kernel_message_keeps_its_severity_and_uptime() {
        let parsed = super::parse("3,7,5000042,-;I/O error; sda\n SUBSYSTEM=block\n");
        assert_eq!(parsed, Some((3, "kernel: [5.000042] I/O error; sda".into())));
        assert_eq!(super::parse("3;x"), None);
    }
}
