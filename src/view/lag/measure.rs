//! One measurement of the lag. It blocks, so it runs on a worker thread.
//!
//! A partition's lag is its high watermark minus the committed offset. Without a commit it counts from the
//! log start offset, while the group subscribes to the topic. Commits of a deleted topic do not count.

use super::brokers::{Bounds, Brokers, PartitionId, Queries};
use super::{Lags, Series};
use crate::view::inter_broker::{InterBroker, query};
use metadata::image::Image;
use protocol::{BrokerId, PartitionIndex};
use shards::Observer;
use shards::report::positions::Positions;
use shards::report::{Report, ReportRequest};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// The maximum number of partitions, summed over all pairs of group and topic. It bounds the memory and the
/// duration of a measurement.
const PARTITIONS_COUNT_MAX: usize = 500_000;
const SHARE_GROUPS_COUNT_MAX: usize = 1000;
/// The maximum length of a reported group id, which is repeated as a label in each of the group's series.
const GROUP_ID_SIZE_MAX: usize = 1000;

pub struct Measurer {
    observer: Observer,
    node: BrokerId,
    brokers: Brokers,
}

/// The positions of the groups in the topics that exist.
#[derive(Default)]
struct Groups {
    /// By group and topic.
    topics: BTreeMap<(Arc<str>, Arc<str>), Position>,
    share_groups: Vec<Arc<str>>,
    /// The groups with members, which come first at every limit.
    running: HashSet<Arc<str>>,
    /// The keys in `topics` of the other groups.
    evictable: Vec<(Arc<str>, Arc<str>)>,
    partitions_count: usize,
    omitted: usize,
}

struct Position {
    is_subscribed: bool,
    /// The committed offsets, by partition index.
    offsets: Vec<Option<i64>>,
}

impl Measurer {
    pub fn new(observer: Observer, node_id: i32) -> Self {
        Self { observer, node: BrokerId(node_id), brokers: Brokers::default() }
    }

    /// `None` if a shard does not respond.
    pub fn measure(&mut self) -> Option<Lags> {
        let cluster = InterBroker::read(&self.observer)?;
        let groups = self.read_groups(&cluster.image)?;
        let mut queries = groups.queries_by_leader(&cluster.image);
        let leads_some = queries.remove(&self.node).is_some();
        let mut bounds = if leads_some { self.read_local_bounds(&cluster.image)? } else { HashMap::new() };
        if !groups.share_groups.is_empty() {
            queries.entry(self.node).or_default().share_groups.clone_from(&groups.share_groups);
        }
        let mut lags = Lags { series: Vec::new(), omitted: groups.omitted + groups.share_groups.len() };
        for results in self.brokers.query(&cluster, queries) {
            bounds.extend(results.bounds);
            lags.series.extend(results.share_series);
            lags.omitted = lags.omitted.saturating_sub(results.share_groups_count);
        }
        for ((group, topic), position) in groups.topics {
            let uncommitted = position.offsets.iter().filter(|offset| offset.is_none()).count() as i64;
            let mut series = Series { group, topic: Arc::clone(&topic), uncommitted, ..Series::default() };
            series.is_unsubscribed = !position.is_subscribed;
            for (partition, offset) in position.consumed() {
                let bounds = bounds.get(&(Arc::clone(&topic), partition));
                let lag = bounds.and_then(|it| Some(it.end? - offset.or(it.start)?));
                series.add_partition(lag);
                if let (None, Some(lag @ 1..)) = (offset, lag) {
                    series.uncommitted_lag = series.uncommitted_lag.saturating_add(lag);
                }
            }
            lags.series.push(series);
        }
        lags.series.iter_mut().for_each(|it| it.has_members = groups.running.contains(&it.group));
        Some(lags)
    }

    fn read_groups(&self, image: &Image) -> Option<Groups> {
        let mut groups = Groups::default();
        for shard in 0..self.observer.cores_count() - 1 {
            let mut from = None;
            loop {
                let request = ReportRequest::Positions(from.clone());
                let Report::Positions { slice, next } = query(&self.observer, shard, request)? else {
                    return None;
                };
                groups.add(slice, image);
                if next.is_none() {
                    break;
                }
                if next == from {
                    // A job has borrowed the coordinator.
                    std::thread::sleep(std::time::Duration::from_millis(1));
                }
                from = next;
            }
        }
        Some(groups)
    }

    /// Reads the log start offsets and high watermarks of local partitions from the shards. It uses no
    /// connection, since a broker may be unable to reach its own advertised address.
    fn read_local_bounds(&self, image: &Image) -> Option<HashMap<PartitionId, Bounds>> {
        let mut bounds = HashMap::new();
        for (shard, request) in self.observer.partitions_of(image) {
            let Report::Partitions(partitions) = query(&self.observer, shard, request)? else { return None };
            bounds.extend(partitions.into_iter().filter(|it| it.is_led).map(|it| {
                (
                    (it.topic, it.partition),
                    Bounds { start: Some(it.log_start.0), end: Some(it.high_watermark.0) },
                )
            }));
        }
        Some(bounds)
    }
}

impl Groups {
    fn add(&mut self, slice: Positions, image: &Image) {
        self.running.extend(slice.running.into_iter().filter(|it| it.len() <= GROUP_ID_SIZE_MAX));
        let count = self.share_groups.len() + slice.share_groups.len();
        self.share_groups.extend(slice.share_groups.into_iter().filter(|it| it.len() <= GROUP_ID_SIZE_MAX));
        self.share_groups.sort_by_key(|group| !self.running.contains(group));
        self.share_groups.truncate(SHARE_GROUPS_COUNT_MAX);
        self.omitted += count - self.share_groups.len();
        for mut found in slice.topics {
            let Some(topic) = image.topic_named(&found.topic) else { continue };
            found.commits.retain(|it| it.offset >= 0 && (it.topic_id.is_zero() || it.topic_id == topic.id));
            if found.commits.is_empty() && !found.is_subscribed {
                continue;
            }
            let count = topic.partitions.len();
            let is_running = self.running.contains(&found.group);
            let key = (found.group, Arc::clone(&topic.name));
            while is_running
                && self.partitions_count + count > PARTITIONS_COUNT_MAX
                && !self.topics.contains_key(&key)
                && let Some(evicted) = self.evictable.pop().and_then(|key| self.topics.remove(&key))
            {
                self.partitions_count -= evicted.offsets.len();
                self.omitted += 1;
            }
            let fits =
                key.0.len() <= GROUP_ID_SIZE_MAX && self.partitions_count + count <= PARTITIONS_COUNT_MAX;
            let position = match self.topics.entry(key) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) if fits => {
                    self.partitions_count += count;
                    self.evictable.extend((!is_running).then(|| entry.key().clone()));
                    entry.insert(Position { is_subscribed: found.is_subscribed, offsets: vec![None; count] })
                }
                Entry::Vacant(_) => {
                    self.omitted += 1;
                    continue;
                }
            };
            for commit in found.commits {
                if let Some(offset) = position.offsets.get_mut(commit.partition as usize) {
                    *offset = Some(commit.offset);
                }
            }
        }
    }

    fn queries_by_leader(&self, image: &Image) -> BTreeMap<BrokerId, Queries> {
        let mut by_leader: BTreeMap<BrokerId, Queries> = BTreeMap::new();
        for ((_, name), position) in &self.topics {
            let Some(topic) = image.topic_named(name) else { continue };
            for (index, offset) in position.consumed() {
                let Some(partition) = topic.partitions.get(&PartitionIndex(index)) else { continue };
                let queries = by_leader.entry(partition.leader).or_default();
                queries.ends.insert((Arc::clone(name), index), partition.leader_epoch);
                if offset.is_none() {
                    queries.starts.insert((Arc::clone(name), index));
                }
            }
        }
        by_leader
    }
}

impl Position {
    /// The partitions that count towards the lag, with their committed offsets.
    fn consumed(&self) -> impl Iterator<Item = (i32, Option<i64>)> {
        (0..).zip(self.offsets.iter().copied()).filter(|(_, offset)| self.is_subscribed || offset.is_some())
    }
}

#[cfg(test)]
mod tests {
    use metadata::records::Record;
    use metadata::replay::Replay;
    use metadata::topics::{LeaderRecovery, Partition};
    use protocol::{LeaderEpoch, Uuid};
    use shards::report::positions::TopicPosition;

    use super::*;

    #[test]
    fn a_group_with_members_displaces_an_abandoned_one_at_the_limits_of_a_measurement() {
        let mut replay = Replay::new(Image::empty());
        let topic = Uuid([7; 16]);
        let partition = Arc::new(Partition {
            replicas: vec![BrokerId(1)],
            directories: vec![Uuid::ZERO],
            isr: vec![BrokerId(1)],
            removing: Vec::new(),
            adding: Vec::new(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader: BrokerId(1),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: 0,
            recovery: LeaderRecovery::Recovered,
        });
        replay.apply(&Record::Topic { name: "t".into(), id: topic }).unwrap();
        for index in (0..500).map(PartitionIndex) {
            replay.apply(&Record::Partition { topic, index, partition: Arc::clone(&partition) }).unwrap();
        }
        let mut groups = Groups::default();
        for number in 0..1_010 {
            let group: Arc<str> = number.to_string().into();
            let running = Vec::from_iter((number == 1_005).then(|| group.clone()));
            let share_groups = vec![group.clone()];
            let topics =
                vec![TopicPosition { group, topic: "t".into(), is_subscribed: true, commits: vec![] }];
            groups.add(Positions { topics, share_groups, running }, replay.image());
        }
        assert!(groups.topics.contains_key(&("1005".into(), "t".into())));
        assert!(groups.share_groups.contains(&"1005".into()));
        assert_eq!((groups.topics.len(), groups.share_groups.len(), groups.omitted), (1_000, 1_000, 20));
    }
}
