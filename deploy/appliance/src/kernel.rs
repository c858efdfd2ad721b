//! The serial console and further kernel arguments. GRUB cannot parse the config file, so init copies them to
//! an environment block on the loader partition, from which `grub.cfg` reads them at the next boot.
//!
//! Invariant: the variables fit into the block's first sector, so a write cannot be torn.

use crate::boot_disk::{self, LOADER_DIR};
use crate::config::Config;
use crate::console::{self, say};
use crate::os::{self, Context};
use crate::tuning::settings::Settings;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use topology::machine::Machine;
use topology::plan::{Options, Plan};

/// The argument with which `build` runs this program, to get the block for a config file.
pub const COMMAND: &str = "loader-settings";
const ARGUMENTS_SIZE_MAX: usize = 400;
/// With those of the tuning.
const ALL_ARGUMENTS_SIZE_MAX: usize = 450;
/// These would replace init, or defeat the fallback to the other slot.
const RESERVED: [&str; 5] = ["init", "rdinit", "initrd", "root", "panic"];
const SPEEDS: [u32; 5] = [9_600, 19_200, 38_400, 57_600, 115_200];

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Serial {
    /// The N of ttySN.
    pub port: Option<u8>,
    /// In baud.
    pub speed: u32,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct KernelSettings {
    serial: Serial,
    arguments: Vec<String>,
    /// Set if the tuning adds arguments. They depend on the machine, so the file alone does not give them.
    tuning: Option<Options>,
}

impl Default for Serial {
    fn default() -> Serial {
        Serial { port: Some(0), speed: SPEEDS[4] }
    }
}

impl Serial {
    /// The serial console in a kernel command line.
    pub fn of_kernel(command_line: &str) -> Serial {
        let parse = |word: &str| {
            let (name, baud) = word.strip_prefix("console=")?.split_once(',')?;
            Some(Serial { port: Some(port(name)?), speed: speed(baud)? })
        };
        command_line.split(' ').find_map(parse).unwrap_or(Serial { port: None, ..Serial::default() })
    }
}

impl KernelSettings {
    /// `key` is without `appliance.`.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        match key {
            "console.port" if value == "none" => self.serial.port = None,
            "console.port" => self.serial.port = Some(port(value).ok_or("needs ttyS0 to ttyS31, or none")?),
            "console.speed" => {
                self.serial.speed = speed(value).ok_or("needs 9600, 19200, 38400, 57600 or 115200")?;
            }
            "kernel.arguments" if value.len() > ARGUMENTS_SIZE_MAX => {
                return Err("is longer than 400 characters");
            }
            "kernel.arguments" => {
                self.arguments = value.split_whitespace().map(argument).collect::<Result<_, _>>()?;
            }
            _ => return Err("is not a known key"),
        }
        Ok(())
    }

    pub fn follow(&mut self, tuning: &Settings) {
        self.tuning = (tuning.options.isolates && !tuning.is_off).then(|| tuning.options.clone());
    }

    /// Moves init's output to the serial port.
    pub fn open_console(&self) {
        console::set_serial(self.serial);
    }

    /// Opens the console, and stores the settings for the next boot. Returns whether that changed them.
    pub fn apply(&self) -> bool {
        self.open_console();
        let path = block_path();
        let is_in_effect = self.is_in(&os::read("/proc/cmdline"));
        match fs::read(&path).map(|stored| stored == self.block().as_bytes()) {
            Ok(true) | Err(_) if is_in_effect => {}
            Ok(true) => {
                say!("warning: after two failed boots, this one is without appliance.kernel.arguments")
            }
            // An update does not replace the boot loader.
            Err(_) => say!(
                "warning: this boot loader cannot change the kernel's console or arguments; rewrite the boot disk"
            ),
            Ok(false) => {
                let write = || {
                    let mut file = File::options().write(true).open(&path)?;
                    file.write_all(self.block().as_bytes())?;
                    file.sync_all()
                };
                match boot_disk::writable(LOADER_DIR, write) {
                    Ok(()) => {
                        say!("the kernel's console and arguments change at the next boot");
                        return true;
                    }
                    Err(error) => say!("warning: the kernel's console and arguments are not saved: {error}"),
                }
            }
        }
        false
    }

    /// Whether GRUB has these arguments in its `stored` block, and left them out after two failed boots.
    pub fn has_failed_to_boot(&self, stored: &str, command_line: &str) -> bool {
        stored.contains(&format!("\nextra={}\n", self.all_arguments().join(" ")))
            && !self.are_arguments_in(command_line)
    }

    fn is_in(&self, command_line: &str) -> bool {
        let running = Serial::of_kernel(command_line);
        (running == self.serial || (running.port, self.serial.port) == (None, None))
            && self.are_arguments_in(command_line)
    }

    fn are_arguments_in(&self, command_line: &str) -> bool {
        self.all_arguments().iter().all(|argument| command_line.split(' ').any(|word| word == argument))
    }

    fn all_arguments(&self) -> Vec<String> {
        match self.tuning {
            Some(_) => self.arguments_for(&topology::sysfs::processors(Path::new("/"))),
            None => self.arguments.clone(),
        }
    }

    /// An argument of the config replaces the tuning's of the same name. The tuning's are left out if the
    /// sector has no space for them.
    fn arguments_for(&self, machine: &Machine) -> Vec<String> {
        let name = |word: &str| word.split('=').next().unwrap_or_default().replace('-', "_");
        let mut all = self.tuning.as_ref().map_or(Vec::new(), |it| Plan::of(machine, it).kernel_arguments);
        all.retain(|derived| !self.arguments.iter().any(|own| name(own) == name(derived)));
        all.extend_from_slice(&self.arguments);
        if all.join(" ").len() <= ALL_ARGUMENTS_SIZE_MAX { all } else { self.arguments.clone() }
    }

    /// Has only the variables that differ from the defaults in `grub.cfg`.
    fn block(&self) -> String {
        let mut text = String::from("# GRUB Environment Block\n");
        if self.serial != Serial::default() {
            let port = self.serial.port.map_or("none".into(), |port| port.to_string());
            text += &format!("port={port}\nspeed={}\n", self.serial.speed);
        }
        let arguments = self.all_arguments();
        if !arguments.is_empty() {
            text += &format!("extra={}\n", arguments.join(" "));
        }
        format!("{text:#<1024}")
    }
}

pub fn block_path() -> String {
    format!("{LOADER_DIR}/grub/settings")
}

/// The image is built on another machine, so the block lacks the arguments of the tuning.
pub fn block_for_file(path: &str) -> Result<String, String> {
    let settings = Config::parse(&fs::read(path).context(path)?).context(path)?.kernel;
    Ok(KernelSettings { tuning: None, ..settings }.block())
}

fn port(name: &str) -> Option<u8> {
    name.strip_prefix("ttyS")?.parse().ok().filter(|port| *port < 32)
}

fn speed(baud: &str) -> Option<u32> {
    SPEEDS.into_iter().find(|known| baud.parse() == Ok(*known))
}

fn argument(word: &str) -> Result<String, &'static str> {
    let name = word.split('=').next().unwrap_or_default();
    // The kernel passes an unknown NAME=value to init as an environment variable, such as LD_PRELOAD.
    if !word.starts_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit())
        || !word.chars().all(|c| c.is_ascii_alphanumeric() || "=_-.,:/@+!".contains(c))
    {
        Err("needs words such as iommu=pt, without quotes")
    } else if name == "console" {
        Err("cannot set the console; use appliance.console.port")
    } else if RESERVED.contains(&name) || name.starts_with("corelog.") {
        Err("cannot set init, rdinit, initrd, root, panic or corelog.*")
    } else {
        Ok(word.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<KernelSettings, String> {
        Config::parse(text.as_bytes()).map(|config| config.kernel)
    }

    #[test]
    fn console_and_arguments_reach_grub_in_one_sector() {
        let text = "appliance.console.port=ttyS1\nappliance.console.speed=57600\nappliance.kernel.arguments=";
        let settings = parse(&format!("{text}iommu=pt  nosmt")).unwrap();
        assert!(settings.block().contains("\nport=1\nspeed=57600\nextra=iommu=pt nosmt\n#"));
        assert!(settings.is_in("console=tty0 console=ttyS1,57600 quiet iommu=pt nosmt"));
        assert!(!settings.is_in("console=tty0 console=ttyS1,57600 quiet"));
        assert!(!settings.is_in("console=tty0 console=ttyS0,115200 iommu=pt nosmt"));
        assert!(parse("appliance.console.port=none").unwrap().is_in("console=tty0 quiet"));
        let longest = parse(&format!("{text}{}", "a".repeat(ARGUMENTS_SIZE_MAX))).unwrap();
        let longest =
            KernelSettings { arguments: vec!["a".repeat(ALL_ARGUMENTS_SIZE_MAX)], ..longest }.block();
        assert!(longest.len() == 1024 && longest.trim_end_matches('#').len() < 512);
    }

    #[test]
    fn isolation_adds_the_arguments_that_the_config_does_not_set() {
        let core = |cpu| topology::machine::Core { socket: 0, node: 0, cpus: vec![cpu] };
        let machine = Machine { cores: (0..8).map(core).collect(), ..Machine::default() };
        let long = "a".repeat(ARGUMENTS_SIZE_MAX);
        for (more, own, expected) in [
            ("", "nosmt", "nohz_full=2-7 rcu_nocbs=2-7 isolcpus=managed_irq,2-7 nosmt"),
            ("corelog.cpus=4-7", "nohz-full=7", "rcu_nocbs=5-7 isolcpus=managed_irq,5-7 nohz-full=7"),
            ("appliance.tuning=false", "nosmt", "nosmt"),
            ("", long.as_str(), long.as_str()),
        ] {
            let text = format!("appliance.tuning.isolation=true\nappliance.kernel.arguments={own}\n{more}");
            assert_eq!(parse(&text).unwrap().arguments_for(&machine).join(" "), expected);
        }
        assert!(parse("").unwrap().arguments_for(&machine).is_empty());
    }

    #[test]
    fn arguments_cannot_replace_init_or_the_slot() {
        for word in
            ["rdinit=/bin/sh", "corelog.slot=b", "panic=0", "--", "a=\"b\"", "LD_PRELOAD=x", "console=x"]
        {
            assert!(parse(&format!("appliance.kernel.arguments=nosmt {word}")).is_err(), "{word}");
        }
        assert!(parse("appliance.console.port=sda").unwrap_err().contains("needs ttyS0"));
        assert!(parse("appliance.console.speed=0").unwrap_err().contains("needs 9600"));
    }
}
