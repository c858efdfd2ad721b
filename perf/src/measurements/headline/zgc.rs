//! The second Kafka of the latency rows, tuned as its latency-minded owners tune it: with ZGC.
//!
//! It runs on a file system on which Corelog is measured too: a new XFS for the rows that Corelog repeats on
//! one, and otherwise the run's own folder. It also runs there if no XFS can be mounted, with a note.

use std::fs;

use super::loop_device::LoopDevice;
use crate::rig::Setup;
use crate::rig::servers::Server;

pub(super) struct TunedKafka {
    pub setup: Setup,
    /// What could not be set up.
    pub note: Option<String>,
    /// It is unmounted when this is dropped, so the nodes must have ended by then.
    device: Option<LoopDevice>,
}

impl TunedKafka {
    pub(super) fn in_data_folder(setup: &Setup) -> Self {
        let dir = setup.dir.join("zgc");
        let setup = Setup { servers: vec![Server::Kafka], dir, has_zgc: true, ..setup.clone() };
        Self { setup, note: None, device: None }
    }

    pub(super) fn on_new_xfs(setup: &Setup) -> Self {
        let mut kafka = Self::in_data_folder(setup);
        match LoopDevice::mount(&setup.dir, "xfs") {
            Ok(device) => {
                let error = device.bypass_page_cache().err();
                kafka.note = error.map(|error| format!("the XFS of Kafka has no direct I/O: {error}"));
                kafka.setup.dir.clone_from(&device.dir);
                kafka.device = Some(device);
            }
            Err(error) => kafka.note = Some(format!("Kafka with ZGC is not on a new XFS: {error}")),
        }
        kafka
    }

    pub(super) fn is_in_data_folder(&self) -> bool {
        self.device.is_none()
    }
}

impl Drop for TunedKafka {
    /// Frees the disk for the other servers.
    fn drop(&mut self) {
        if self.is_in_data_folder() {
            let _ = fs::remove_dir_all(&self.setup.dir);
        }
    }
}
