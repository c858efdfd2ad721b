//! Decides which broker runs a service that the cluster needs once.
//!
//! The metadata does not say whether a broker is Kafka, an earlier release, or has the service turned off. So
//! a broker that can run it sets the cluster-wide config `corelog.SERVICE.candidate.ID` to its broker epoch.
//! A restart changes the epoch, which voids the entry. The unfenced candidate with the lowest epoch runs the
//! service, so a broker that returns does not take it back.
//!
//! Brokers whose metadata differs may disagree, so a singleton must tolerate a second instance.

use kafka_client::admin::configs::Op;
use metadata::image::Image;
use protocol::BrokerId;

pub struct Candidates<'a> {
    image: &'a Image,
    prefix: String,
}

impl<'a> Candidates<'a> {
    pub fn new(service: &str, image: &'a Image) -> Self {
        Self { image, prefix: format!("corelog.{service}.candidate.") }
    }

    pub fn elected(&self) -> Option<BrokerId> {
        let running = self.image.alive_brokers().filter(|broker| !broker.in_controlled_shutdown);
        let candidates = running.filter(|broker| self.entry(broker.id) == self.epoch(broker.id).as_ref());
        candidates.min_by_key(|broker| broker.epoch.0).map(|broker| broker.id)
    }

    /// The config changes that enter or withdraw this broker. A candidate also deletes the entries of brokers
    /// that are no longer registered.
    pub fn changes(&self, own: BrokerId, is_candidate: bool) -> Vec<(String, Op, Option<String>)> {
        let wanted = self.epoch(own).filter(|_| is_candidate);
        let mut changes = Vec::new();
        if wanted.is_some() {
            let keys = self.image.cluster_config().into_iter().flat_map(|config| config.keys());
            let obsolete = keys.filter(|key| {
                let id = key.strip_prefix(&self.prefix).and_then(|id| id.parse().ok());
                id.is_some_and(|id| self.epoch(BrokerId(id)).is_none())
            });
            changes.extend(obsolete.map(|key| (key.clone(), Op::Delete, None)));
        }
        if self.entry(own) != wanted.as_ref() {
            changes.push((self.key(own), if wanted.is_some() { Op::Set } else { Op::Delete }, wanted));
        }
        changes
    }

    fn key(&self, id: BrokerId) -> String {
        format!("{}{id}", self.prefix)
    }

    fn entry(&self, id: BrokerId) -> Option<&String> {
        self.image.cluster_config()?.get(&self.key(id))
    }

    fn epoch(&self, id: BrokerId) -> Option<String> {
        self.image.brokers.get(&id).map(|broker| broker.epoch.0.to_string())
    }
}
