//! Steps the clocks of several nodes together, and reads their live heap. `clock.c` is preloaded for that.
//!
//! A wait that has begun is not shortened: a node notices a step when it next wakes up.

use crate::folder::Folder;
use crate::node::Node;
use protocol::Timestamp;
use std::os::fd::AsRawFd;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

#[derive(Debug)]
pub struct SteppedClock {
    folder: Folder,
    offset: Duration,
}

impl SteppedClock {
    /// Compiles the library.
    pub fn build() -> Self {
        let folder = Folder::new("clock");
        let source = folder.file("clock.c", include_str!("clock.c"));
        let mut compiler = Command::new("cc");
        compiler
            .args(["-std=gnu23", "-O2", "-shared", "-fPIC", "-o"])
            .arg(folder.join("clock.so"))
            .arg(source)
            .arg("-ldl");
        assert!(compiler.status().expect("a C compiler is installed").success());
        Self { folder, offset: Duration::ZERO }
    }

    /// Starts the node on this clock.
    pub fn start(&self, node: &mut Node) {
        node.start_with(|command| {
            command.env("LD_PRELOAD", self.folder.join("clock.so")).env("STEPPED_CLOCK", self.folder.path());
        });
    }

    pub fn step(&mut self, seconds: u64) {
        self.offset += Duration::from_secs(seconds);
        let file = std::fs::File::options().read(true).write(true).open(self.folder.join("offset"));
        let file = file.expect("a node has started");
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let descriptor = file.as_raw_fd();
        // A `write` need not be atomic, and a node that read half of it would see its clock go back.
        // SAFETY: the file has 8 bytes, and its mapping is aligned, checked, and used only before `munmap`.
        unsafe {
            let mapped = libc::mmap(std::ptr::null_mut(), 8, protection, libc::MAP_SHARED, descriptor, 0);
            assert_ne!(mapped, libc::MAP_FAILED);
            AtomicU64::from_ptr(mapped.cast()).store(self.offset.as_secs(), Ordering::SeqCst);
            libc::munmap(mapped, 8);
        }
    }

    /// The wall-clock time of the nodes.
    pub fn now(&self) -> Timestamp {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
        Timestamp((since + self.offset).as_millis() as i64)
    }

    /// The bytes that the node has allocated and not freed.
    pub fn heap_bytes(&self, node: &Node) -> u64 {
        let path = self.folder.join(&format!("heap-{}", node.pid().expect("it runs")));
        let bytes = std::fs::read(path).expect("the node has loaded the library");
        u64::from_ne_bytes(bytes.try_into().expect("it is one number"))
    }
}
