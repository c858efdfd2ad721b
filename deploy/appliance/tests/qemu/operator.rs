//! An operator's machine: a fleet's keys, and `corelog appliance`.

use crate::machine::Machine;
use crate::{make_update, retry};
use fleet::message::Status;
use it::folder::Folder;
use std::path::PathBuf;
use std::process::Command;

/// With this option a guest reboots inside its QEMU.
pub const REBOOTS: &str = "-action reboot=reset";

pub struct Operator {
    pub folder: Folder,
    /// The lines for a node's config file.
    pub properties: String,
}

/// `CORELOG_CLIENT_BIN` names another binary than the image's.
pub fn binary() -> PathBuf {
    std::env::var_os("CORELOG_CLIENT_BIN").map_or_else(it::binary, PathBuf::from)
}

impl Operator {
    pub fn new() -> Operator {
        let mut operator = Operator { folder: Folder::new("appliance"), properties: String::new() };
        operator.succeed("keys fleet");
        operator.properties = std::fs::read_to_string(operator.folder.join("fleet/node.properties")).unwrap();
        operator
    }

    /// The exit code and the output.
    pub fn run(&self, line: &str) -> (i32, String) {
        let mut command = Command::new(binary());
        command.arg("appliance").args(line.split(' ')).env("CORELOG_APPLIANCE_KEYS", "fleet");
        let done = command.current_dir(self.folder.path()).output().unwrap();
        let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
        println!("$ corelog appliance {line}\n{text}");
        (done.status.code().unwrap(), text)
    }

    pub fn succeed(&self, line: &str) -> String {
        let (code, text) = self.run(line);
        assert_eq!(code, 0, "{line}: {text}");
        text
    }

    pub fn fail(&self, line: &str, expected: &str) {
        let (code, text) = self.run(line);
        assert!(code == 1 && text.contains(expected), "{line}: {text}");
    }

    pub fn status(&self, node: &str) -> Status {
        retry(|| Status::parse(&self.run(&format!("status --json {node}")).1).ok_or("no status"))
    }

    pub fn wait_for_broker(&self, node: &str) {
        retry(|| self.status(node).is_broker_ready.then_some(()).ok_or("the broker is not ready"));
    }

    /// Creates a signed update, as `make_update` does, in the operator's file `version`.
    pub fn sign_update(&self, machine: &Machine, version: &str, script: &str) -> PathBuf {
        make_update(machine, version, script);
        std::fs::rename(machine.folder.join("update.tar"), self.folder.join(version)).unwrap();
        self.succeed(&format!("sign {version}"));
        self.folder.join(version)
    }

    pub fn check_init_memory(&self, node: &str) {
        let details = self.status(node).details;
        let peak = details.iter().find_map(|line| line.strip_prefix("peak memory of init: ")).unwrap();
        assert!(peak.trim_end_matches(" kB").parse::<u32>().unwrap() < 16 << 10, "{peak}");
    }
}
