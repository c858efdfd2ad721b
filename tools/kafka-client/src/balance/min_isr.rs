//! Warns of moves that interrupt a partition with fewer replicas than `min.insync.replicas`.
//!
//! A leader caps that config at the replica count, which includes the replicas being added. So such a
//! partition is below its minimum until the copy ends. Corelog exempts a sole replica, but the Admin API does
//! not tell which kind of broker leads.

use super::admin::{Admin, is_transient};
use super::moves::added;
use crate::admin::configs::Resource;
use crate::failure::Exception;
use planner::Move;
use std::collections::BTreeSet;

/// The topics and replication factors that have been checked.
#[derive(Debug, Default)]
pub struct MinIsrCheck(BTreeSet<(String, usize)>);

impl MinIsrCheck {
    /// Warns once for each topic and replication factor. A topic whose configs are denied is skipped.
    pub fn warning(&mut self, admin: &mut dyn Admin, planned: &Move) -> Result<Option<String>, Exception> {
        let topic = &planned.topic;
        let factor = planned.from.len();
        let key = (topic.clone(), factor);
        if added(planned).next().is_none() || self.0.contains(&key) {
            return Ok(None);
        }
        let mut configs = match admin.configs(Resource::Topic, topic) {
            Err(error) if is_transient(&error) => return Err(error),
            result => result.unwrap_or_default(),
        };
        self.0.insert(key);
        let min_isr =
            configs.remove("min.insync.replicas").flatten().and_then(|text| text.parse::<usize>().ok());
        let leader = if factor == 1 { "a leader that runs Apache Kafka" } else { "its leader" };
        Ok(min_isr.filter(|min_isr| *min_isr > factor).map(|min_isr| {
            format!(
                "Topic {topic} has replication factor {factor} and min.insync.replicas={min_isr}. While a \
                 partition is copied, {leader} rejects acks=all and serves no new records. To avoid that, set \
                 min.insync.replicas={factor} on the topic"
            )
        }))
    }
}
