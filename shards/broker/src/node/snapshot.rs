//! The parts of a node that a job may read, as of one moment.

use std::sync::Arc;

use metadata::config::dynamic::Layers;
use metadata::image::Image;
use protocol::Rng;

use super::audit::Audit;
use super::loggers::Loggers;
use super::{Identity, Node};

/// The fields are those of [`Node`].
pub struct Snapshot {
    pub identity: Arc<Identity>,
    pub image: Arc<Image>,
    pub layers: Arc<Layers>,
    pub loggers: Loggers,
    pub are_acls_loaded: bool,
    /// Collects the decisions on this snapshot, for [`Audit::add`].
    pub audit: Audit,
    pub rng: Rng,
}

impl Node {
    #[must_use]
    pub fn snapshot(&mut self) -> Snapshot {
        Snapshot {
            identity: Arc::clone(&self.identity),
            image: Arc::clone(&self.image),
            layers: Arc::clone(&self.layers),
            loggers: self.loggers.clone(),
            are_acls_loaded: self.are_acls_loaded,
            audit: Audit::default(),
            rng: Rng::new(self.rng.next_u64()),
        }
    }
}
