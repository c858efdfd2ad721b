//! Brokers agree on the shards of partitions, whenever each of them has started.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::metadata::controller::placement::{Usable, place};
use ::metadata::delta::Delta;
use ::metadata::image::Image;
use ::metadata::records::Record;
use ::metadata::topics::{LeaderRecovery, Partition};
use broker::messages::ids::{CoreId, PartitionKey};
use broker::node::owners::Owners;
use broker::quorum::placement::Placement;
use protocol::{BrokerId, LeaderEpoch, PartitionIndex, Rng, Uuid};

/// The sizes of a cluster's topics, which repeat until it has that many.
type Topics = (&'static [usize], usize);

const MIXED: Topics = (&[1, 1, 3, 3, 6, 6, 12, 24], 200);
const SINGLE: Topics = (&[1], 600);
/// The first three are the internal topics.
const LARGE: Topics = (&[50, 50, 50, 192, 300, 500], 6);

/// The placement state of each broker of a cluster with three replicas. Ids are indexes.
struct Cluster {
    image: Image,
    brokers: Vec<(Owners, Placement)>,
    topics: Vec<(Uuid, usize)>,
    shards: u16,
    rng: Rng,
}

impl Cluster {
    /// The brokers see the topics being created one by one.
    fn new(brokers_count: i32, shards: u16, (sizes, count): Topics) -> Self {
        let brokers =
            (0..brokers_count).map(|id| (Owners::new(shards), Placement::new(BrokerId(id), shards)));
        let image = Image::empty();
        let rng = Rng::new(shards.into());
        let mut cluster = Self { image, brokers: brokers.collect(), topics: Vec::new(), shards, rng };
        sizes.iter().cycle().take(count).for_each(|size| _ = cluster.create(*size));
        cluster
    }

    fn apply(&mut self, records: impl IntoIterator<Item = Record>) {
        let before = self.image.clone();
        records.into_iter().for_each(|record| self.image.apply(&record).expect("the record fits"));
        let delta = Delta::between(&before, &self.image);
        self.brokers.iter_mut().for_each(|(owners, placement)| placement.place(owners, &delta));
    }

    /// Assigns replicas as the controller does.
    fn assignments(&mut self, count: usize) -> Vec<Vec<BrokerId>> {
        let ids = (0..self.brokers.len() as i32).map(BrokerId);
        place(ids.map(|id| Usable { id, rack: None, fenced: false }), count, 3, &mut self.rng)
            .expect("it fits")
    }

    fn create(&mut self, size: usize) -> Uuid {
        let id = Uuid::random(&mut self.rng);
        let partitions =
            (0..).zip(self.assignments(size)).map(|(index, replicas)| assigned(id, index, replicas));
        self.apply([Record::Topic { name: format!("t{id}").into(), id }].into_iter().chain(partitions));
        self.topics.push((id, size));
        id
    }

    /// Deletes this share of the topics, and creates others of the same sizes.
    fn replace_topics(&mut self, percent: usize) {
        for _ in 0..(self.topics.len() * percent).div_ceil(100) {
            let (id, size) = self.topics.swap_remove(self.rng.below(self.topics.len() as u64) as usize);
            self.apply([Record::RemoveTopic { id }]);
            self.create(size);
        }
    }

    /// Gives this many partitions other replicas.
    fn reassign(&mut self, count: usize) {
        let keys: Vec<_> = self.image.partitions().map(|(topic, index, _)| (topic.id, index.0)).collect();
        for _ in 0..count {
            let (topic, index) = keys[self.rng.below(keys.len() as u64) as usize];
            let replicas = self.assignments(1).remove(0);
            self.apply([assigned(topic, index, replicas)]);
        }
    }

    fn restart(&mut self, id: usize) {
        let owners = Owners::new(self.shards);
        let mut placement = Placement::new(BrokerId(id as i32), self.shards);
        placement.place(&owners, &Delta::between(&Image::empty(), &self.image));
        self.brokers[id] = (owners, placement);
    }

    /// Restarts all brokers in a random order, and returns the lowest `aligned_percent` on the way.
    fn roll(&mut self, topic: Option<Uuid>, mut before_each: impl FnMut(&mut Self)) -> usize {
        let mut ids: Vec<_> = (0..self.brokers.len()).collect();
        let mut lowest = 100;
        while !ids.is_empty() {
            before_each(self);
            let id = ids.swap_remove(self.rng.below(ids.len() as u64) as usize);
            self.restart(id);
            lowest = lowest.min(self.aligned_percent(topic));
        }
        lowest
    }

    /// The broker and shard of each replica of each partition, or of one topic's.
    fn replicas(&self, only: Option<Uuid>) -> impl Iterator<Item = Vec<(BrokerId, CoreId)>> {
        let partitions =
            self.image.partitions().filter(move |(topic, ..)| only.is_none_or(|id| id == topic.id));
        partitions.map(|(topic, partition, state)| {
            let key = PartitionKey { topic: topic.id, partition };
            state.replicas.iter().map(|id| (*id, self.brokers[id.0 as usize].0.of(key))).collect()
        })
    }

    /// The share of followers whose leader has the partition on the shard of their connection. That is the
    /// shard which owns most of what the connection fetches.
    fn aligned_percent(&self, topic: Option<Uuid>) -> usize {
        let mut connections = BTreeMap::new();
        for replicas in self.replicas(topic) {
            let (leader, shard) = replicas[0];
            for follower in &replicas[1..] {
                let counts = connections.entry((*follower, leader));
                counts.or_insert_with(|| vec![0; self.shards.into()])[usize::from(shard.0)] += 1;
            }
        }
        let aligned: usize = connections.values().filter_map(|counts| counts.iter().max()).sum();
        aligned * 100 / connections.values().flatten().sum::<usize>()
    }

    /// How many leaders, and replicas, the fullest shard of any broker has above that broker's mean, which is
    /// rounded up.
    fn surplus(&self, topic: Option<Uuid>) -> [usize; 2] {
        [1, 3].map(|ranks_count| {
            let mut counts = vec![vec![0; self.shards.into()]; self.brokers.len()];
            for (id, shard) in self.replicas(topic).flat_map(|it| it.into_iter().take(ranks_count)) {
                counts[id.0 as usize][usize::from(shard.0)] += 1;
            }
            let surplus = |counts: &Vec<usize>| {
                counts.iter().max().expect("a shard") - counts.iter().sum::<usize>().div_ceil(counts.len())
            };
            counts.iter().map(surplus).max().expect("a broker")
        })
    }
}

fn assigned(topic: Uuid, index: i32, replicas: Vec<BrokerId>) -> Record {
    let partition = Partition {
        directories: vec![Uuid::ZERO; replicas.len()],
        isr: replicas.clone(),
        leader: replicas[0],
        replicas,
        removing: Vec::new(),
        adding: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: 0,
        recovery: LeaderRecovery::Recovered,
    };
    Record::Partition { topic, index: PartitionIndex(index), partition: Arc::new(partition) }
}

#[test]
fn a_large_topic_stays_aligned_and_even_through_restarts_and_the_churn_of_small_topics() {
    for shards in [15, 16, 64] {
        let mut cluster = Cluster::new(3, shards, (&[1, 3, 6, 12], 20));
        let topic = Some(cluster.create(192));
        cluster.topics.pop();
        let lowest = cluster.roll(topic, |cluster| cluster.replace_topics(20));
        assert!(lowest >= 95, "{shards} shards: {lowest} %");
        assert_eq!(cluster.surplus(topic)[0], 0, "{shards} shards");
    }
}

#[test]
fn a_reassignment_displaces_few_other_partitions_of_its_topic() {
    let mut cluster = Cluster::new(3, 16, (&[960], 1));
    let lowest = cluster.roll(None, |cluster| cluster.reassign(10));
    assert!(lowest >= 90, "{lowest} %");
}

/// The floors are for the cluster that has seen its topics created; for the worst moment of its first rolling
/// restart, in which small topics are furthest from the plan; for its end; and for a second one amid churn.
fn check(topics: Topics, floors: [(i32, u16, [usize; 4]); 4]) {
    for (brokers_count, shards, floors) in floors {
        let mut cluster = Cluster::new(brokers_count, shards, topics);
        let assert_even = |cluster: &Cluster| {
            let [leaders, replicas] = cluster.surplus(None);
            let mean = 3 * cluster.image.partitions().count() / brokers_count as usize / usize::from(shards);
            assert!(leaders <= 1, "{brokers_count} brokers, {shards} shards: {leaders} leaders too many");
            assert!(replicas <= 2.max(mean / 8), "{shards} shards: {replicas} replicas above {mean}");
        };
        assert_even(&cluster);
        let fresh = cluster.aligned_percent(None);
        let rolling = cluster.roll(None, |_| {});
        let rolled = cluster.aligned_percent(None);
        assert_even(&cluster);
        let churned = cluster.roll(None, |cluster| {
            cluster.replace_topics(2);
            cluster.reassign(cluster.image.partitions().count() / 250);
        });
        assert_even(&cluster);
        let percents = [fresh, rolling, rolled, churned];
        let holds = percents.iter().zip(floors).all(|(percent, floor)| *percent >= floor);
        assert!(holds, "{brokers_count} brokers, {shards} shards: {percents:?} %, below {floors:?}");
    }
}

#[test]
fn followers_of_large_and_internal_topics_stay_aligned_through_rolling_restarts() {
    check(
        LARGE,
        [
            (3, 16, [97, 95, 97, 95]),
            (3, 64, [97, 90, 97, 87]),
            (6, 16, [88, 85, 88, 83]),
            (6, 64, [85, 80, 88, 76]),
        ],
    );
}

#[test]
fn followers_of_mixed_topics_are_aligned_again_after_a_rolling_restart() {
    check(
        MIXED,
        [
            (3, 16, [88, 67, 90, 85]),
            (3, 64, [95, 62, 97, 86]),
            (6, 16, [85, 63, 92, 80]),
            (6, 64, [77, 64, 93, 80]),
        ],
    );
}

#[test]
fn followers_of_one_partition_topics_are_aligned_again_after_a_rolling_restart() {
    check(
        SINGLE,
        [
            (3, 16, [95, 58, 97, 88]),
            (3, 64, [92, 57, 97, 83]),
            (6, 16, [80, 62, 97, 85]),
            (6, 64, [75, 67, 93, 83]),
        ],
    );
}
