//! The assignment of partitions to shards and log dirs.

use ::metadata::delta::Delta;
use ::metadata::image::Image;
use ::metadata::records::Record;
use broker::messages::ids::{CoreId, PartitionKey};
use broker::node::owners::Owners;
use broker::quorum::placement::Placement;
use broker::report::partition_report_requests;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::{BrokerId, PartitionIndex, Rng, Uuid};
use sim::assemble::Shape;
use sim::rig::{Rig, records};
use storage::Disk;

const OWN: BrokerId = BrokerId(1);

/// The partition placement state of broker 1.
struct Broker {
    image: Image,
    owners: Owners,
    placement: Placement,
    shards: u16,
    rng: Rng,
}

impl Broker {
    fn new(shards: u16, seed: u64) -> Self {
        let owners = Owners::new(shards);
        let placement = Placement::new(OWN, shards);
        Self { image: Image::empty(), owners, placement, shards, rng: Rng::new(seed) }
    }

    fn apply(&mut self, records: impl IntoIterator<Item = Record>) {
        let before = self.image.clone();
        for record in records {
            self.image.apply(&record).expect("the record fits");
        }
        self.placement.place(&self.owners, &Delta::between(&before, &self.image));
    }

    /// Assigns the partitions to `brokers`, with round-robin preferred leaders.
    fn assign(&mut self, topic: Uuid, partitions: i32, brokers: &[i32]) {
        let mut replicas = brokers.to_vec();
        self.apply((0..partitions).map(|index| {
            replicas.rotate_left(1);
            let Record::Partition { index, partition, .. } = records::partition(0, index, &replicas, &[], -1)
            else {
                unreachable!("it is a partition")
            };
            Record::Partition { topic, index, partition }
        }));
    }

    fn create(&mut self, partitions: i32, brokers: &[i32]) -> Uuid {
        let id = Uuid::random(&mut self.rng);
        self.apply([Record::Topic { name: format!("t{id}").into(), id }]);
        self.assign(id, partitions, brokers);
        id
    }

    /// The largest replica count of any shard. `counts` filters replicas by their index in the replica list.
    fn fullest(&self, owners: &Owners, counts: impl Fn(usize) -> bool) -> usize {
        let mut by_shard = vec![0; usize::from(self.shards)];
        for (topic, partition, state) in self.image.partitions() {
            if state.replicas.iter().position(|id| *id == OWN).is_some_and(&counts) {
                by_shard[usize::from(owners.of(PartitionKey { topic: topic.id, partition }).0)] += 1;
            }
        }
        by_shard.into_iter().max().expect("there is a shard")
    }
}

fn keys(topic: Uuid, count: i32) -> impl Iterator<Item = PartitionKey> {
    (0..count).map(move |index| PartitionKey { topic, partition: PartitionIndex(index) })
}

/// The mean per shard is 3.17 leaders and 9.5 replicas.
#[test]
fn no_shard_has_over_1_3_times_the_mean_of_200_leaders_on_63_shards() {
    for seed in 0..10 {
        let mut broker = Broker::new(63, seed);
        (0..50).for_each(|_| _ = broker.create(12, &[1, 2, 3]));
        let [placed, hashed] = [&broker.owners, &Owners::new(63)]
            .map(|owners| (broker.fullest(owners, |index| index == 0), broker.fullest(owners, |_| true)));
        println!(
            "seed {seed}: leaders and replicas of the fullest: {placed:?}, by the hash alone {hashed:?}"
        );
        assert!(placed.0 <= 4 && placed.1 <= 12, "seed {seed}: {placed:?}");
    }
}

/// The percentage of broker 1's follower replicas that have the same shard number as their leader.
fn aligned_percent(shards: u16, topics: usize, partitions: i32, seed: u64) -> usize {
    let brokers = [1, 2, 3].map(|id| {
        let mut broker =
            Broker { placement: Placement::new(BrokerId(id), shards), ..Broker::new(shards, seed) };
        (0..topics).for_each(|_| _ = broker.create(partitions, &[1, 2, 3]));
        broker
    });
    let followed = brokers[0].image.partitions().filter(|(_, _, state)| state.replicas[0] != OWN);
    let aligned: Vec<_> = followed
        .map(|(topic, partition, state)| {
            let key = PartitionKey { topic: topic.id, partition };
            brokers[0].owners.of(key) == brokers[state.replicas[0].0 as usize - 1].owners.of(key)
        })
        .collect();
    aligned.iter().filter(|is_aligned| **is_aligned).count() * 100 / aligned.len()
}

#[test]
fn followers_have_most_partitions_on_the_same_shard_number_as_the_leader() {
    for (shards, topics, partitions) in [(2, 1, 6), (2, 10, 12), (4, 1, 96), (8, 20, 12), (63, 50, 12)] {
        let percent = (0..5).map(|seed| aligned_percent(shards, topics, partitions, seed)).sum::<usize>() / 5;
        println!("{shards} shards, {topics} topics of {partitions}: {percent} %");
        assert!(percent >= 75, "{shards} shards, {topics} topics of {partitions}: {percent} %");
    }
}

#[test]
fn replicas_that_are_reassigned_to_the_broker_are_spread_too() {
    let mut broker = Broker::new(63, 1);
    let topics: Vec<_> = (0..20).map(|_| broker.create(10, &[2, 3])).collect();
    topics.into_iter().for_each(|topic| broker.assign(topic, 10, &[1, 2, 3]));
    assert_eq!(broker.fullest(&broker.owners, |_| true), 4);
}

#[test]
fn new_partitions_prefer_emptied_shards_but_each_topic_is_still_spread() {
    let mut broker = Broker::new(4, 1);
    let topics: Vec<_> = (0..20).map(|_| broker.create(1, &[1])).collect();
    for id in topics {
        if keys(id, 1).all(|key| broker.owners.of(key) == CoreId(2)) {
            broker.apply([Record::RemoveTopic { id }]);
        }
    }
    let wide = broker.create(4, &[1]);
    let mut owners: Vec<_> = keys(wide, 4).map(|key| broker.owners.of(key).0).collect();
    owners.sort_unstable();
    assert_eq!(owners, [0, 1, 2, 3]);
    (0..5).for_each(|_| _ = broker.create(1, &[1]));
    assert_eq!(broker.fullest(&broker.owners, |_| true), 6);
}

/// Every short-lived topic is assigned to the same shard, the least loaded. The placement slots of deleted
/// topics stay assigned to that shard.
#[test]
fn short_lived_topics_do_not_crowd_later_partitions_onto_one_shard() {
    let mut broker = Broker::new(16, 1);
    broker.create(15, &[1]);
    for _ in 0..5_000 {
        let id = broker.create(1, &[1]);
        broker.apply([Record::RemoveTopic { id }]);
    }
    (0..25).for_each(|_| _ = broker.create(64, &[1]));
    let fullest = broker.fullest(&broker.owners, |_| true);
    assert!(fullest <= 115, "{fullest} replicas on one shard, and the mean is 101");
}

/// A shard with an older metadata image may look up a partition's owning shard before the replica is assigned
/// to this broker, or after its topic is deleted.
#[test]
fn the_owning_shard_of_a_partition_never_changes_after_its_first_lookup() {
    let mut broker = Broker::new(8, 1);
    (0..5).for_each(|_| _ = broker.create(1, &[1]));
    let id = broker.create(8, &[2, 3]);
    let owners = |broker: &Broker| keys(id, 8).map(|key| broker.owners.of(key)).collect::<Vec<_>>();
    let first = owners(&broker);
    for brokers in [&[1][..], &[2], &[3, 1, 2]] {
        broker.assign(id, 8, brokers);
        assert_eq!(owners(&broker), first);
    }
    broker.apply([Record::RemoveTopic { id }]);
    assert_eq!(owners(&broker), first);
}

/// During startup a metrics scrape uses the quorum's image, whose replicas have no owning shard yet.
#[test]
fn a_metrics_scrape_assigns_no_partition_to_a_shard() {
    let rig = Rig::shards_of(Shape { shards: 4, ..Shape::default() });
    let identity = &rig.running().identity;
    let mut broker = Broker::new(4, 1);
    let id = broker.create(8, &[1]);
    let pending_requests = partition_report_requests(&broker.image, identity);
    assert!(keys(id, 8).all(|key| identity.shared.owners.assigned(key).is_none()));
    assert!(pending_requests.is_empty());
}

#[test]
fn partitions_are_spread_evenly_over_63_shards_before_and_after_a_restart() {
    let mut rig = Rig::node(Shape { shards: 63, ..Shape::default() });
    for number in 0..20 {
        let name = format!("t{number}").into();
        let topic = CreatableTopic { name, num_partitions: 10, replication_factor: 1, ..Default::default() };
        rig.request(7, &CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false });
    }
    let open = |rig: &Rig| {
        let shards = (0..63).map(|core| rig.running().shard(core).expect("a shard"));
        let counts: Vec<_> = shards.map(|shard| shard.partitions().table.open().count()).collect();
        (counts.iter().sum::<usize>(), counts.into_iter().max())
    };
    rig.pass(100);
    assert_eq!(open(&rig), (200, Some(4)));
    rig.restart();
    rig.pass(100);
    assert_eq!(open(&rig), (200, Some(4)));
}

/// The partition directories of a topic in each log dir.
fn replicas_by_dir(rig: &Rig, topic: &str) -> Vec<usize> {
    let is_replica = |name: &str| name.strip_prefix(topic).is_some_and(|index| index.parse::<i32>().is_ok());
    let entries =
        rig.running().identity.dirs.iter().map(|dir| rig.disk().list(&dir.path).expect("it is there"));
    entries.map(|entries| entries.iter().filter(|entry| is_replica(&entry.name)).count()).collect()
}

#[test]
fn a_new_replica_goes_to_the_first_of_the_log_dirs_with_the_fewest_on_the_whole_broker() {
    let mut rig = Rig::shards_of(Shape { shards: 3, dirs: (0..6).collect(), ..Shape::default() });
    let create = |rig: &mut Rig, name, id, partitions| {
        rig.topic(name, id, partitions);
        replicas_by_dir(rig, name)
    };
    assert_eq!(create(&mut rig, "a", 1, 1), [1, 0, 0, 0, 0, 0]);
    assert_eq!(create(&mut rig, "b", 2, 2), [0, 1, 1, 0, 0, 0]);
    assert_eq!(create(&mut rig, "c", 3, 9), [1, 1, 1, 2, 2, 2]);
    rig.apply(&[Record::RemoveTopic { id: records::uuid(2) }]);
    assert_eq!(create(&mut rig, "d", 4, 3), [1, 1, 1, 0, 0, 0]);
    rig.restart_with(4);
    assert_eq!(create(&mut rig, "e", 5, 5), [0, 1, 1, 1, 1, 1]);
}
