//! The second Kafka of the latency rows, tuned as its latency-minded owners tune it: with ZGC, on a new XFS.
//!
//! Where no XFS can be mounted it runs in the run's own folder, and its rows get a note.

use std::io;

use super::loop_device::LoopDevice;
use crate::rig::Setup;
use crate::rig::servers::Server;

pub(super) struct TunedKafka {
    pub setup: Setup,
    /// What could not be set up.
    pub note: Option<String>,
    /// It is unmounted when this is dropped, so the nodes must have ended by then.
    _device: io::Result<LoopDevice>,
}

impl TunedKafka {
    pub(super) fn prepare(setup: &Setup) -> Self {
        let device = LoopDevice::mount(&setup.dir, "xfs");
        let (dir, note) = match &device {
            Ok(device) => {
                let error = device.bypass_page_cache().err();
                (
                    device.dir.clone(),
                    error.map(|error| format!("the XFS of Kafka has no direct I/O: {error}")),
                )
            }
            Err(error) => {
                (setup.dir.join("zgc"), Some(format!("Kafka with ZGC is not on a new XFS: {error}")))
            }
        };
        let setup = Setup { servers: vec![Server::Kafka], dir, has_zgc: true, ..setup.clone() };
        Self { setup, note, _device: device }
    }
}
