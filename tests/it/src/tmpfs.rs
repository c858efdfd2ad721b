//! A small file system in memory, for disks that are really full. Mounting needs root.

use crate::cluster::eventually;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Unmounted when dropped.
#[derive(Debug)]
pub struct Tmpfs(PathBuf);

/// Thaws the file system when dropped, or when this process is killed.
pub struct Frozen<'a> {
    /// Thaws it at the end of its input.
    thaw: Child,
    _disk: &'a Tmpfs,
}

impl Tmpfs {
    /// Moves the content of a directory onto a file system of its own. `None` where mounting is not allowed.
    pub fn under(dir: &Path, size_mib: u32) -> Option<Self> {
        let options = ["-t", "tmpfs", "-o", &format!("size={size_mib}m"), "corelog-test"];
        Self::with_content(dir, || {
            succeeds(Command::new("mount").args(options).arg(dir)).then(|| Self(dir.to_owned()))
        })
    }

    /// Like `under`, with ext4, which can be frozen.
    pub fn ext4_under(dir: &Path, size_mib: u32) -> Option<Self> {
        let mounted = Self::with_content(dir, || Self::ext4(dir, size_mib))?;
        std::fs::remove_dir(dir.join("lost+found")).expect("mkfs.ext4 creates it");
        Some(mounted)
    }

    fn with_content(dir: &Path, mount: impl FnOnce() -> Option<Self>) -> Option<Self> {
        let content = dir.with_extension("unmounted");
        std::fs::rename(dir, &content).and_then(|()| std::fs::create_dir(dir)).expect("a writable folder");
        let mounted = mount();
        assert!(succeeds(Command::new("cp").arg("-aT").arg(content).arg(dir)), "the content fits");
        mounted
    }

    /// Makes every write hang.
    pub fn freeze(&self) -> Frozen<'_> {
        let mut command = Command::new("sh");
        // In a process group of its own, it survives a signal to ours.
        command.args(["-c", r#"cat; fsfreeze -u "$0""#]).arg(&self.0).process_group(0).stdin(Stdio::piped());
        let frozen = Frozen { thaw: command.spawn().expect("sh is installed"), _disk: self };
        assert!(succeeds(Command::new("fsfreeze").arg("-f").arg(&self.0)), "ext4 can be frozen");
        frozen
    }

    /// Mounts an ext4 image on an empty directory instead. It cannot be resized.
    pub(crate) fn ext4(dir: &Path, size_mib: u32) -> Option<Self> {
        let image = dir.with_extension("img");
        let size = format!("{size_mib}m");
        let is_mounted = succeeds(Command::new("mkfs.ext4").args(["-m0", "-b4096"]).arg(&image).arg(size))
            && succeeds(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(dir));
        is_mounted.then(|| Self(dir.to_owned()))
    }

    /// Mounts an ext4 image again as after a power cut: without what only the page cache had. No process may
    /// use it.
    pub fn cut_power(&self) {
        let image = self.0.with_extension("img");
        let copy = self.0.with_extension("cut");
        assert!(succeeds(Command::new("cp").arg("--sparse=always").arg(&image).arg(&copy)), "the copy fits");
        assert!(succeeds(Command::new("umount").arg(&self.0)), "it is not in use");
        std::fs::rename(copy, &image).expect("a writable folder");
        assert!(
            succeeds(Command::new("mount").args(["-o", "loop"]).arg(image).arg(&self.0)),
            "the journal replays"
        );
    }

    pub fn limit_inodes(&self, count: u32) {
        let option = format!("remount,nr_inodes={count}");
        assert!(succeeds(Command::new("mount").args(["-o", &option]).arg(&self.0)), "the files fit");
    }

    /// Shrinks the file system to the space in use.
    pub fn fill(&self) {
        // The kernel rejects the size if writers have exceeded it meanwhile, so each retry adds more slack.
        let mut slack_kib = 0;
        eventually("the disk shrinks", || {
            let size_kib = self.kib("used") + slack_kib;
            slack_kib = 2 * slack_kib + 4;
            self.remount(size_kib).then_some(())
        });
    }

    pub fn resize(&self, size_mib: u32) {
        assert!(self.remount(u64::from(size_mib) << 10), "the content fits");
    }

    pub fn free_kib(&self) -> u64 {
        self.kib("avail")
    }

    fn kib(&self, column: &str) -> u64 {
        let output = Command::new("df").args(["-k", &format!("--output={column}")]).arg(&self.0).output();
        let text = String::from_utf8(output.expect("df runs").stdout).expect("df prints text");
        text.split_whitespace().find_map(|word| word.parse().ok()).expect("df prints a number")
    }

    fn remount(&self, size_kib: u64) -> bool {
        succeeds(Command::new("mount").args(["-o", &format!("remount,size={size_kib}k")]).arg(&self.0))
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        // This closes its input.
        let _ = self.thaw.wait();
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        succeeds(Command::new("umount").arg("-l").arg(&self.0));
    }
}

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}
