//! A memory cgroup whose page cache is full, as that of a broker that has run for a day.
//!
//! Invariant: this process and the nodes that it starts are in the cgroup until the limit is dropped.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub(crate) struct MemoryLimit {
    parent: PathBuf,
    dir: PathBuf,
}

impl MemoryLimit {
    /// Fills the page cache by writing a file in `data_dir`, which the caller removes.
    pub(crate) fn enter(mib: usize, data_dir: &Path) -> io::Result<Self> {
        let cgroups = fs::read_to_string("/proc/self/cgroup")?;
        let own = cgroups.lines().find_map(|line| Some(line.split_once(":memory:/")?.1));
        let own = own.ok_or_else(|| io::Error::other("--memory-mib needs cgroup v1's memory controller"))?;
        let parent = Path::new("/sys/fs/cgroup/memory").join(own);
        let limit = Self { dir: parent.join(format!("corelog-perf-{}", std::process::id())), parent };
        fs::create_dir_all(&limit.dir)?;
        fs::write(limit.dir.join("memory.limit_in_bytes"), (mib << 20).to_string())?;
        fs::write(limit.dir.join("cgroup.procs"), std::process::id().to_string())?;
        fs::create_dir_all(data_dir)?;
        let mut file = File::create(data_dir.join("filler"))?;
        let mebibyte = vec![1; 1 << 20];
        (0..mib).try_for_each(|_| file.write_all(&mebibyte))?;
        file.sync_data()?;
        Ok(limit)
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        let _ = fs::write(self.parent.join("cgroup.procs"), std::process::id().to_string());
        let _ = fs::remove_dir(&self.dir);
    }
}
