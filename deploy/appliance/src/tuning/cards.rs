//! Sets the channels, rings and coalescing of network cards, as `ethtool -L`, `-G` and `-C` do.
//!
//! Invariant: a card is changed only if it differs, and a bounded number of times. Most drivers reset the
//! link for a change, and a change of the link starts the tuning again.

use super::settings::Settings;
use crate::os::ioctl::EthtoolWords;
use std::collections::BTreeMap;
use std::io;

pub type Ethtool = Box<dyn FnMut(&str, &mut EthtoolWords) -> io::Result<()> + Send>;

/// The commands that get each structure of `linux/ethtool.h`. The next number sets it.
pub const CHANNELS: u32 = 0x3c;
pub const RINGS: u32 = 0x10;
pub const COALESCING: u32 = 0x0e;
const FAILURES_MAX: u8 = 3;
/// For a driver that accepts a change, and undoes it in each reset.
const CHANGES_MAX: u8 = 10;

pub struct Cards {
    ethtool: Ethtool,
    /// By the kernel's index of the card, and the command.
    attempts: BTreeMap<(String, u32), Attempts>,
}

#[derive(Default)]
struct Attempts {
    changes: u8,
    failures: u8,
    error: Option<String>,
}

impl Cards {
    pub fn new(ethtool: Ethtool) -> Cards {
        Cards { ethtool, attempts: BTreeMap::new() }
    }

    /// Returns what the driver has rejected.
    pub fn tune(
        &mut self,
        name: &str,
        index: &str,
        channels: Option<u32>,
        settings: &Settings,
    ) -> Vec<String> {
        let mut rejected = Vec::new();
        for (command, subject, wanted, is_configured) in [
            (CHANNELS, "channels", [channels, None], settings.options.channels.is_some()),
            (RINGS, "rings", settings.rings, true),
            (COALESCING, "coalescing", settings.coalescing, true),
        ] {
            if wanted == [None, None] {
                continue;
            }
            match self.change(name, index, command, wanted) {
                // Many drivers have a fixed number of channels.
                Err(None) if !is_configured => {}
                Err(error) => {
                    rejected.push(format!(
                        "{subject} of {name} ({})",
                        error.as_deref().unwrap_or("not supported")
                    ));
                }
                Ok(()) => {}
            }
        }
        rejected
    }

    /// The error is `None` if the driver lacks the operation.
    fn change(
        &mut self,
        name: &str,
        index: &str,
        command: u32,
        wanted: [Option<u32>; 2],
    ) -> Result<(), Option<String>> {
        let cause =
            |error: io::Error| (error.raw_os_error() != Some(libc::EOPNOTSUPP)).then(|| error.to_string());
        let mut current = EthtoolWords::default();
        current[0] = command;
        (self.ethtool)(name, &mut current).map_err(cause)?;
        let mut new = changed(command, current, wanted);
        let attempts = self.attempts.entry((index.into(), command)).or_default();
        if new == current {
            return Ok(());
        } else if attempts.failures >= FAILURES_MAX {
            return Err(attempts.error.clone());
        } else if attempts.changes >= CHANGES_MAX {
            return Err(Some("the driver does not keep the setting".into()));
        }
        new[0] = command + 1;
        attempts.changes += 1;
        (self.ethtool)(name, &mut new).map_err(cause).inspect_err(|error| {
            attempts.failures += 1;
            attempts.error.clone_from(error);
        })
    }
}

/// The structure with the wanted values, as far as the card's limits in it allow.
fn changed(command: u32, mut words: EthtoolWords, wanted: [Option<u32>; 2]) -> EthtoolWords {
    // The indexes of each value, and of its limit or of the flag that lets the driver adapt it.
    let fields = match command {
        // Combined channels if the card uses any, and otherwise those for receiving.
        CHANNELS if words[8] > 0 => [(8, 4); 2],
        CHANNELS => [(5, 1); 2],
        RINGS => [(5, 1), (8, 4)],
        _ => [(1, 10), (5, 11)],
    };
    for ((field, other), value) in fields.into_iter().zip(wanted) {
        match value {
            Some(value) if command == COALESCING => (words[field], words[other]) = (value, 0),
            Some(value) if words[other] > 0 => words[field] = value.min(words[other]),
            _ => {}
        }
    }
    words
}
