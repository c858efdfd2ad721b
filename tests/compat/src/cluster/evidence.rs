//! Diagnostics saved by a failed scenario, whether it returns an error or panics: a timeline of the nodes'
//! programs and the clients' exceptions, and each node's log and copy of `__transaction_state`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

/// Saved when dropped, unless it was discarded.
pub struct Evidence {
    /// Lines of the form `error MILLISECONDS ...`, one list for each client.
    pub client_errors: Vec<Arc<Mutex<Vec<String>>>>,
    /// None once it is discarded.
    folder: Option<PathBuf>,
    /// The log file and the log dir of each node, from id 1 on.
    nodes: Vec<(PathBuf, PathBuf)>,
    timeline: Vec<String>,
}

impl Evidence {
    pub fn new(scenario: &str, nodes: impl Iterator<Item = (PathBuf, PathBuf)>) -> Self {
        let folder = std::env::temp_dir().join(format!("failed-{scenario}-{}", std::process::id()));
        Self { client_errors: Vec::new(), folder: Some(folder), nodes: nodes.collect(), timeline: Vec::new() }
    }

    /// Adds a line to the timeline.
    pub fn note(&mut self, what: &str) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.timeline.push(format!("{} {what}", now.as_millis()));
    }

    /// Discards the diagnostics once the scenario has passed.
    pub fn discard(&mut self) {
        self.folder = None;
    }

    fn save(&self, folder: &Path, timeline: &str) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        fs::write(folder.join("timeline.txt"), timeline)?;
        for (id, (log, data)) in (1..).zip(&self.nodes).filter(|(_, (log, _))| log.exists()) {
            fs::copy(log, folder.join(format!("node-{id}.log")))?;
            for partition in data.read_dir()?.flatten() {
                if partition.file_name().to_string_lossy().starts_with("__transaction_state-") {
                    let copy = folder.join(format!("node-{id}")).join(partition.file_name());
                    copy_segments(&partition.path(), &copy)?;
                }
            }
        }
        Ok(())
    }
}

impl Drop for Evidence {
    fn drop(&mut self) {
        let Some(folder) = &self.folder else { return };
        let mut lines = self.timeline.clone();
        for errors in self.client_errors.iter().filter_map(|errors| errors.lock().ok()) {
            lines.extend(errors.iter().map(|line| line.trim_start_matches("error ").to_owned()));
        }
        // Every line starts with a 13-digit timestamp, so this sorts by time.
        lines.sort();
        let timeline = lines.join("\n") + "\n";
        print!("{timeline}");
        match self.save(folder, &timeline) {
            Ok(()) => println!("the timeline, node logs and __transaction_state are in {}", folder.display()),
            Err(error) => println!("cannot save the evidence in {}: {error}", folder.display()),
        }
    }
}

fn copy_segments(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for file in from.read_dir()?.flatten() {
        if file.path().extension().is_some_and(|extension| extension == "log") {
            fs::copy(file.path(), to.join(file.file_name()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use it::folder::Folder;

    use super::*;

    #[test]
    fn only_a_failed_scenario_keeps_its_timeline_and_logs() {
        let node = Folder::new("evidence");
        fs::create_dir_all(node.join("data/__transaction_state-1")).expect("a writable folder");
        node.file("data/__transaction_state-1/0.log", "records");
        let log = node.file("log", "a line");
        for has_passed in [true, false] {
            let mut evidence = Evidence::new("test", [(log.clone(), node.join("data"))].into_iter());
            evidence.folder = Some(node.join("kept"));
            evidence.timeline = vec!["1 node 1 starts".to_owned(), "3 node 1 ends".to_owned()];
            evidence.client_errors.push(Arc::new(Mutex::new(vec!["error 2 restart".to_owned()])));
            if has_passed {
                evidence.discard();
            }
            drop(evidence);
            assert_eq!(node.join("kept").exists(), !has_passed);
        }
        let kept = |name: &str| fs::read_to_string(node.join("kept").join(name)).expect("it was saved");
        assert_eq!(kept("timeline.txt"), "1 node 1 starts\n2 restart\n3 node 1 ends\n");
        assert_eq!(kept("node-1.log"), "a line");
        assert_eq!(kept("node-1/__transaction_state-1/0.log"), "records");
    }
}
