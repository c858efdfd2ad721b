//! Checks the assignors against Kafka's results and against their guarantees.

use std::fmt::Write;

use protocol::Rng;

use super::*;

/// Groups and their assignments by Kafka 4.4: topics with partition counts (`1*5`), then members with
/// subscriptions and previous targets (`m0/INSTANCE 1,2 1:0,3`), then a line for each assignor.
const KAFKA: &str = include_str!("kafka.txt");

fn topic(number: &str) -> Uuid {
    Uuid(number.parse::<u128>().expect("topics are numbers").to_be_bytes())
}

fn parse_member(text: &str) -> Subscriber {
    let mut words = text.split(' ');
    let name = words.next().expect("a member has a name");
    let (id, instance) = name.split_once('/').unwrap_or((name, ""));
    let instance_id = (!instance.is_empty()).then(|| instance.to_owned());
    let topics = words.next().expect("a member has a subscription").split(',').filter(|topic| *topic != "-");
    let topics = Arc::new(topics.map(topic).collect());
    let target = words.map(|word| {
        let (id, partitions) = word.split_once(':').expect("partitions follow a topic");
        (topic(id), partitions.split(',').map(|index| index.parse().expect("a partition")).collect())
    });
    Subscriber { id: id.to_owned(), instance_id, topics, target: Arc::new(target.collect()) }
}

fn show(targets: &[Arc<Partitions>]) -> String {
    let mut text = String::new();
    for (index, target) in targets.iter().enumerate() {
        text.push_str(if index > 0 { " | " } else { "" });
        for (position, (topic, partitions)) in target.iter().enumerate() {
            let partitions: Vec<_> = partitions.iter().map(i32::to_string).collect();
            let space = if position > 0 { " " } else { "" };
            write!(text, "{space}{}:{}", u128::from_be_bytes(topic.0), partitions.join(","))
                .expect("writing to a String cannot fail");
        }
    }
    text
}

#[test]
fn server_assignors_compute_the_same_target_assignments_as_kafka() {
    let mut spec = Spec::default();
    let mut ours = String::new();
    for line in KAFKA.lines() {
        if let Some(line) = line.strip_prefix("  ") {
            let (name, _) = line.split_once(':').expect("an assignor's name comes first");
            let assignor = Assignor::named(name).expect("Kafka has two");
            writeln!(ours, "  {name}: {}", show(&assignor.assign(&spec)))
                .expect("writing to a String cannot fail");
        } else {
            let mut parts = line.split(" | ");
            let (kind, topics) =
                parts.next().expect("topics come first").split_once(' ').expect("behind a word");
            let count = |word: &str| {
                let (id, count) = word.split_once('*').expect("partitions of a topic");
                (topic(id), count.parse().expect("a number"))
            };
            spec = Spec {
                members: parts.map(parse_member).collect(),
                topics: topics.split(' ').map(count).collect(),
                is_homogeneous: kind == "same",
            };
            writeln!(ours, "{line}").expect("writing to a String cannot fail");
        }
    }
    assert_eq!(ours, KAFKA);
}

/// Members join, leave and subscribe at random. Each assignment is checked and becomes the input of the next.
#[test]
fn assignments_are_complete_fair_and_sticky() {
    for seed in 0..100 {
        let mut rng = Rng::new(seed);
        let topics: BTreeMap<Uuid, i32> =
            (1..=1 + rng.below(5)).map(|id| (topic(&id.to_string()), 1 + rng.below(9) as i32)).collect();
        let mut members: Vec<Subscriber> = Vec::new();
        for round in 0..12 {
            if members.len() < 2 || rng.below(3) > 0 {
                members.push(Subscriber { id: format!("m{round:02}"), ..Subscriber::default() });
            } else {
                members.remove(rng.below(members.len() as u64) as usize);
            }
            let is_homogeneous = seed % 2 == 0;
            for member in &mut members {
                let wants = |_: &&Uuid| is_homogeneous || !rng.one_in(3);
                if member.topics.is_empty() {
                    member.topics = Arc::new(topics.keys().filter(wants).copied().collect());
                }
            }
            let mut spec = Spec { members, topics: topics.clone(), is_homogeneous };
            let targets = Assignor::Uniform.assign(&spec);
            check_complete(&spec, &targets, seed);
            check_complete(&spec, &Assignor::Range.assign(&spec), seed);
            if is_homogeneous {
                check_fair_and_sticky(&spec, &targets, seed);
            }
            for (member, target) in spec.members.iter_mut().zip(&targets) {
                member.target = target.clone();
            }
            assert_eq!(
                Assignor::Uniform.assign(&spec),
                targets,
                "seed {seed}: nothing moves without a reason"
            );
            members = spec.members;
        }
    }
}

/// Every subscribed partition has exactly one owner, which subscribes to its topic.
fn check_complete(spec: &Spec, targets: &[Arc<Partitions>], seed: u64) {
    let mut owned = BTreeSet::new();
    for (member, target) in spec.members.iter().zip(targets) {
        for (topic, partitions) in &**target {
            assert!(member.topics.contains(topic), "seed {seed}: {} does not want {topic}", member.id);
            for partition in partitions {
                assert!(owned.insert((*topic, *partition)), "seed {seed}: two own {topic}-{partition}");
            }
        }
    }
    let wanted: BTreeSet<_> = spec.members.iter().flat_map(|member| member.topics.iter().copied()).collect();
    let count: i32 = wanted.iter().map(|topic| spec.topics[topic]).sum();
    assert_eq!(owned.len(), count as usize, "seed {seed}: all are owned");
}

fn check_fair_and_sticky(spec: &Spec, targets: &[Arc<Partitions>], seed: u64) {
    let size = |target: &Partitions| -> usize { target.values().map(BTreeSet::len).sum() };
    let sizes: Vec<_> = targets.iter().map(|target| size(target)).collect();
    let least = sizes.iter().min().expect("the group has members");
    let most = sizes.iter().max().expect("as above");
    assert!(most - least <= 1, "seed {seed}: {sizes:?}");
    for (member, target) in spec.members.iter().zip(targets) {
        let kept: usize = member
            .target
            .iter()
            .map(|(id, had)| target.get(id).map_or(0, |has| has.intersection(had).count()))
            .sum();
        let had = size(&member.target);
        assert!(
            kept == had || kept == size(target),
            "seed {seed}: {} gives up only what is too much",
            member.id
        );
    }
}
