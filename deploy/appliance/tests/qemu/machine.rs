//! One virtual machine with its disks, and one boot of it. QEMU exits at a reboot, so a test sees every boot
//! separately.
//!
//! Invariant: a guest can reach nothing outside its QEMU but the loopback sockets that the test gives it.

use crate::release;
use it::folder::Folder;
use it::process::Process;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

pub const DISK_SIZE: u64 = 320 << 20;
pub const VIRTIO: &str = "virtio-blk-pci,ioeventfd=off";

/// The output directory of `deploy/appliance/build`.
pub static BUILT: LazyLock<PathBuf> = LazyLock::new(|| {
    if release::is_under_test() {
        return release::build();
    }
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("appliance");
    build(&out, &[]);
    out
});

/// For each wait. A loaded host gives a guest a fraction of a core.
pub fn timeout() -> Duration {
    Duration::from_secs(std::env::var("APPLIANCE_TIMEOUT").map_or(900, |seconds| seconds.parse().unwrap()))
}

/// `APPLIANCE_BIN` names an optimized build. The code of a debug build exceeds the limit on memory.
pub fn init() -> String {
    std::env::var("APPLIANCE_BIN").unwrap_or_else(|_| env!("CARGO_BIN_EXE_appliance").into())
}

pub fn build(out: &Path, options: &[&str]) {
    let mut build = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/build"));
    build.args(["--agent", &init(), "--corelog"]).arg(it::binary());
    assert!(build.arg("--out").arg(out).args(options).status().expect("bash runs").success());
}

/// The firmware spins on each of a thousand small reads. With io_uring they need not wait for another thread
/// to be scheduled.
static AIO: LazyLock<&str> = LazyLock::new(|| {
    let probe = "echo quit | qemu-system-x86_64 -machine none -display none -monitor stdio \
                 -drive if=none,format=raw,readonly=on,aio=io_uring,file=/bin/sh";
    let done = Command::new("sh").args(["-c", probe]).output().expect("sh runs");
    if done.status.success() { "io_uring" } else { "threads" }
});

pub struct Machine {
    pub folder: Folder,
    /// QEMU's options besides the boot disk, as words without spaces.
    pub options: String,
    boots: u32,
}

impl Machine {
    pub fn new(options: &str) -> Machine {
        let machine = Machine { folder: Folder::new("appliance"), options: options.into(), boots: 0 };
        machine.shell("cp --sparse=always \"$BUILT/corelog.img\" boot");
        machine
    }

    /// Runs a script in the machine's folder.
    pub fn shell(&self, script: &str) -> String {
        let mut command = Command::new("sh");
        command.args(["-ec", &format!("PATH=$PATH:/usr/sbin:/sbin; {script}")]).env("BUILT", &*BUILT);
        let done = command.current_dir(self.folder.path()).output().unwrap();
        assert!(done.status.success(), "{script}: {}", String::from_utf8_lossy(&done.stderr));
        String::from_utf8(done.stdout).unwrap()
    }

    /// Attaches the file `serial`, which is created blank unless it exists.
    pub fn attach(&mut self, serial: &str, device: &str) {
        if let Ok(file) = File::create_new(self.folder.join(serial)) {
            file.set_len(DISK_SIZE).unwrap();
        }
        self.options += &disk(serial, device);
    }

    pub fn detach(&mut self, serial: &str, device: &str) {
        self.options = self.options.replace(&disk(serial, device), "");
    }

    /// Writes the config file as Notepad does.
    pub fn configure(&self, text: &str) {
        self.folder.file("corelog.properties", &format!("\u{feff}{}", text.replace('\n', "\r\n")));
        self.shell("mcopy -o -i boot@@1M corelog.properties ::");
    }

    pub fn boot(&mut self, label: &str, more: &str) -> Boot {
        self.boots += 1;
        let console = self.folder.file(&format!("console-{}", self.boots), "");
        let options = format!(
            "-nodefaults -machine q35 -accel tcg,thread=single -cpu qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt \
             -m 768 -display none -no-reboot -monitor stdio \
             -device virtio-rng-pci {},bootindex=0,id=boot-disk {} {more} -serial file:console-{}",
            disk("boot", VIRTIO),
            self.options,
            self.boots
        );
        let mut command = Command::new("qemu-system-x86_64");
        command.args(options.split_whitespace()).current_dir(self.folder.path());
        let qemu = Process::start(command.stdin(Stdio::piped()).stdout(Stdio::null()));
        Boot { qemu, console, label: label.into(), start: Instant::now(), skipped: 0 }
    }
}

fn disk(serial: &str, device: &str) -> String {
    let aio = *AIO;
    format!(
        " -drive if=none,format=raw,aio={aio},id={serial},file={serial} -device {device},drive={serial},serial={serial}"
    )
}

/// Dropping it cuts the power.
pub struct Boot {
    qemu: Process,
    console: PathBuf,
    label: String,
    start: Instant,
    /// The bytes of the console that `expect` no longer searches.
    skipped: usize,
}

impl Boot {
    pub fn console(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.console).unwrap()).replace('\r', "")
    }

    /// Waits for a complete line with `text`, and returns what follows the text.
    pub fn expect(&mut self, text: &str) -> String {
        let deadline = Instant::now() + timeout();
        loop {
            let has_exited = self.qemu.try_wait().unwrap().is_some();
            let console = self.console();
            let recent = &console[self.skipped..];
            if let Some((rest, _)) = recent.split_once(text).and_then(|(_, rest)| rest.split_once('\n')) {
                return rest.to_string();
            }
            let is_over = has_exited || recent.contains("the broker is not running\n");
            assert!(!is_over && Instant::now() < deadline, "{}: no {text:?} in:\n{console}", self.label);
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Waits for `text`. Later waits search only the output after it.
    pub fn skip_past(&mut self, text: &str) {
        self.expect(text);
        self.skipped += self.console()[self.skipped..].find(text).unwrap() + text.len();
    }

    /// Waits until the broker serves, and prints what the boot has cost.
    pub fn ready(&mut self) {
        let line = self.expect("appliance: ready at ");
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.qemu.id())).unwrap();
        let times = stat.rsplit(") ").next().unwrap().split(' ').skip(11).take(2);
        let ticks: f64 = times.map(|field| field.parse::<f64>().unwrap()).sum();
        let elapsed = self.start.elapsed().as_secs_f64();
        println!("{}: {elapsed:.0} s, {:.1} CPU s; ready at {line}", self.label, ticks / 100.0);
    }

    /// Waits for a line with `text` and for the guest to reboot or power off.
    pub fn end_with(&mut self, text: &str) {
        let deadline = Instant::now() + timeout();
        while self.qemu.try_wait().unwrap().is_none() {
            assert!(Instant::now() < deadline, "{}: still running:\n{}", self.label, self.console());
            std::thread::sleep(Duration::from_millis(200));
        }
        self.expect(text);
    }

    pub fn press_power_button(&mut self) {
        self.monitor("system_powerdown");
        self.end_with("appliance: powering off");
    }

    pub fn press_ctrl_alt_del(&mut self) {
        self.monitor("sendkey ctrl-alt-delete");
        self.end_with("appliance: rebooting");
    }

    pub fn monitor(&mut self, command: &str) {
        writeln!(self.qemu.stdin.as_mut().unwrap(), "{command}").unwrap();
    }
}
